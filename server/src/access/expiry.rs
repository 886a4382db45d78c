//! When certificates and API tokens expire.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::{record::TokenRow, text::health::CERTIFICATE_NOTICE_MS};
use tidemark_raft::network::tls::ClientCertificate;
use tidemark_raft::network::tls::{Certificates, ServerCertificate};
use tokio::sync::Notify;

use super::AccessControl;

const DAY_MS: u64 = 86_400_000;
const CREDENTIAL_NOTICE_MS: u64 = 7 * DAY_MS;
const CHECK_EVERY: Duration = Duration::from_secs(60);
const CLIENT_NAMES_MAX: usize = 10_000;

/// The client certificates in use.
#[derive(Default)]
pub(super) struct ClientCertificates {
    /// By first name: when the latest one expires, and when it was presented. A renewed one replaces its predecessor.
    latest_ms: Mutex<BTreeMap<String, (u64, u64)>>,
    new_name: Notify,
}

impl ClientCertificates {
    pub(super) fn note(&self, certificate: &ClientCertificate, now_ms: u64) {
        let (name, times) =
            (certificate.names.first().map_or("", String::as_str), (certificate.expires_at_ms, now_ms));
        let mut latest_ms = self.latest_ms.lock();
        if let Some(known) = latest_ms.get_mut(name) {
            *known = times;
        } else if latest_ms.len() < CLIENT_NAMES_MAX {
            latest_ms.insert(name.to_owned(), times);
            self.new_name.notify_one();
        }
    }
}

/// When the first certificate in each file expires, by setting.
pub(crate) fn certificate_expiries_ms(
    for_clients: Option<&ServerCertificate>,
    for_members: Option<&Certificates>,
) -> impl Iterator<Item = (&'static str, u64)> + use<> {
    let all = [
        ("tls.certificate", for_clients.and_then(ServerCertificate::expires_at_ms)),
        ("tls.client_ca", for_clients.and_then(ServerCertificate::client_authority_expires_at_ms)),
        ("peer_tls.certificate", for_members.and_then(Certificates::expires_at_ms)),
        ("peer_tls.ca", for_members.and_then(Certificates::authority_expires_at_ms)),
    ];
    all.into_iter().filter_map(|(setting, at_ms)| Some((setting, at_ms?)))
}

impl AccessControl {
    /// Among those that were presented to this node within a day.
    pub(crate) fn next_client_certificate_to_expire(&self) -> Option<(u64, String)> {
        let (now_ms, mut latest_ms) = (self.now_ms(), self.client_certificates.latest_ms.lock());
        latest_ms.retain(|_, (_, presented_ms)| now_ms < *presented_ms + DAY_MS);
        latest_ms
            .iter()
            .map(|(name, (at_ms, _))| (*at_ms, name))
            .min()
            .map(|(at_ms, name)| (at_ms, name.clone()))
    }

    /// The first expiry in each configured file, by the name of its setting.
    pub(crate) fn certificate_expiries_ms(&self) -> impl Iterator<Item = (&'static str, u64)> {
        certificate_expiries_ms(self.options.certificate.as_ref(), self.options.peer_certificates.as_ref())
    }

    /// Sessions and tokens that were issued for less than the notice are left out: they are meant to expire.
    pub(crate) fn next_token_to_expire(&self) -> Option<(u64, TokenRow)> {
        let (state, now_ms) = (self.state(), self.now_ms());
        let users = state.users_from("").filter(|user| !user.disabled);
        let tokens = users.filter_map(|user| state.tokens_of(&user.name)).flatten();
        let expiring = tokens.filter_map(|token| Some((token.expires_at_ms?, token)));
        let watched =
            expiring.filter(|(at_ms, token)| *at_ms > now_ms.max(token.issued_at_ms + CREDENTIAL_NOTICE_MS));
        watched.min_by_key(|(at_ms, _)| *at_ms).map(|(at_ms, token)| (at_ms, token.clone()))
    }

    /// Warns once a day of each.
    pub(crate) async fn warn_of_expiries(&self) {
        let mut warned = BTreeSet::new();
        loop {
            let now_ms = self.now_ms();
            warned.retain(|(day, _)| *day == now_ms / DAY_MS);
            let mut warn = |at_ms: u64, notice_ms: u64, text: String| {
                if at_ms < now_ms + notice_ms && warned.insert((now_ms / DAY_MS, text.clone())) {
                    tracing::warn!(days_left = at_ms.saturating_sub(now_ms) / DAY_MS, "{text}");
                }
            };
            for (setting, at_ms) in self.certificate_expiries_ms() {
                let text = format!(
                    "{setting} expires soon or has expired: replace its files, the node reads them by itself"
                );
                warn(at_ms, CERTIFICATE_NOTICE_MS, text);
            }
            if let Some((at_ms, TokenRow { id, user, .. })) = self.next_token_to_expire() {
                warn(
                    at_ms,
                    CREDENTIAL_NOTICE_MS,
                    format!("token {id} of {user} expires soon: replace it, then revoke it"),
                );
            }
            if let Some((at_ms, name)) = self.next_client_certificate_to_expire() {
                warn(
                    at_ms,
                    CREDENTIAL_NOTICE_MS,
                    format!("the client certificate of {name:?} expires soon: renew it"),
                );
            }
            let _ = tokio::time::timeout(CHECK_EVERY, self.client_certificates.new_name.notified()).await;
        }
    }
}
