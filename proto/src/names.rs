//! The names of the store's own boundaries and attributes, and the patterns with which grants name things.

pub use crate::spelling::name_text;

/// The boundary that holds the catalog.
pub const ADMIN_BOUNDARY: &str = "tidemark_admin";

/// The boundary that holds the audit log.
pub const AUDIT_BOUNDARY: &str = "tidemark_audit";

/// A pattern is a name, or a prefix followed by `*`.
pub fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}

/// No `*` covers the store's own boundaries.
pub fn matches_boundary(pattern: &str, boundary: &str) -> bool {
    match boundary {
        ADMIN_BOUNDARY | AUDIT_BOUNDARY => pattern == boundary,
        _ => matches(pattern, boundary),
    }
}

/// The attribute that names the request which an event belongs to.
pub const CORRELATION_ID: &str = "_correlation_id";

/// The attribute that names the event which caused this one.
pub const CAUSATION_ID: &str = "_causation_id";

/// The attribute that names the acting user.
pub const USER: &str = "_user";

/// The attributes of a request context, in the order in which clients add them. Any event may have them.
pub const CONTEXT_ATTRIBUTES: [&str; 3] = [CORRELATION_ID, CAUSATION_ID, USER];

/// Further attributes of a boundary get no index (ADR 006).
pub const INDEXED_ATTRIBUTES_MAX: usize = 256;

/// The name of the built-in index on an attribute.
pub fn attribute_index(key: &str) -> String {
    format!("attribute:{key}")
}
