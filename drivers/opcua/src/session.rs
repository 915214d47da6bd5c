//! A session with a server (OPC 10000-4, 5.7), which lives no longer than its connection.
//!
//! The library's own session is not used: it reconnects by itself, and takes keys and trust only from files.

use std::time::Duration;

use opcua_core::ResponseMessage;
use opcua_crypto::{SecurityPolicy, X509};
use opcua_types::{
    ActivateSessionRequest, AnonymousIdentityToken, ApplicationDescription, ApplicationType, ByteString,
    CloseSessionRequest, CreateSessionRequest, DataValue, EndpointDescription, ExtensionObject, NodeId,
    ReadRequest, ReadValueId, StatusCode, TimestampsToReturn, UserNameIdentityToken, UserTokenType,
    VariableId, Variant,
};

use crate::channel::{CLOSE_TIMEOUT, Channel, MESSAGE_BYTES_MAX};
use crate::endpoint;
use crate::failure::Failure;
use crate::fingerprint::Fingerprint;
use crate::settings::{Access, Trust};
use crate::value;

pub struct Session {
    pub channel: Channel,
    pub namespaces: Vec<String>,
    pub nodes_per_read: usize,
    pub paths_per_request: usize,
    /// The server ends a session that is idle for this long.
    timeout: Duration,
}

impl Session {
    pub async fn open(access: &Access, endpoint: &EndpointDescription) -> Result<Self, Failure> {
        let trust = access.trust.as_ref();
        if let Some(trust) = trust {
            check_certificate(trust, endpoint)?;
        }

        let channel = Channel::open(&access.target, endpoint, trust.map(|trust| &trust.identity)).await?;
        let mut session = Self {
            channel,
            namespaces: Vec::new(),
            nodes_per_read: NODES_PER_READ_MAX,
            paths_per_request: PATHS_PER_REQUEST_MAX,
            timeout: SESSION_TIMEOUT,
        };

        // A refused login must not keep one of a small PLC's few sessions.
        if let Err(failure) = session.start(access, endpoint).await {
            session.close().await;
            return Err(failure);
        }
        Ok(session)
    }

    /// Sends one Read request, and returns a value for each node.
    pub async fn read(&mut self, nodes: Vec<ReadValueId>) -> Result<Vec<DataValue>, Failure> {
        let count = nodes.len();
        let request = ReadRequest {
            request_header: self.channel.header(),
            max_age: 0.0,
            timestamps_to_return: TimestampsToReturn::Neither,
            nodes_to_read: Some(nodes),
        };
        let ResponseMessage::Read(response) = self.channel.send(request).await? else {
            return Err(Failure::unexpected_answer());
        };
        response.results.filter(|values| values.len() == count).ok_or_else(Failure::unexpected_answer)
    }

    pub async fn read_one(&mut self, node: impl Into<ReadValueId>) -> Result<DataValue, Failure> {
        self.read(vec![node.into()]).await?.pop().ok_or_else(Failure::unexpected_answer)
    }

    /// Reads the server's namespaces, and says whether they have changed.
    pub async fn refresh_namespaces(&mut self) -> Result<bool, Failure> {
        let array = self.read_one(NodeId::from(VariableId::Server_NamespaceArray)).await?;
        let Variant::Array(array) = value::good(array)? else { return Err(Failure::unexpected_answer()) };
        let namespaces: Vec<_> = array.values.iter().map(Variant::to_string).collect();

        let have_changed = namespaces != self.namespaces;
        self.namespaces = namespaces;
        Ok(have_changed)
    }

    pub async fn close(mut self) {
        if self.channel.is_open() && !self.channel.session_token.is_null() {
            let request =
                CloseSessionRequest { request_header: self.channel.header(), delete_subscriptions: true };
            // If this fails, the server's timeout ends the session.
            drop(tokio::time::timeout(CLOSE_TIMEOUT, self.channel.send(request)).await);
        }
        self.channel.close().await;
    }

    /// How long the session may go without a request. Only a request in the last quarter of a token's life renews it.
    pub fn idle_max(&self) -> Duration {
        (self.timeout / 3).min(self.channel.token_lifetime() / 8).max(Duration::from_millis(100))
    }

    async fn start(&mut self, access: &Access, endpoint: &EndpointDescription) -> Result<(), Failure> {
        let server_nonce = self.create(access, endpoint).await?;
        self.activate(access.trust.as_ref(), endpoint, &server_nonce).await?;
        self.refresh_namespaces().await?;

        // The limit is optional, and 0 means that there is none.
        let limit = NodeId::from(VariableId::Server_ServerCapabilities_OperationLimits_MaxNodesPerRead);
        if let Ok(Variant::UInt32(limit @ 1..)) = value::good(self.read_one(limit).await?) {
            self.nodes_per_read = NODES_PER_READ_MAX.min(limit as usize);
        }
        Ok(())
    }

