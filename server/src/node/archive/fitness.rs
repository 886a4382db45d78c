//! Tries the settings that a standby needs only once it is a member.

use tidemark_raft::environment::{Clock, SystemClock};

use super::files;
use crate::{
    access::certificate_expiries_ms,
    config::Config,
    node::{
        StartError,
        options::nats_options,
        ports::{addresses::bind_if_set, certificate_files},
        resources::descriptors::Descriptors,
        telemetry,
    },
};

/// When the first certificate in each file expires, by setting.
pub(super) fn expiries_ms(config: &Config) -> Result<Vec<(&'static str, u64)>, StartError> {
    let (for_clients, for_members) =
        (certificate_files::load_for_clients(config)?, certificate_files::load(config)?);
    Ok(certificate_expiries_ms(for_clients.as_ref(), for_members.as_ref()).collect())
}

/// The error says why the node could not be a member now.
pub(super) async fn check_files(config: &Config) -> Result<(), String> {
    // A file of authorities may have an expired one beside its successor.
    let has_expired = |(setting, at_ms): &(&str, u64)| {
        setting.ends_with("certificate") && *at_ms <= SystemClock::default().wall_ms()
    };
    if let Some((setting, _)) =
        expiries_ms(config).map_err(|error| error.to_string())?.into_iter().find(has_expired)
    {
        return Err(format!("{setting} has expired"));
    }
    if let Some(own) = certificate_files::load(config).map_err(|error| error.to_string())? {
        let host = config.member_address().map(|address| &*address.host);
        own.reload(&own, host).map_err(|error| format!("peer_tls: {error}"))?;
    }
    telemetry::start(config, config.node_id()).map(drop).map_err(|error| error.to_string())?;
    for file in
        [&config.nats.tls_ca, &config.nats.tls_certificate, &config.nats.tls_key].into_iter().flatten()
    {
        files::read("a file of [nats],", file).await.map_err(|error| error.to_string())?;
    }
    let Some(nats) = nats_options(config) else { return Ok(()) };
    nats.prepare().await.map(drop).map_err(|error| error.to_string())
}

/// Binds the addresses of a member, and frees them again.
pub(super) async fn check_addresses(config: &Config) -> Result<(), StartError> {
    let descriptors = Descriptors::of(config);
    let _clients = bind_if_set(config.client_address(), descriptors.clients).await?;
    bind_if_set(config.peer_address(), descriptors.peers).await.map(drop)
}
