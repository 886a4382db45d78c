//! Translates messages of the API between protobuf and JSON.

mod payload;
mod read;
mod walk;
mod write;

pub use read::read;
pub use write::write;

const POSITION: &str = "tidemark.v1.Position";
const QUERY: &str = "tidemark.v1.Query";
const TIMESTAMP: &str = "google.protobuf.Timestamp";

/// How an answer is written. Requests may mix both forms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Protobuf's JSON mapping, which generated clients expect.
    Protobuf,
    /// The same, but positions are texts, and the data and metadata of events are JSON objects.
    Plain,
}

/// For a type that the API does not use, such as a float or a map. A test fails as soon as a field has one.
fn unsupported(field: &prost_reflect::FieldDescriptor) -> tidemark_proto::ApiError {
    tidemark_proto::ApiError::NotSupported { what: format!("the type of {} in JSON", field.full_name()) }
}
