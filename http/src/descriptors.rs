//! The descriptors of the API, decoded once.

use std::sync::LazyLock;

use prost_reflect::DescriptorPool;
use tidemark_proto::FILE_DESCRIPTOR_SET;

pub(crate) static API: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(FILE_DESCRIPTOR_SET).expect("it was compiled with this binary"));
