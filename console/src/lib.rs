//! The console: pages on which people look at events, groups, schedules and the cluster.
//!
//! The server renders each page from calls of the gRPC API. One script and one style sheet are embedded; every page works
//! without
//! the script.
//!
//! **Invariant**: the console has no rights of its own. It calls with the credentials of its visitor or of its connection,
//! and the
//! services decide.
//!
//! **Invariant**: text reaches HTML only through `maud`, which escapes it.

mod assets;
mod caller;
mod failure;
mod guard;
mod html;
mod links;
mod pages;
mod params;
mod parts;
mod proxy;
mod routes;
mod tail;
mod visit;

use axum::http::{Request, Response};
use tonic::{Status, body::Body};
use tower::util::BoxCloneSyncService;

pub use routes::{paths, router};

/// The gRPC services: those of this process, or a connection. Each call has the extensions of the request that it serves.
pub type Api = BoxCloneSyncService<Request<Body>, Response<Body>, Status>;

/// Whose credentials the calls have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// Those of the visitor, who logs in unless the cluster is open. The API is at the address of the pages.
    OfVisitor,
    /// The [`Api`] adds its own, so only visitors on loopback get pages.
    OfConnection {
        /// Where the API is, such as `https://db.example:7400`, for the commands that pages show.
        url: String,
    },
}

/// The connection of a request, as one of its extensions. A request without it counts as unencrypted and from elsewhere.
#[derive(Clone, Copy, Debug, Default)]
pub struct Visitor {
    /// It comes from this machine.
    pub is_on_loopback: bool,
    /// It has TLS.
    pub is_encrypted: bool,
}
