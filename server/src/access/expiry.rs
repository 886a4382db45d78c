//! When certificates and API tokens expire.

use std::{collections::BTreeSet, time::Duration};

use tidemark_proto::record::TokenRow;

use super::AccessControl;

const DAY_MS: u64 = 86_400_000;
const CERTIFICATE_NOTICE_MS: u64 = 30 * DAY_MS;
const TOKEN_NOTICE_MS: u64 = 7 * DAY_MS;
const CHECK_EVERY: Duration = Duration::from_secs(60);

impl AccessControl {
    /// The first expiry in each configured file, by the name of its setting.
    pub(crate) fn certificate_expiries_ms(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let (for_clients, for_members) =
            (self.options.certificate.as_ref(), self.options.peer_certificates.as_ref());
        let all = [
            ("tls.certificate", self.certificate_expires_at_ms()),
            ("tls.client_ca", for_clients.and_then(|files| files.client_authority_expires_at_ms())),
            ("peer_tls.certificate", self.peer_certificate_expires_at_ms()),
            ("peer_tls.ca", for_members.and_then(|files| files.authority_expires_at_ms())),
        ];
        all.into_iter().filter_map(|(setting, at_ms)| Some((setting, at_ms?)))
    }

    /// Sessions and tokens that were issued for less than the notice are left out: they are meant to expire.
    pub(crate) fn next_token_to_expire(&self) -> Option<(u64, TokenRow)> {
        let (state, now_ms) = (self.state(), self.now_ms());
        let users = state.users_from("").filter(|user| !user.disabled);
        let tokens = users.filter_map(|user| state.tokens_of(&user.name)).flatten();
        let expiring = tokens.filter_map(|token| Some((token.expires_at_ms?, token)));
        let watched =
            expiring.filter(|(at_ms, token)| *at_ms > now_ms.max(token.issued_at_ms + TOKEN_NOTICE_MS));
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
                    TOKEN_NOTICE_MS,
                    format!("token {id} of {user} expires soon: replace it, then revoke it"),
                );
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }
}
