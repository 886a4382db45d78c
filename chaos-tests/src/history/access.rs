//! What became of saves with tokens that were granted and revoked.

/// What the client knew of a token when it sent a save.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Its right was acknowledged, and nobody had tried to take it away.
    Granted,
    /// It had lost its right more than a second before, and the node has been in touch with a leader since.
    Revoked,
}

/// One save with a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenUse {
    /// Its event.
    pub event_id: String,
    /// The node that was asked.
    pub node: u64,
    /// The state of the token.
    pub standing: Standing,
    /// The node refused it because of its caller.
    pub is_refused: bool,
    /// It was acknowledged, or read back.
    pub is_written: bool,
}
