//! Writes a set-point in two steps, so that the caller always knows whether the value may have left.

use opcua_core::ResponseMessage;
use opcua_types::{
    AttributeId, DataValue, NodeId, ReadValueId, StatusCode, Variant, VariantScalarTypeId, WriteRequest,
    WriteValue,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::address::Address;
use crate::failure::Failure;
use crate::session::Session;
use crate::{locate, value};

/// A write that has been checked, and has not left.
pub struct Write<'a> {
    address: &'a Address,
    node: NodeId,
    value: Variant,
    previous: Option<Value>,
}

impl<'a> Write<'a> {
    /// Only reads, so it may be cancelled at any point.
    pub async fn prepare(
        session: &mut Session,
        address: &'a Address,
        wanted: &Value,
    ) -> Result<Self, String> {
        for _ in 0..locate::ATTEMPTS {
            let located = locate::node(session, address).await?;
            let write = match &located {
                Ok(node) => Self::to_node(session, address, node.clone(), wanted).await,
                Err(why) if why == locate::UNKNOWN_NAMESPACE => {
                    Err("the server does not have the node's namespace".into())
                }
                Err(why) => {
                    Err(format!("the node's path gives {why}: compare `nodes` with `gatewayd-opcua browse`"))
                }
            };
            // OPC UA has no conditional write, so this is the last request before it.
            if locate::are_unchanged(session, &[address], &[located]).await? {
                return write;
            }
        }
        Err(locate::keeps_changing().into())
    }

    async fn to_node(
        session: &mut Session,
        address: &'a Address,
        node: NodeId,
        wanted: &Value,
    ) -> Result<Self, String> {
        let previous = match session.read_one(node.clone()).await {
            Err(failure) if failure.is_malformed() => Variant::Empty,
            data => value::good(data?).unwrap_or_default(),
        };

        // The value shows the built-in type even of an enumeration or a vendor's subtype.
        let kind = match previous.scalar_type_id() {
            _ if previous.is_array() => {
                return Err("the node is an array, and only single values can be written".into());
            }
            Some(kind) => kind,
            None => declared_type(session, &node).await?,
        };
        Ok(Self {
            address,
            node,
            value: value::from_json(wanted, kind)?,
            previous: value::to_json(&previous).ok(),
        })
    }

    /// Writes once, reads back, and returns the members of the reply.
    pub async fn send(self, session: &mut Session, expires_at: Option<Instant>) -> Value {
        let request = WriteRequest {
            request_header: session.channel.header(),
            nodes_to_write: Some(vec![WriteValue {
                node_id: self.node.clone(),
                attribute_id: AttributeId::Value as u32,
                // Many servers refuse a write that has a status or a timestamp.
                value: DataValue { value: Some(self.value.clone()), ..DataValue::null() },
                ..Default::default()
            }]),
        };
        let outcome = session.channel.write(request, expires_at).await.and_then(|response| match response {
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

        if let Err(failure) = outcome {
            if !session.channel.has_write_left() {
                let has_expired = failure.status == StatusCode::BadTimeout && session.channel.is_open();
                return json!({ "refused": if has_expired { EXPIRED.to_owned() } else { failure.to_string() } });
            }

            // The status with which a connection ends says nothing about the request.
            let is_certain = session.channel.is_open() && REFUSALS.contains(&failure.status);
            let verdict = if is_certain { "refused" } else { "unknown" };
            return json!({ verdict: failure.to_string() });
        }

        self.read_back(session).await
    }

    async fn read_back(self, session: &mut Session) -> Value {
        let data = session.read_one(self.node.clone()).await;
        let value = match locate::are_unchanged(session, &[self.address], &[Ok(self.node)]).await {
            Ok(true) => data.map_err(String::from).and_then(value_unless_write_only),
            Ok(false) => return json!({ "unknown": RENUMBERED }),
            Err(failure) => Err(failure.into()),
        };

        let mut reply = json!({});
        if let Err(why) = &value {
            reply["written"] = true.into();
            reply["unknown"] =
                format!("the server has confirmed the write, but reading it back failed: {why}").into();
        }
        for (name, value) in [("value", value.unwrap_or_default()), ("previous", self.previous)] {
            if let Some(value) = value.filter(|value| value.to_string().len() <= VALUE_BYTES_MAX) {
                reply[name] = value;
            }
        }
        reply
    }
}

fn value_unless_write_only(data: DataValue) -> Result<Option<Value>, String> {
    match data.status() {
        StatusCode::BadNotReadable | StatusCode::BadUserAccessDenied => Ok(None),
        _ => value::of_field(data).map(Some),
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

pub const EXPIRED: &str = "the command expired before the server was ready for the write";
const RENUMBERED: &str =
    "the server's nodes changed during the write, so it may have reached another variable: check the PLC";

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
