//! Recognises a file by the text at its start, so that other flags cannot make a new import of it (ADR 061).
//!
//! The first save of an import also leaves a *text mark*. Its name stands for that text, and its value for the flags.
//!
//! **Invariant**: text marks are stored for good, so these digests never change. A test pins them.

use std::io::Read;

use futures::future::try_join_all;
use itertools::Itertools;
use tidemark_proto::v1::Tracking;

use super::{
    ImportOptions, Input,
    destination::{Destination, patiently},
    identity::{Chain, digest_of},
    input::{BYTE_ORDER_MARK, Mapping, list_start},
};
use crate::exit::CliError;

/// A text mark covers this much of a file, or all of it.
const LINES_MAX: usize = 64;
const BYTES_MAX: usize = 64 << 10;

/// A JSON list is joined into one line, in which this many bytes count as a line.
const BLOCK_BYTES: usize = 256;

/// The value of a text mark has this many bits for the flags that give the event types, and below them as many for the others.
const FLAG_BITS: u32 = 26;

/// How an earlier import has read the same text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Earlier {
    SameFlags,
    /// Whoever names another type means other events.
    OtherType,
    OtherFlags,
}

/// The text mark that this import leaves, and what the longest one of an earlier import says.
pub async fn look_up(
    destination: &dyn Destination,
    input: &Input,
    options: &ImportOptions,
) -> Result<(Option<Tracking>, Option<Earlier>), CliError> {
    let mut text = Vec::new();
    // The check of the file reports what is wrong with it, with the line.
    let _ = input.source.open_text(encoding_rs::UTF_8)?.take(BYTES_MAX as u64).read_to_end(&mut text);
    let texts = marked_texts(&text, list_start(input, BYTES_MAX)?, input.csv.is_some());
    let position = flags(input);
    let (mut own_mark, mut earlier) = (None, None);
    // A name keeps its first value, so an import with other types needs names of its own.
    for types in [None, Some(position >> FLAG_BITS)] {
        let mut names = Vec::from_iter(texts.iter().flat_map(|text| names(text, input, options, types)));
        let find = |name| async move {
            patiently(options.patience, || destination.mark(&options.boundary, name)).await.0
        };
        let found = try_join_all(names.iter().map(String::as_str).unique().map(find)).await?;
        own_mark = names.pop().map(|source| Tracking { source, position });
        let mut has_other_type = false;
        for mark in found.into_iter().flatten() {
            match mark.position ^ position {
                0 => earlier = Some(Earlier::SameFlags),
                difference if difference >> FLAG_BITS > 0 => has_other_type = true,
                _ => earlier = Some(Earlier::OtherFlags),
            }
        }
        if !has_other_type {
            break;
        }
        earlier.get_or_insert(Earlier::OtherType);
    }
    Ok((own_mark, earlier))
}

/// The texts that an earlier build may have marked, and last the one that this import marks.
///
/// The fields around a list change when it grows, and any of its lines can grow. So the mark is of the list alone, on one line.
fn marked_texts(start: &[u8], list: Option<Vec<u8>>, is_csv: bool) -> Vec<Vec<u8>> {
    let mut texts = vec![start.strip_prefix(BYTE_ORDER_MARK).unwrap_or(start).to_vec()];
    if let Some(list) = list {
        let list_in_start = (0..start.len()).map(|at| &start[at..]).find(|rest| list.starts_with(rest));
        texts.extend(list_in_start.map(<[u8]>::to_vec));
        texts.push(list);
    }
    let lines = texts.last().into_iter().flat_map(|text| lines_of(text)).map(<[u8]>::trim_ascii);
    let lines = lines.filter(|line| !line.is_empty()).collect_vec();
    // The mark ends within the first lines, so that a correction further down does not hide the import.
    let joined = [lines.concat(), lines[..lines.len().min(LINES_MAX)].concat()];
    texts.extend(joined.into_iter().dedup().filter(|text| !is_csv && text.starts_with(b"[")));
    texts
}

