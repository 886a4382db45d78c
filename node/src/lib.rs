//! The `tidemark` program, and what a program needs to embed a node: [`node::Node`] and its [`config`].
//!
//! The code is in `tidemark-server` (a running node) and `tidemark-cli` (the commands).

pub use tidemark_server::{config, node};