    /// Creates the session, lets the server prove that it has the trusted key, and returns its nonce.
    async fn create(
        &mut self,
        access: &Access,
        endpoint: &EndpointDescription,
    ) -> Result<ByteString, Failure> {
        let identity = access.trust.as_ref().map(|trust| &trust.identity);
        let nonce = opcua_crypto::random::byte_string(32);
        let request = CreateSessionRequest {
            request_header: self.channel.header(),
            client_description: ApplicationDescription {
                application_uri: identity.map_or(PRODUCT_URI, |identity| &identity.uri).into(),
                product_uri: PRODUCT_URI.into(),
                application_name: "gatewayd".into(),
                application_type: ApplicationType::Client,
                ..Default::default()
            },
            endpoint_url: access.target.url.as_str().into(),
            session_name: "gatewayd".into(),
            client_nonce: nonce.clone(),
            client_certificate: identity
                .map(|identity| identity.certificate.as_byte_string())
                .unwrap_or_default(),
            requested_session_timeout: SESSION_TIMEOUT.as_secs_f64() * 1000.0,
            max_response_message_size: MESSAGE_BYTES_MAX.try_into().unwrap_or(0),
            ..Default::default()
        };

        let ResponseMessage::CreateSession(response) = self.channel.send(request).await? else {
            return Err(Failure::unexpected_answer());
        };
        self.channel.session_token = response.authentication_token;
        if let Ok(revised) = Duration::try_from_secs_f64(response.revised_session_timeout / 1000.0) {
            self.timeout = revised.min(SESSION_TIMEOUT);
        }

        if let Some(identity) = identity {
            let server = X509::from_byte_string(&endpoint.server_certificate)?;
            opcua_crypto::verify_signature_data(
                &response.server_signature,
                policy_of(endpoint),
                &server,
                &identity.certificate,
                nonce.as_ref(),
            )
            .map_err(|error| {
                Failure::new(error.status(), "the server's signature does not match its certificate")
            })?;
        }
        Ok(response.server_nonce)
    }

    async fn activate(
        &mut self,
        trust: Option<&Trust>,
        endpoint: &EndpointDescription,
        nonce: &ByteString,
    ) -> Result<(), Failure> {
        let policy = policy_of(endpoint);
        let mut request =
            ActivateSessionRequest { request_header: self.channel.header(), ..Default::default() };
        if let Some(Trust { identity, .. }) = trust {
            request.client_signature = opcua_crypto::create_signature_data(
                &identity.key,
                policy,
                &endpoint.server_certificate,
                nonce,
            )?;
        }

        request.user_identity_token = if let Some(login) = trust.and_then(|trust| trust.login.as_ref()) {
            let password = opcua_crypto::legacy_encrypt_secret(
                policy,
                endpoint.security_mode,
                endpoint::token_policy(endpoint, UserTokenType::UserName)?,
                nonce.as_ref(),
                &Some(X509::from_byte_string(&endpoint.server_certificate)?),
                login.password.as_bytes(),
            )?;
            ExtensionObject::new(UserNameIdentityToken {
                policy_id: password.policy,
                user_name: login.user.as_str().into(),
                password: password.secret,
                encryption_algorithm: password.encryption_algorithm,
            })
        } else {
            let policy_id = endpoint::token_policy(endpoint, UserTokenType::Anonymous)?.policy_id.clone();
            ExtensionObject::new(AnonymousIdentityToken { policy_id })
        };

        self.channel.send(request).await.map(drop)
    }
}

/// Names and dates are not checked: a PLC's certificate often lacks its address, and its clock is often wrong.
fn check_certificate(trust: &Trust, endpoint: &EndpointDescription) -> Result<(), Failure> {
    let (shown, trusted) = (Fingerprint::of(endpoint.server_certificate.as_ref()), &trust.server);
    if shown != *trusted {
        let text = format!(
            "the server's certificate is {shown}, but `server` is {trusted}: if it was replaced on purpose, update `server`"
        );
        return Err(Failure::new(StatusCode::BadCertificateUntrusted, text));
    }

    let key_bits =
        X509::from_byte_string(&endpoint.server_certificate).ok().and_then(|server| server.key_length().ok());
    if !key_bits.is_some_and(|bits| policy_of(endpoint).is_valid_keylength(bits)) {
        let text =
            "the server's certificate cannot be used: give it one with an RSA key of 2048 to 4096 bits";
        return Err(Failure::new(StatusCode::BadCertificateInvalid, text));
    }
    Ok(())
}

fn policy_of(endpoint: &EndpointDescription) -> SecurityPolicy {
    SecurityPolicy::from_uri(endpoint.security_policy_uri.as_ref())
}

const NODES_PER_READ_MAX: usize = 500;
/// A path is longer than an ID, and more work for the server.
pub const PATHS_PER_REQUEST_MAX: usize = 100;
const PRODUCT_URI: &str = "urn:gatewayd:opcua";
/// Short, because a small PLC has only a few sessions, and keeps a lost one for this long.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);