fn lines_of(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| matches!(byte, b'\n' | b'\r'))
}

/// One for each line, because the file may have been shorter.
fn names(text: &[u8], input: &Input, options: &ImportOptions, types: Option<u64>) -> Vec<String> {
    // Each list of a file is an input of its own.
    let list = input.mapping.list.as_deref().unwrap_or_default();
    let chain = Chain::start(&options.scope)
        .after([digest_of([&b"text"[..], list.as_bytes()])])
        .after(types.map(|bits| digest_of([&b"types"[..], &bits.to_be_bytes()])));
    let lines = Vec::from_iter(lines_of(text).filter_map(without_closing).take(LINES_MAX));
    let mut names = Vec::new();
    if let Some(&first) = lines.first()
        && (first.starts_with(b"[") || !list.is_empty())
    {
        // The list may have ended within its first block.
        let ends = first.iter().take(2 * BLOCK_BYTES).positions(|byte| b",]}".contains(byte));
        let shorter =
            ends.filter_map(|end| without_closing(&first[..end])).filter(|line| line.len() < BLOCK_BYTES);
        names.extend(shorter.dedup().map(blake3::hash).map(|line| chain.after([line]).mark_name(line, 0)));
        // Also if other lines follow, because the list may once have had only this one.
        let (blocks, _) = first.as_chunks::<BLOCK_BYTES>();
        names.extend(chained(chain, blocks.iter().map(|block| block.as_slice()).take(LINES_MAX)));
        if lines.len() == 1 && first.len() >= BLOCK_BYTES {
            return names;
        }
    }
    names.extend(chained(chain, lines));
    names
}

/// A name for each part, which also stands for the parts before it.
fn chained<'a>(mut chain: Chain, parts: impl IntoIterator<Item = &'a [u8]>) -> impl Iterator<Item = String> {
    parts.into_iter().map(blake3::hash).map(move |part| {
        chain = chain.after([part]);
        chain.mark_name(part, 0)
    })
}

/// Without what changes at the end of a list that grows; nothing if that is all.
fn without_closing(line: &[u8]) -> Option<&[u8]> {
    line.iter().rposition(|byte| !b",]} \t".contains(byte)).map(|last| &line[..=last])
}

/// Stands for the flags that change events. One that is not given adds nothing, so later releases can have more.
fn flags(Input { encoding, csv, mapping, values, .. }: &Input) -> u64 {
    fn text(value: Option<impl std::fmt::Debug>) -> String {
        value.map(|value| format!("{value:?}")).unwrap_or_default()
    }
    let list =
        |names: &[String]| itertools::sorted(names).map(|name| format!("{name:?}")).collect::<String>();
    let bits = |flags: &[(&str, String)]| {
        let given = flags.iter().filter(|(_, value)| !value.is_empty());
        let digest = digest_of(given.flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]));
        u64::from_be_bytes(*digest.as_bytes().first_chunk().expect("a hash has 32 bytes")) >> (64 - FLAG_BITS)
    };
    let of_types =
        [("type", text(mapping.event_type.as_ref())), ("type-column", text(mapping.type_column.as_ref()))];
    let csv = csv.as_ref();
    let others = [
        ("encoding", encoding.name().to_owned()),
        ("header-line", text(csv.and_then(|csv| csv.header_line))),
        ("separator", text(csv.and_then(|csv| csv.separator))),
        ("quoting", text(csv.and_then(|csv| csv.quoting))),
        ("id-column", text(mapping.id_column.as_ref())),
        ("data-column", text(mapping.data_column.as_ref())),
        ("copy", mapping.copy.iter().map(|copy| format!("{copy:?}")).collect()),
        ("number", list(&values.number)),
        ("iso-date", list(&values.iso_date)),
        ("utc", list(&values.utc)),
        ("text", list(&values.text)),
        ("decimal", text(values.decimal)),
        ("percent", text(values.percent)),
        ("dates", text(values.dates)),
        ("epoch", text(values.epoch)),
        ("zone", text(values.zone.as_ref().map(|zone| zone.name()))),
    ];
    bits(&of_types) << FLAG_BITS | bits(&others)
}

