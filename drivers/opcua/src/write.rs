//! Writes a set-point in two steps, so that the caller always knows whether the value may have left.

use opcua_core::ResponseMessage;
use opcua_types::{
    AttributeId, DataValue, NodeId, ReadValueId, StatusCode, Variant, VariantScalarTypeId, WriteRequest,
    WriteValue,
};
use serde_json::{Value, json};

use crate::address::Address;
use crate::failure::Failure;
use crate::session::Session;
use crate::value;

/// A write that has been checked, and has not left.
pub struct Write {
    node: NodeId,
    value: Variant,
    previous: Option<Value>,
}

impl Write {
    /// Only reads, so it may be cancelled at any point.
    pub async fn prepare(session: &mut Session, address: &Address, wanted: &Value) -> Result<Self, String> {
        session.refresh_namespaces().await?;
        let node =
            address.resolve(&session.namespaces).ok_or("the server does not have the node's namespace")?;

        // The value shows the built-in type even of an enumeration or a vendor's subtype.
        let previous = value::good(session.read_one(node.clone()).await?).unwrap_or_default();
        let kind = match previous.scalar_type_id() {
            _ if previous.is_array() => {
                return Err("the node is an array, and only single values can be written".into());
            }
            Some(kind) => kind,
            None => declared_type(session, &node).await?,
        };
        Ok(Self { node, value: value::from_json(wanted, kind)?, previous: value::to_json(&previous).ok() })
    }

    /// Writes once, reads back, and returns the members of the reply.
    pub async fn send(self, session: &mut Session) -> Value {
        let request = WriteRequest {
            request_header: session.channel.header(),
            nodes_to_write: Some(vec![WriteValue {
                node_id: self.node.clone(),
                attribute_id: AttributeId::Value as u32,
                // Many servers refuse a write that has a status or a timestamp.
                value: DataValue { value: Some(self.value), ..DataValue::null() },
                ..Default::default()
            }]),
        };
        let outcome = session.channel.send(request).await.and_then(|response| match response {
            ResponseMessage::Write(response) => match response.results.as_deref() {
                Some([status]) if status.is_good() => Ok(()),
                Some([status @ StatusCode::BadUserAccessDenied]) => Err(Failure::new(
                    *status,
                    "the server does not let this user write the node (BadUserAccessDenied)",
                )),
                Some([status]) => Err((*status).into()),
                _ => Err(Failure::unexpected_answer()),
            },
            _ => Err(Failure::unexpected_answer()),
        });

        // The status with which a connection ends says nothing about the request.
        if let Err(failure) = outcome {
            let is_certain = session.channel.is_open() && REFUSALS.contains(&failure.status);
            let verdict = if is_certain { "refused" } else { "unknown" };
            return json!({ verdict: failure.to_string() });
        }

        let read_back = session.read_one(self.node).await.ok().and_then(|data| value::of_field(data).ok());
        let members = [("value", read_back), ("previous", self.previous)];
        let fits = |value: &Value| value.to_string().len() <= VALUE_BYTES_MAX;
        members.into_iter().filter_map(|(name, value)| Some((name, value.filter(fits)?))).collect()
    }
}

/// The type of a node that has no value yet, or cannot be read.
async fn declared_type(session: &mut Session, node: &NodeId) -> Result<VariantScalarTypeId, String> {
    let data = session.read_one(ReadValueId::new(node.clone(), AttributeId::DataType)).await?;
    let kind = match value::good(data).map_err(Failure::from)? {
        // The built-in types have the same numbers as their nodes.
        Variant::NodeId(id) if id.namespace == 0 => id.as_u32().and_then(|number| number.try_into().ok()),
        _ => None,
    };
    kind.ok_or_else(|| {
        "the node has neither a value nor a built-in type, so its encoding is not known".into()
    })
}

/// These say that nothing was written. After any other, a server may have passed the value on to a device.
const REFUSALS: [StatusCode; 11] = [
    StatusCode::BadAttributeIdInvalid,
    StatusCode::BadNodeIdInvalid,
    StatusCode::BadNodeIdUnknown,
    StatusCode::BadNotWritable,
    StatusCode::BadOutOfRange,
    StatusCode::BadSecurityModeInsufficient,
    StatusCode::BadServiceUnsupported,
    StatusCode::BadSessionIdInvalid,
    StatusCode::BadTypeMismatch,
    StatusCode::BadUserAccessDenied,
    StatusCode::BadWriteNotSupported,
];

/// Keeps a reply within the gateway's limit for a line.
const VALUE_BYTES_MAX: usize = 64 << 10;
