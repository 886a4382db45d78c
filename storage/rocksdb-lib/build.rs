//! Writes the static library of RocksDB to `$TIDEMARK_ROCKSDB_LIB_OUT`, in one of two ways:
//!
//! * compiled here, from the sources that `librocksdb-sys` brings, in a few units that include many sources each. The
//!   headers are then read 16 times instead of 343 times, and it takes a third of the time.
//! * with `$TIDEMARK_ROCKSDB_UPSTREAM`: copied from `librocksdb-sys`, which has compiled it file by file.

use std::{
    env,
    error::Error,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The version of `librocksdb-sys` from whose `build.rs` the flags below were taken. `scripts/setup/rocksdb-lib.sh` compiles any
/// other one upstream's way; `scripts/setup/tests/rocksdb-lib.sh` fails while this is not the version in use.
const KNOWN: &str = "0.19.0+11.8.1";

/// How many units there are. Fewer leave a core without work at the end, more read the headers more often.
const UNITS: usize = 16;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-env-changed=TIDEMARK_ROCKSDB_LIB_OUT");
    println!("cargo:rerun-if-env-changed=TIDEMARK_ROCKSDB_UPSTREAM");
    println!("cargo:rerun-if-changed=trial.c");
    let library = PathBuf::from(variable("TIDEMARK_ROCKSDB_LIB_OUT")?).join("librocksdb.a");
    if env::var_os("TIDEMARK_ROCKSDB_UPSTREAM").is_some() {
        let built = PathBuf::from(variable("DEP_ROCKSDB_OUT_DIR")?).join("librocksdb.a");
        fs::copy(&built, &library).map_err(|e| format!("copy {} to {}: {e}", built.display(), library.display()))?;
        return Ok(());
    }
    let sources = PathBuf::from(variable("DEP_ROCKSDB_CARGO_MANIFEST_DIR")?);
    if !sources.ends_with(format!("librocksdb-sys-{KNOWN}")) {
        return Err(format!("{} is not version {KNOWN}, whose flags are known", sources.display()).into());
    }
    let out = PathBuf::from(variable("OUT_DIR")?);
    let mut compiler = compiler(&sources, [&variable("DEP_LZ4_INCLUDE")?, &variable("DEP_ZSTD_INCLUDE")?]);
    compiler.files(units(&sources, &out)?).compile("rocksdb");
    let built = out.join("librocksdb.a");
    let lz4 = PathBuf::from(variable("DEP_LZ4_ROOT")?).join("liblz4.a");
    let zstd = PathBuf::from(variable("DEP_ZSTD_ROOT")?).join("libzstd.a");
    try_out(&compiler, [&built, &lz4, &zstd], &out)?;
    fs::copy(&built, &library).map_err(|e| format!("copy {} to {}: {e}", built.display(), library.display()))?;
    Ok(())
}

fn variable(name: &str) -> Result<String, String> {
    env::var(name).map_err(|_| format!("{name} is not set: run this through scripts/setup/rocksdb-lib.sh"))
}

fn compiler(sources: &Path, compressors: [&str; 2]) -> cc::Build {
    let mut build = cc::Build::new();
    build.cpp(true).std("c++20").opt_level(2).warnings(false).cargo_metadata(false);
    build.flag("-include").flag("cstdint");
    build.include(sources.join("rocksdb/include")).include(sources.join("rocksdb")).include(sources).includes(compressors);
    build.define("NDEBUG", "1").define("LZ4", "1").define("ZSTD", "1");
    for name in [
        "HAVE_ALIGNED_NEW",
        "HAVE_UINT128_EXTENSION",
        "OS_LINUX",
        "ROCKSDB_PLATFORM_POSIX",
        "ROCKSDB_LIB_IO_POSIX",
        "ROCKSDB_SCHED_GETCPU_PRESENT",
        "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
        "ROCKSDB_FALLOCATE_PRESENT",
        "ROCKSDB_RANGESYNC_PRESENT",
    ] {
        build.define(name, None);
    }
    build
}

/// Files that include all sources, in upstream's order.
fn units(sources: &Path, out: &Path) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let list = fs::read_to_string(sources.join("rocksdb_lib_sources.txt"))?;
    // The crate brings a `build_version.cc` that is filled in.
    let files = list.lines().map(str::trim).filter(|file| !file.is_empty() && *file != "util/build_version.cc");
    let mut includes: Vec<String> = files.map(|file| format!("#include \"rocksdb/{file}\"\n")).collect();
    includes.push("#include \"build_version.cc\"\n".to_owned());
    let mut units = Vec::new();
    for (number, part) in includes.chunks(includes.len().div_ceil(UNITS)).enumerate() {
        let unit = out.join(format!("unit{number}.cc"));
        fs::write(&unit, part.concat())?;
        units.push(unit);
    }
    Ok(units)
}

/// Links a program with the library and runs it: it opens a database, writes, flushes, reads, and closes it.
fn try_out(compiler: &cc::Build, libraries: [&Path; 3], out: &Path) -> Result<(), Box<dyn Error>> {
    let program = out.join("trial");
    let mut link = compiler.try_get_compiler()?.to_command();
    link.args(["-x", "c++", "trial.c", "-x", "none"]).args(libraries).args(["-pthread", "-ldl", "-o"]).arg(&program);
    run(&mut link)?;
    let database = out.join("trial-db");
    if database.exists() {
        fs::remove_dir_all(&database)?;
    }
    run(Command::new(&program).arg(&database))
}

fn run(command: &mut Command) -> Result<(), Box<dyn Error>> {
    let status = command.status().map_err(|e| format!("{command:?}: {e}"))?;
    if status.success() { Ok(()) } else { Err(format!("{command:?} ended with {status}").into()) }
}
