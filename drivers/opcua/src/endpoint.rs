//! Asks a server for its endpoints, and chooses one. The answer is not authenticated, so it never lowers security.

use std::collections::BTreeSet;

use opcua_core::ResponseMessage;
use opcua_crypto::SecurityPolicy;
use opcua_types::{
    ByteString, EndpointDescription, GetEndpointsRequest, MessageSecurityMode, StatusCode, UserTokenPolicy,
    UserTokenType,
};

use crate::channel::Channel;
use crate::failure::{Failure, excerpt};
use crate::fingerprint::leaf;
use crate::settings::{MODES, POLICIES, Target};

pub async fn discover(target: &Target) -> Result<EndpointDescription, Failure> {
    let mut channel = Channel::open(target, &target.url.as_str().into(), None).await?;
    let request = GetEndpointsRequest {
        request_header: channel.header(),
        endpoint_url: target.url.as_str().into(),
        ..Default::default()
    };
    let response = channel.send(request).await;
    channel.close().await;

    let ResponseMessage::GetEndpoints(response) = response? else { return Err(Failure::unexpected_answer()) };
    choose(target, &response.endpoints.unwrap_or_default())
}

fn choose(target: &Target, offered: &[EndpointDescription]) -> Result<EndpointDescription, Failure> {
    let policies = match target.policy {
        Some(policy) => vec![policy],
        None if target.is_secure() => POLICIES.map(|(_, policy)| policy).to_vec(),
        None => vec![SecurityPolicy::None],
    };
    let chosen = policies.iter().find_map(|policy| {
        offered.iter().find(|endpoint| {
            endpoint.security_mode == target.mode && endpoint.security_policy_uri.as_ref() == policy.to_uri()
        })
    });

    let Some(chosen) = chosen else {
        let offers: BTreeSet<_> = offered.iter().take(16).map(describe).collect();
        let text = format!(
            "the server has no endpoint with the wanted security: enable one, or change `security` or `policy`; it offers [{}]",
            Vec::from_iter(offers).join(", ")
        );
        return Err(Failure::new(StatusCode::BadSecurityPolicyRejected, text));
    };

    let server_certificate =
        if target.is_secure() { leaf(chosen.server_certificate.as_ref()).into() } else { ByteString::null() };
    Ok(EndpointDescription { server_certificate, ..chosen.clone() })
}

/// The endpoint's best way to log in with a token of this kind.
pub fn token_policy(
    endpoint: &EndpointDescription,
    kind: UserTokenType,
) -> Result<&UserTokenPolicy, Failure> {
    let mut offered = endpoint.user_identity_tokens.iter().flatten().filter(|token| token.token_type == kind);
    let lacking = |text| Failure::new(StatusCode::BadSecurityPolicyRejected, text);
    if kind == UserTokenType::Anonymous {
        return offered.next().ok_or_else(|| lacking("the server wants a login: set `user` and `password`"));
    }

    // A token without a policy uses the channel's. A weak one will do only inside an encrypted channel.
    let strong = offered.clone().find(|token| {
        let uri = token.security_policy_uri.as_ref();
        uri.is_empty() || POLICIES.iter().any(|(_, policy)| policy.to_uri() == uri)
    });
    let any = offered.next().filter(|_| endpoint.security_mode == MessageSecurityMode::SignAndEncrypt);
    strong.or(any).ok_or_else(|| lacking("the server takes no encrypted password: enable such logins there, or remove `user` and `password`"))
}

/// An endpoint's security, in the words of the settings.
pub fn describe(endpoint: &EndpointDescription) -> String {
    let mode =
        MODES.iter().find(|(_, mode)| *mode == endpoint.security_mode).map_or("invalid", |(name, _)| name);
    let uri = endpoint.security_policy_uri.as_ref();
    match POLICIES.iter().find(|(_, policy)| policy.to_uri() == uri) {
        Some((name, _)) => format!("{mode} with {name}"),
        None if endpoint.security_mode == MessageSecurityMode::None => mode.into(),
        None => format!("{mode} with {} (not supported)", excerpt(uri.rsplit('#').next().unwrap_or(uri))),
    }
}

#[cfg(test)]
mod tests {
    use MessageSecurityMode::{Sign, SignAndEncrypt};

    use super::*;

    fn endpoint(policy: SecurityPolicy, security_mode: MessageSecurityMode) -> EndpointDescription {
        EndpointDescription {
            security_policy_uri: policy.to_uri().into(),
            security_mode,
            ..Default::default()
        }
    }

    #[test]
    fn the_default_never_falls_back() {
        let target = Target::parse(|key| (key == "url").then_some("opc.tcp://plc")).unwrap();
        let mut offered = vec![
            endpoint(SecurityPolicy::None, MessageSecurityMode::None),
            endpoint(SecurityPolicy::None, SignAndEncrypt),
            endpoint(SecurityPolicy::Basic128Rsa15, SignAndEncrypt),
            endpoint(SecurityPolicy::Basic256Sha256, Sign),
        ];
        assert!(
            choose(&target, &offered).unwrap_err().to_string().contains("none, sign with Basic256Sha256")
        );

        offered.extend(POLICIES.iter().rev().map(|(_, policy)| endpoint(*policy, SignAndEncrypt)));
        assert_eq!(describe(&choose(&target, &offered).unwrap()), "encrypt with Aes256Sha256RsaPss");
    }

    #[test]
    fn a_weakly_protected_password_needs_an_encrypted_channel() {
        for weak in [SecurityPolicy::None, SecurityPolicy::Basic128Rsa15] {
            for mode in [Sign, SignAndEncrypt] {
                let token_type = UserTokenType::UserName;
                let mut endpoint = endpoint(SecurityPolicy::Basic256Sha256, mode);
                endpoint.user_identity_tokens = Some(vec![UserTokenPolicy {
                    token_type,
                    security_policy_uri: weak.to_uri().into(),
                    ..Default::default()
                }]);
                assert_eq!(token_policy(&endpoint, token_type).is_ok(), mode == SignAndEncrypt);
            }
        }
    }
}
