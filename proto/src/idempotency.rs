//! The idempotency key of an append whose caller gives none.

use std::time::UNIX_EPOCH;

/// A UUID of version 7: nodes find the keys of one time faster than others. Its random part comes from the thread's generator,
/// because the system's would cost a system call for each append.
pub fn new_key() -> String {
    let millis = u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default();
    uuid::Builder::from_unix_timestamp_millis(millis, &rand::random()).into_uuid().to_string()
}
