//! Calls whose messages are encoded already. A generated client compiles tonic's call once per RPC; these need it once per channel.

use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use tonic::{
    Request, Response, Status,
    body::Body,
    client::{Grpc, GrpcService},
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    codegen::http::uri::PathAndQuery,
};

use crate::v1;

/// The request of a unary RPC of `tidemark.v1`.
pub trait Unary: Message + Sized {
    /// `/tidemark.v1.Service/Method`.
    const PATH: &str;

    /// What the RPC returns.
    type Response: Message + Default;

    /// Encodes the request.
    fn to_call(&self) -> Call {
        Call { path: Self::PATH, message: self.encode_to_vec().into() }
    }

    /// Decodes the response, and fails as tonic's own codec does.
    fn response(encoded: Bytes) -> Result<Self::Response, Status> {
        Self::Response::decode(encoded).map_err(|error| Status::internal(error.to_string()))
    }
}

include!("generated/api/unary.rs");

/// An encoded request and its RPC. Clones share the bytes.
#[derive(Clone)]
pub struct Call {
    path: &'static str,
    message: Bytes,
}

/// Makes one unary call, and returns the encoded response.
pub async fn send(
    channel: impl GrpcService<Body, ResponseBody = Body, Error = Status>,
    request: Request<Call>,
    max_response_bytes: usize,
) -> Result<Response<Bytes>, Status> {
    let mut grpc = Grpc::new(channel).max_decoding_message_size(max_response_bytes);
    grpc.ready().await?;
    let path = PathAndQuery::from_static(request.get_ref().path);
    grpc.unary(request.map(|call| call.message), path, Encoded).await
}

/// The codec that passes bytes through.
#[derive(Default)]
#[non_exhaustive]
pub struct Encoded;

impl Codec for Encoded {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
