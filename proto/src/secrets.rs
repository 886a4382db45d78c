//! Keeps passwords and tokens out of logs: the messages that hold one show only their names.

use std::fmt;

use crate::v1::{IssueTokenResponse, LogInRequest, LogInResponse, SetPasswordRequest};

macro_rules! opaque {
    ($($message:ident),+) => {$(
        impl fmt::Debug for $message {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($message)).finish_non_exhaustive()
            }
        }
    )+};
}

opaque!(LogInRequest, LogInResponse, SetPasswordRequest, IssueTokenResponse);
