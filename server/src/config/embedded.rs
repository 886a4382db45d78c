//! The configuration of a node without a client port.

use std::path::PathBuf;

use toml::Value;

use super::{
    Address, Config,
    value::{Codec, HostPort},
};

const NONE: &str = "none";

/// `Config::listen` is no `Option`, because programs write its literal.
fn nowhere() -> Address {
    Address::new(NONE, 0)
}

impl Config {
    /// A single node that opens no socket. Clients reach it through its dialer.
    pub fn embedded(data_dir: impl Into<PathBuf>) -> Self {
        Self { data_dir: data_dir.into(), listen: nowhere(), ..Self::default() }
    }

    /// `listen`, unless that is `none`.
    pub fn client_address(&self) -> Option<&Address> {
        (self.listen != nowhere()).then_some(&self.listen)
    }
}

/// `host:port` or `none`.
pub(super) struct Listen;

impl Codec<Address> for Listen {
    const EXPECTED: &'static str = HostPort::EXPECTED;

    fn read(raw: &Value) -> Option<Address> {
        if raw.as_str() == Some(NONE) { Some(nowhere()) } else { HostPort::read(raw) }
    }

    fn show(value: &Address) -> Option<Value> {
        if *value == nowhere() { Some(NONE.into()) } else { HostPort::show(value) }
    }
}
