//! The ports of a node: their addresses, their certificates, and what each of them serves.

pub(super) mod addresses;
pub(super) mod certificate_files;
pub(super) mod health;
pub(super) mod http_layer;
pub(super) mod listeners;
pub(super) mod metrics_listener;
pub(super) mod peer_handler;
pub(super) mod security;