/// The input without some of the flags that messages advise. Earlier releases left no text marks, so their imports are sought this way.
pub fn with_fewer_flags(input: &Input) -> Vec<Input> {
    let without = |is_dropped: &dyn Fn(&String) -> bool| {
        let mut fewer = input.clone();
        let values = &mut fewer.values;
        for list in [&mut values.text, &mut values.number, &mut values.iso_date, &mut values.utc] {
            list.retain(|name| !is_dropped(name));
        }
        fewer
    };
    let (values, mut unquoted, mut unmapped) = (&input.values, input.clone(), input.clone());
    unquoted.csv.iter_mut().for_each(|csv| (csv.quoting, csv.header_line) = (None, None));
    (unmapped.mapping.data_column, unmapped.mapping.copy) = (None, Vec::new());
    let named = [&values.text, &values.number, &values.iso_date, &values.utc].into_iter().flatten();
    let without_ids =
        Input { mapping: Mapping { id_column: None, ..input.mapping.clone() }, ..input.clone() };
    let mut inputs = vec![without(&|_| true), unquoted, unmapped, without_ids];
    inputs.extend(named.map(|dropped| without(&|name| name == dropped)));
    inputs.retain(|fewer| flags(fewer) != flags(input));
    inputs
}

#[cfg(test)]
mod tests {
    use super::{super::tests::args, *};

    #[test]
    fn text_marks_of_earlier_builds_are_found_again() {
        let flags_of_all = "f --csv --type=T --header-line=1 --separator=; --quoting=none --id-column=i --data-column=d --copy=a=b \
                            --number=n,m --iso-date=e --utc=u --text=t --decimal=comma --percent=points --dates=dmy --epoch=s \
                            --zone=Europe/Berlin";
        let args = args(&Vec::from_iter(flags_of_all.split(' '))).unwrap();
        assert_eq!(
            names(b"a", &args.input(), &args.options(0), Some(1)),
            ["append:3387aa476b3c5a4f9a8dd9fccc949410.0"]
        );
        let names = |text: &[u8]| {
            names(&marked_texts(text, None, true).concat(), &args.input(), &args.options(0), None)
        };
        assert_eq!(
            (names(b"a\r\n\r\n1").pop().unwrap().as_str(), flags(&args.input())),
            ("append:8c2acf39de64c3be4816d13b55ec2b5f.0", 3_105_223_676_270_992)
        );
        let row = r#"{"n":1},"#;
        for (file, grown) in [
            ("a\r\n\r\n1".to_owned(), "\u{feff}a\n1\n2\n".to_owned()),
            ("[\n {\n  \"n\": 1\n }\n]".to_owned(), "[\n {\n  \"n\": 1\n },\n {}\n]".to_owned()),
            (format!("[{}{{}}]", row.repeat(40)), format!("[{}{{}}]", row.repeat(90))),
            (format!("[{}{{}}]", row.repeat(40)), format!("[{}{{}},\n{{}}]", row.repeat(40))),
            (r#"[{"n":1}]"#.to_owned(), format!("[{}{{}}]", row.repeat(3))),
            (r#"[{"n":1}]"#.to_owned(), format!("[{}{{}}]", row.repeat(90))),
        ] {
            assert!(names(grown.as_bytes()).contains(names(file.as_bytes()).last().unwrap()), "{file}");
        }
    }

    #[test]
    fn a_list_is_also_sought_by_its_lines_and_as_far_as_the_start_of_the_file_has_it() {
        let texts = marked_texts(b"{\"a\": [\n 1,\n 2", Some(b"[\n 1,\n 23,\n".to_vec()), false);
        assert_eq!(texts[1..], [&b"[\n 1,\n 2"[..], b"[\n 1,\n 23,\n", b"[1,23,"]);
    }
}
