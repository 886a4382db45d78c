//! What only Linux has, with fallbacks for macOS. The feature `portable` selects the fallbacks on Linux too.

// `librocksdb-sys` compiles RocksDB without `F_FULLFSYNC`, so its syncs would end in the drive's cache.
#[cfg(all(feature = "rocksdb", not(target_os = "linux")))]
compile_error!(
    "the engine RocksDB needs Linux: build without the features `rocksdb` and `full`, and use SQLite"
);

/// Gives the space of a range of `file` back to the file system. The range then reads as zeros, and the length stays.
#[cfg(all(feature = "sqlite", target_os = "linux", not(feature = "portable")))]
pub(crate) fn punch_hole(file: &std::fs::File, offset: u64, length: u64) -> rustix::io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};

    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    rustix::io::retry_on_intr(|| fallocate(file, flags, offset, length))
}

/// Answers as a file system without holes does. SQLite then reuses the pages itself.
#[cfg(all(feature = "sqlite", any(not(target_os = "linux"), feature = "portable")))]
pub(crate) fn punch_hole(_file: &std::fs::File, _offset: u64, _length: u64) -> rustix::io::Result<()> {
    Err(rustix::io::Errno::OPNOTSUPP)
}
