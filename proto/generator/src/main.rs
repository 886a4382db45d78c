//! Generates the messages and services from the `.proto` files, without `protoc`, into the directories that its arguments name.
//! `make fix` writes them to `proto/src/generated` and `orisun/src/generated`, so that no other build compiles a protobuf compiler.
//!
//! Stored and peer messages are generated without services, so that they are there without the feature `grpc`;
//! the peer service refers to those same types.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

use protox::prost_reflect::prost_types::FileDescriptorSet;

const RECORD: &str = "tidemark/record/record.proto";
const PEER: &str = "tidemark/peer/v1/peer.proto";
const API: [&str; 14] = [
    "tidemark/v1/types.proto",
    "tidemark/v1/event_store.proto",
    "tidemark/v1/backups.proto",
    "tidemark/v1/boundaries.proto",
    "tidemark/v1/groups.proto",
    "tidemark/v1/indexes.proto",
    "tidemark/v1/cluster.proto",
    "tidemark/v1/leases.proto",
    "tidemark/v1/schedules.proto",
    "tidemark/v1/subscriptions.proto",
    "tidemark/v1/access.proto",
    "tidemark/v1/reads.proto",
    "tidemark/v1/erasures.proto",
    "tidemark/v1/event_types.proto",
];

/// Messages with a password or a token: their `Debug` shows nothing.
const SECRETS: [&str; 4] = [
    ".tidemark.v1.LogInRequest",
    ".tidemark.v1.LogInResponse",
    ".tidemark.v1.SetPasswordRequest",
    ".tidemark.v1.IssueTokenResponse",
];

fn main() -> Result<(), Box<dyn Error>> {
    let mut directories = env::args_os().skip(1).map(PathBuf::from);
    let out = directories.next().ok_or("usage: tidemark-proto-generator DIRECTORY [DIRECTORY_FOR_ORISUN]")?;
    if let Some(out) = directories.next() {
        orisun(&out)?;
    }
    let files = compile("proto", [RECORD, PEER].iter().chain(&API))?;

    let record = directory(&out, "record")?;
    with_json(messages(&record)).compile_fds(select(&files, &[RECORD]))?;
    let peer = directory(&out, "peer")?;
    messages(&peer)
        .extern_path(".tidemark.record", "crate::record")
        .compile_fds(select(&files, &[RECORD, PEER]))?;

    services(&out, &files)
}

fn compile(
    folder: &str,
    files: impl IntoIterator<Item = impl AsRef<Path>>,
) -> Result<FileDescriptorSet, Box<dyn Error>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut compiler = protox::Compiler::new([root.join(folder).join("proto")])?;
    compiler.include_imports(true).include_source_info(true).open_files(files)?;
    Ok(compiler.file_descriptor_set())
}

fn orisun(out: &Path) -> Result<(), Box<dyn Error>> {
    let files = compile("orisun", ["orisun/eventstore.proto", "orisun/admin.proto"])?;
    tonic_prost_build::configure()
        .generate_default_stubs(true)
        .out_dir(directory(out, "")?)
        .compile_fds(files.clone())?;
    write_descriptors(out, files)
}

/// Comments would make the set that reflection serves several times larger.
fn write_descriptors(out: &Path, mut files: FileDescriptorSet) -> Result<(), Box<dyn Error>> {
    for file in &mut files.file {
        file.source_code_info = None;
    }
    Ok(fs::write(out.join("descriptors.bin"), prost::Message::encode_to_vec(&files))?)
}

fn select(files: &FileDescriptorSet, names: &[&str]) -> FileDescriptorSet {
    let file = files.file.iter().filter(|file| names.contains(&file.name())).cloned().collect();
    FileDescriptorSet { file }
}

fn directory(out: &Path, name: &str) -> std::io::Result<PathBuf> {
    let path = out.join(name);
    fs::create_dir_all(&path)?;
    Ok(path)
}

