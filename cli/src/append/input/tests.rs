//! The same events, saved in the ways of people, Windows and spreadsheets.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};

use super::{cell::DateOrder, *};

const LINES: &str = r#"{"event_type":"Sold","data":{"sku":"ä; \"1\"","price":12.50,"day":"2026-12-24"}}
{"event_type":"Sold","data":{"sku":"two\nlines","price":12345678901234567890123}}
"#;

/// A record and its line.
type Found = (u64, Result<EventToSave, String>);

/// All records, and why the input could not be read further.
fn records(bytes: &[u8], adjust: impl FnOnce(&mut Input)) -> (Vec<Found>, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("f");
    std::fs::write(&path, bytes).unwrap();
    let (mut input, mut found) = (Input::json(Source::File(path)), Vec::new());
    adjust(&mut input);
    let read = input.read(&mut |Record { line, event, .. }| {
        found.push((line, event.map_err(|error| error.to_string())));
        true
    });
    let stopped = read.err().map(|error| error.to_string()).unwrap_or_default();
    (found, stopped.replace(&format!("{}/", directory.path().display()), ""))
}

fn json(_: &mut Input) {}

fn csv(input: &mut Input) {
    input.csv = Some(CsvArgs::default());
}

#[track_caller]
fn assert_reads(bytes: impl AsRef<[u8]>, adjust: impl FnOnce(&mut Input), lines: [u64; 2]) {
    let expected = LINES.lines().map(|text| Ok(line::parse(text.as_bytes()).unwrap()));
    assert_eq!(records(bytes.as_ref(), adjust), (lines.into_iter().zip(expected).collect(), String::new()));
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn utf_16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes_of).collect()
}

#[test]
fn line_ends_marks_encodings_and_compression_change_no_event() {
    let windows = format!("\u{feff}{}", LINES.replace('\n', "\r\n"));
    assert_reads(LINES.trim_end(), json, [1, 2]);
    assert_reads(format!("\n{}", LINES.replace('\n', "\n \n")), json, [2, 4]);
    assert_reads(&windows, json, [1, 2]);
    assert_reads(gzip(&utf_16(&windows, u16::to_le_bytes)), json, [1, 2]);
    assert_reads(utf_16(LINES, u16::to_be_bytes), json, [1, 2]);
    let latin = encoding_rs::WINDOWS_1252.encode(LINES).0;
    assert_reads(&latin, |input| input.encoding = encoding_rs::WINDOWS_1252, [1, 2]);
}

#[test]
fn lists_and_indented_objects_give_the_same_events() {
    let (first, second) = LINES.trim_end().split_once('\n').unwrap();
    assert_reads(format!("[{first},{second}]"), json, [1, 1]);
    assert_reads(format!("\u{feff}[\n{first}\n]\n[]\n[{second}]"), json, [2, 5]);
    let indented = |text: &str| text.replace('{', "{\r\n  ").replace('}', "\r\n}");
    assert_reads(indented(&format!("[\n{first},\n{second}]")), json, [2, 7]);
    assert_reads(indented(LINES), json, [1, 6]);
}

/// Of a list with one event per line only the last one was stored: the others ended with a comma.
#[test]
fn an_invalid_element_of_a_list_hides_no_other() {
    let (found, stopped) =
        records(b"[\n{\"event_type\":\"A\"},\n{\"x\":1},\n7,\n{\"event_type\":\"B\"}\n]", json);
    let valid: Vec<_> = found.iter().map(|(line, event)| (*line, event.is_ok())).collect();
    assert_eq!((valid, stopped.as_str()), (vec![(2, true), (3, false), (4, false), (5, true)], ""));
    let (found, _) = records(b"[INFO] started\n{\"event_type\":\"A\"}", json);
    assert!(found[0].1.is_err() && found[1].1.is_ok(), "it is no list");
}

#[test]
fn an_input_that_is_cut_off_says_where() {
    let packed = gzip(LINES.as_bytes());
    let (found, stopped) = records(&packed[..packed.len() - 30], json);
    assert_eq!(
        (found.len(), stopped.as_str()),
        (1, "f:2: the compressed input is cut off here: get the whole file")
    );
    let wide = utf_16(LINES, u16::to_le_bytes);
    assert_eq!(
        records(&wide[..wide.len() - 3], json).1,
        "f:2: cannot read it: the text is not valid UTF-16LE"
    );
    assert_eq!(
        records(b"[\n{\"event_type\":\"A\"},\n{\"event", json).1,
        "f:3: the input ends inside a string"
    );
}

