//! The appends of the only client of a boundary whose schemas change.

/// One append that began after the latest change of schemas had returned, and got a definite response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judged {
    /// Its idempotency key.
    pub key: String,
    /// Whether the current schemas let it pass.
    pub passes: bool,
    /// Whether an earlier append with this key was acknowledged.
    pub is_repeat: bool,
    /// What the node said.
    pub response: SchemaResponse,
}

/// The response to an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaResponse {
    /// It was stored now.
    Written,
    /// It got its first result.
    AlreadyApplied,
    /// The node that received it refused it for its schemas.
    Refused,
    /// It passed that node, and was then found invalid.
    Rejected,
}
