//! The calls that read events, one file each.

mod context;
mod count;
mod dependents;
mod explain;
mod gap;
mod latest;
mod page;
mod small_page;
mod stream;
mod write_result;

pub use stream::EventStream;
