//! How people write and read values of the API, alike in the command and in the console. Queries have
//! [`query_text`](crate::query_text).

pub mod archive;
pub mod erasure;
#[cfg(feature = "event-lines")]
pub mod event_lines;
pub mod event_types;
pub mod figures;
pub mod grant;
pub mod groups;
pub mod health;
pub mod index;
pub mod invisible;
pub mod operations;
pub mod quota;
pub mod retention;
pub mod scrub;
pub mod times;
