//! Makes warnings, and the plain texts that responses carry beside them.

use crate::v1::{Warning, WarningCode};

impl Warning {
    /// A warning without a subject.
    pub fn new(code: WarningCode, message: impl Into<String>) -> Self {
        Self { code: code.into(), message: message.into(), subject: String::new() }
    }

    /// Names what the warning is about.
    #[must_use]
    pub fn about(self, subject: impl Into<String>) -> Self {
        Self { subject: subject.into(), ..self }
    }

    /// The message of each warning.
    pub fn messages(warnings: &[Self]) -> Vec<String> {
        warnings.iter().map(|warning| warning.message.clone()).collect()
    }

    /// The messages of all warnings as one text, which is empty if there are none.
    pub fn joined(warnings: &[Self]) -> String {
        Self::messages(warnings).join("; ")
    }
}
