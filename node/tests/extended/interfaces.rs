//! What programs, scripts and configuration files of a release name is still there: RPCs with their messages, commands
//! with their flags, keys, and exit codes. `fixtures/releases/NAME/interfaces.txt` has those of the build NAME; with
//! `WRITE_INTERFACES=NAME` this test writes the file for the build that it belongs to.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use prost::Message;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet, field_descriptor_proto::Label};
use tidemark_proto::FILE_DESCRIPTOR_SET;

type Interfaces = BTreeSet<String>;

/// What was taken away on purpose. The changelog has the upgrade step for each.
const WITHDRAWN: [&str; 1] = ["command tidemark append --source"];

fn printed(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_tidemark")).args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// `rpc SERVICE/METHOD REQUEST ANSWER`, `field MESSAGE NUMBER NAME TYPE`, `value ENUM NUMBER NAME`.
fn rpcs(all: &mut Interfaces) {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).expect("it was compiled with this build");
    for file in files.file.iter().filter(|file| file.package().starts_with("tidemark.")) {
        let package = file.package();
        for service in &file.service {
            for method in &service.method {
                let stream = |streams| if streams { "stream " } else { "" };
                all.insert(format!(
                    "rpc {package}.{}/{} {}{} {}{}",
                    service.name(),
                    method.name(),
                    stream(method.client_streaming()),
                    method.input_type(),
                    stream(method.server_streaming()),
                    method.output_type()
                ));
            }
        }
        file.message_type.iter().for_each(|message| fields(package, message, all));
        file.enum_type.iter().for_each(|choice| values(package, choice, all));
    }
}

fn fields(scope: &str, message: &DescriptorProto, all: &mut Interfaces) {
    let name = format!("{scope}.{}", message.name());
    for field in &message.field {
        let repeated = if field.label() == Label::Repeated { "repeated " } else { "" };
        let kind = format!("{:?}", field.r#type()).to_lowercase();
        all.insert(
            format!(
                "field {name} {} {} {repeated}{kind} {}",
                field.number(),
                field.name(),
                field.type_name()
            )
            .trim_end()
            .to_owned(),
        );
    }
    message.nested_type.iter().for_each(|nested| fields(&name, nested, all));
    message.enum_type.iter().for_each(|choice| values(&name, choice, all));
}

fn values(scope: &str, choice: &EnumDescriptorProto, all: &mut Interfaces) {
    for value in &choice.value {
        all.insert(format!("value {scope}.{} {} {}", choice.name(), value.number(), value.name()));
    }
}

/// `command PATH WORD`: what a shell completes after each command, subcommands and flags.
fn commands(all: &mut Interfaces) {
    let script = printed(&["completions", "bash"]);
    let mut path = String::new();
    for line in script.lines().map(str::trim) {
        if let Some(words) = line.strip_prefix("opts=\"").and_then(|line| line.strip_suffix('"')) {
            all.extend(words.split_whitespace().map(|word| format!("command {path} {word}")));
        } else if let Some(label) = line.strip_suffix(')').filter(|label| label.starts_with("tidemark")) {
            path = label.replace("__subcmd__", "__").replace("__", " ");
        }
    }
}

/// `key NAME VARIABLE FLAG`.
fn keys(all: &mut Interfaces) {
    let reference = printed(&["server", "--config-reference"]);
    let mut key = "";
    for line in reference.lines() {
        if let Some(name) = line.strip_prefix("### ") {
            key = name;
        } else if let Some(elsewhere) = line.strip_prefix("* Elsewhere: ") {
            all.insert(format!("key {key} {elsewhere}"));
        }
    }
}

/// `exit CODE MEANING`.
fn exit_codes(all: &mut Interfaces) {
    let help = printed(&["--help"]);
    let codes = help.lines().skip_while(|line| *line != "Exit codes:").skip(1);
    all.extend(codes.map(|line| format!("exit {}", line.split_whitespace().collect::<Vec<_>>().join(" "))));
}

#[test]
fn the_table_of_errors_has_every_reason() {
    let mut today = Interfaces::new();
    rpcs(&mut today);
    let values = today.iter().filter(|line| line.starts_with("value tidemark.v1.Reason "));
    let reasons: Vec<&str> = values
        .filter_map(|line| line.rsplit(' ').next())
        .filter(|name| *name != "REASON_UNSPECIFIED")
        .collect();
    assert!(reasons.len() > 30, "{reasons:?}");

    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/wire-protocol.md");
    let page = fs::read_to_string(page).expect("readable");
    let first_cells: String =
        page.lines().filter_map(|row| row.strip_prefix("| ")?.split('|').next()).collect();
    let missing: Vec<_> = reasons.iter().filter(|name| !first_cells.contains(&format!("`{name}`"))).collect();
    assert!(missing.is_empty(), "docs/reference/wire-protocol.md does not list {missing:?}");
}

#[test]
fn everything_that_an_earlier_build_had_is_there() {
    let mut today = Interfaces::new();
    for part in [rpcs, commands, keys, exit_codes] {
        let before = today.len();
        part(&mut today);
        assert!(today.len() > before + 5, "a part is missing");
    }
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/releases");
    if let Ok(name) = std::env::var("WRITE_INTERFACES") {
        let lines: String = today.iter().map(|line| format!("{line}\n")).collect();
        fs::create_dir_all(releases.join(&name)).expect("a directory");
        fs::write(releases.join(name).join("interfaces.txt"), lines).expect("written");
    }
    let mut compared = 0;
    for release in fs::read_dir(releases).expect("there are some") {
        let list = release.expect("readable").path().join("interfaces.txt");
        // Only the data of the builds before the first release must still open.
        let Ok(text) = fs::read_to_string(&list) else { continue };
        let missing: Vec<_> =
            text.lines().filter(|line| !today.contains(*line) && !WITHDRAWN.contains(line)).collect();
        assert!(missing.is_empty(), "{} has what is gone:\n{}", list.display(), missing.join("\n"));
        compared += text.lines().count();
    }
    assert!(compared > 1_000, "{compared}");
}
