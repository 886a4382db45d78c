//! Tests of the console without a node.

mod router;
