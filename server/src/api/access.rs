//! The calls about users, roles, tokens, the mode of access and quotas. Each change is one event of the catalog.

mod changes;
mod settings;
mod tokens;
mod users;

use prost::Message;

/// A message of the API as its row, or the other way round: the two have the same fields under the same numbers.
fn transcode<To: Message + Default>(from: &impl Message) -> To {
    To::decode(&*from.encode_to_vec()).expect("both have the same fields")
}