#[test]
fn csv_as_spreadsheets_save_it_gives_the_same_events() {
    let commas = "event_type,sku,price,day\nSold,\"ä; \"\"1\"\"\",12.50,12/24/2026\nSold,\"two\nlines\",12345678901234567890123,";
    assert_reads(commas, csv, [2, 3]);
    let semicolons = "Event Type; sku;price;day;\r\n;;;;\r\nSold;\"ä; \"\"1\"\"\";12,50;24.12.2026;\r\n\r\nSold;\"two\r\nlines\";12345678901234567890123;;\r\n";
    assert_reads(format!("\u{feff}{semicolons}"), csv, [3, 5]);
    assert_reads(format!("sep=;\r\n{semicolons}"), csv, [4, 6]);
    assert_reads(utf_16(&format!("\u{feff}{}", commas.replace(',', "\t")), u16::to_le_bytes), csv, [2, 3]);
    let untyped = commas.replace("event_type,", "").replace("Sold,", "");
    let typed = CsvArgs { event_type: Some("Sold".to_owned()), ..CsvArgs::default() };
    assert_reads(untyped, |input| input.csv = Some(typed), [2, 3]);
}

#[test]
fn columns_reach_every_part_of_an_event() {
    let rows = "event_id,event_type,ttl_ms,metadata.by,attributes.n,data.event_id,zip,day\n7,T,50,me,3,x, 123,1/2/2026";
    let options = CsvArgs { text: vec!["zip".to_owned()], dates: Some(DateOrder::Dmy), ..CsvArgs::default() };
    let expected =
        br#"{"event_id":"7","event_type":"T","ttl_ms":50,"metadata":{"by":"me"},"attributes":{"n":3},
        "data":{"event_id":"x","zip":" 123","day":"2026-02-01"}}"#;
    let (found, _) = records(rows.as_bytes(), |input| input.csv = Some(options));
    assert_eq!(found, [(2, Ok(line::parse(expected).unwrap()))]);
    let (found, _) = records(b"event_type,data\nT,\"{\"\"a\"\":[1]}\"", csv);
    assert_eq!(found[0].1.as_ref().unwrap().data, r#"{"a":[1]}"#);
}

#[test]
fn wrong_csv_names_line_and_cause() {
    for (rows, expected) in [
        (&b"Orders\nevent_type;a\nT;1"[..], "f:1: the header has no column event_type"),
        (b"event_type,a,a\n", "f:1: the header has the column \"a\" twice"),
        (b"event_type,a\nT,1\nT,\"open\nT,3\n", "f:3: a quote is not closed"),
        (b"event_type,a\r\nT,1\r\nT,1/2/2026\r\n", "f:3: column a: \"1/2/2026\" can be read as two dates"),
        (b"event_type,a\nT,\xe4\n", "f:2: the text is not UTF-8"),
        (b"PK\x03\x04", "f:1: the input is a workbook"),
    ] {
        let (_, stopped) = records(rows, csv);
        assert!(stopped.starts_with(expected), "{stopped}");
    }
    let (found, _) = records(b"event_type,a,b\nT,1\nT,1,2,5\n,1,2\n", csv);
    for ((_, event), expected) in
        found.into_iter().zip(["2 of 3 cells", "cell 4 has no name", "event_type is empty"])
    {
        assert!(event.unwrap_err().contains(expected), "{expected}");
    }
}

#[test]
fn an_event_without_an_end_is_refused_before_it_fills_the_memory() {
    use std::io::{BufReader, Read, repeat};
    let endless = |head: &'static [u8]| BufReader::new(head.chain(repeat(b'x')));
    let typed = CsvArgs { event_type: Some("T".to_owned()), ..CsvArgs::default() };
    for read in [
        super::json::read(endless(b"{\""), &mut |_| true),
        super::csv::read(endless(b"a\n\""), &typed, &mut |_| true),
    ] {
        assert!(matches!(read.unwrap_err().reason, LineError::TooLong(_)));
    }
}

#[test]
fn oversized_input_is_cheap_and_named_where_it_begins() {
    let (found, stopped) = records(("\n".repeat(500_000) + "event_type\nA\n").as_bytes(), csv);
    assert_eq!((found[0].0, &*stopped), (500_002, ""));
    let wide = records(format!("event_type\nA{}\n", ",".repeat(70_000)).as_bytes(), csv).1;
    assert!(wide.starts_with("f:2: the row has more than"), "{wide}");
    let open = format!("event_type\nA\n\n\"B\n{}", ("x".repeat(1 << 20) + "\n").repeat(65));
    assert!(records(open.as_bytes(), csv).1.starts_with("f:4: "));
    let line = serde_json::json!({"event_type": "A", "attributes": {"k".repeat(1 << 20): vec![1; 100]}});
    assert!(matches!(line::parse(line.to_string().as_bytes()), Err(LineError::Expands)));
}
