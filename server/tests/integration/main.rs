//! Tests of the structure of the server.

mod layers;