fn messages(out: &Path) -> prost_build::Config {
    let mut config = prost_build::Config::new();
    config.bytes(["."]).out_dir(out);
    config
}

/// The rows of access and of erasures are also the data of events in the catalog, without what apply derives.
fn with_json(mut config: prost_build::Config) -> prost_build::Config {
    let derive =
        r#"#[cfg_attr(feature = "json", derive(serde::Serialize, serde::Deserialize), serde(default))]"#;
    for message in ["Grant", "UserRow", "RoleRow", "TokenRow", "AccessRow", "QuotaRow", "ErasureRow"] {
        config.message_attribute(format!(".tidemark.record.{message}"), derive);
    }
    config.enum_attribute(
        ".tidemark.record.SchemaMode",
        derive.replace("default", r#"rename_all = "lowercase""#),
    );
    let derived = [
        "UserRow.has_password",
        "UserRow.changed_at",
        "RoleRow.changed_at",
        "RoleRow.users",
        "TokenRow.id",
        "TokenRow.issued_at_ms",
        "ErasureRow.begun_at",
        "ErasureRow.finished_at",
    ];
    for field in derived {
        config.field_attribute(
            format!(".tidemark.record.{field}"),
            r#"#[cfg_attr(feature = "json", serde(skip))]"#,
        );
    }
    // A root key `boundary` would make the event a change of that boundary for those who search the catalog.
    config.field_attribute(
        ".tidemark.record.QuotaRow.boundary",
        r#"#[cfg_attr(feature = "json", serde(rename = "name"))]"#,
    );
    for (field, module) in
        [("Grant.rights", "rights"), ("AccessRow.mode", "mode"), ("AccessRow.audit", "audit")]
    {
        let with = format!(r#"#[cfg_attr(feature = "json", serde(with = "crate::record_json::{module}"))]"#);
        config.field_attribute(format!(".tidemark.record.{field}"), with);
    }
    config
}

fn services(out: &Path, files: &FileDescriptorSet) -> Result<(), Box<dyn Error>> {
    tonic_prost_build::configure()
        .extern_path(".tidemark.record", "crate::record")
        .extern_path(".tidemark.peer.v1", "crate::peer")
        .out_dir(directory(out, "peer_service")?)
        .compile_fds(select(files, &[RECORD, PEER]))?;
    let mut api: Vec<&str> = API.to_vec();
    api.push("google/protobuf/timestamp.proto");
    tonic_prost_build::configure()
        .bytes(".")
        .skip_debug(SECRETS)
        .message_attribute(".tidemark.v1.Position", "#[derive(PartialOrd, Ord)]")
        // prost omits them beside a list of messages, but queries serve as keys of maps.
        .message_attribute(".tidemark.v1.Query", "#[derive(Eq, Hash)]")
        .message_attribute(".tidemark.v1.Criterion", "#[derive(Eq, Hash)]")
        .extern_path(".tidemark.v1.EventBatch", "crate::v1::EventBatch")
        .out_dir(directory(out, "api")?)
        .compile_fds(select(files, &api))?;
    fs::write(out.join("api/unary.rs"), unary_requests(&select(files, &API)))?;
    write_descriptors(out, select(files, &api))
}

/// Implements `Unary` for the request of each unary RPC.
fn unary_requests(files: &FileDescriptorSet) -> String {
    let mut code = "// This file is @generated by tidemark-proto-generator.\n".to_owned();
    for service in files.file.iter().flat_map(|file| &file.service) {
        for method in service.method.iter().filter(|rpc| !rpc.client_streaming() && !rpc.server_streaming()) {
            let [request, response] =
                [method.input_type(), method.output_type()].map(|name| name.replace(".tidemark.v1.", "v1::"));
            let path = format!("/tidemark.v1.{}/{}", service.name(), method.name());
            code += &format!(
                "impl Unary for {request} {{\n    const PATH: &str = {path:?};\n    type Response = {response};\n}}\n"
            );
        }
    }
    code
}
