//! Whole files, through their check and their import.

use proptest::{prelude::*, sample::Index, test_runner::RngSeed};
use serde_json::{Map, Value, json};

use super::{
    super::{import::tests::FakeCluster, tests::args},
    *,
};

/// Imports a file. An earlier release checked nothing, had no doubts, and left no text mark.
async fn import_as(
    is_earlier_release: bool,
    cluster: &FakeCluster,
    bytes: &[u8],
    flags: &str,
) -> Result<(), String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("f");
    std::fs::write(&path, bytes).unwrap();
    let args = args(&Vec::from_iter(
        [path.to_str().unwrap(), "--batch=2"].into_iter().chain(flags.split_whitespace()),
    ))
    .unwrap();
    let (mut input, mut options) = (args.input(), args.options(0));
    let importing = async {
        if is_earlier_release {
            (input.imported_lines, input.values.refuses_utc_suffix) = (u64::MAX, true);
        } else {
            run(cluster, &mut input, &mut options, args.invalid()).await?;
        }
        cluster.import(args.entries(&input), &options).await.1
    };
    importing
        .await
        .map_err(|error| error.to_string().replace(&format!("{}/", directory.path().display()), ""))
}

async fn import(cluster: &FakeCluster, text: &str, flags: &str) -> Result<(), String> {
    import_as(false, cluster, text.as_bytes(), &format!("--csv {flags}")).await
}

fn data(cluster: &FakeCluster) -> Vec<String> {
    cluster.events().iter().map(|event| String::from_utf8_lossy(&event.data).into_owned()).collect()
}

#[tokio::test]
async fn a_late_contradiction_names_both_lines_and_its_advice_works() {
    for (first, last, flags, said, advised, stored) in [
        (
            "10115",
            "01067",
            "",
            "is read as text, but \"10115\" in line 2 as a number",
            "--text=n",
            "\"01067\"",
        ),
        ("5", "n/a", "--skip-invalid", "--mixed \"n\"", "--mixed=n", "\"n/a\""),
        ("5", "$7", "", "--number \"n\"", "--number=n", "7"),
        ("Dune", "1984", "", "--text \"n\"", "--text=n", "\"1984\""),
        ("true", "1", "", "as a boolean", "--text=n", "\"1\""),
        ("1.5", "2,5", "", "decimal comma, but", "--mixed=n", "2.5"),
        ("1.5", "1.250", "--decimal=comma", "check --decimal", "--decimal=point", "1.250"),
        ("$1.50", "$1.250,50", "--number=n", "decimal comma", "--number=n --mixed=n", "1250.50"),
        ("24/12/2026", "12/24/2026", "--dates=dmy", "the month first, but", "--mixed=n", "\"2026-12-24\""),
        ("12.24.2026", "01.02.2026", "", "check --dates", "--dates=mdy", "\"2026-01-02\""),
        ("a", "\"Best\" boots", "", "after its closing quote", "--quoting=none", "\"\\\"Best\\\" boots\""),
    ] {
        let (cluster, text) =
            (FakeCluster::default(), format!("k;n\n{}k;{last}\n", format!("k;{first}\n").repeat(5)));
        let error = import(&cluster, &text, &format!("--type=T {flags}")).await.unwrap_err();
        assert!(error.starts_with("f:7: ") && error.contains(said) && cluster.events().is_empty(), "{error}");
        import(&cluster, &text, &format!("--type=T {advised}")).await.unwrap();
        assert_eq!(data(&cluster)[5..], [format!(r#"{{"k":"k","n":{stored}}}"#)]);
    }
}

#[tokio::test]
async fn other_mistakes_are_found_before_the_first_event_too() {
    let key = "0000000000000000003/0000000000000000007";
    for (text, said) in [
        ("a,b,c\n1,2,3\n1,2,3\n1,2,x\ny,z,3\n", "two readings: \"a\" in line 5, \"b\" in line 5"),
        ("Sales,Europe\nitem,n\na,1\n", "--header-line 2"),
        ("a\tb\nx\ty\nx\ty\nx\t\"Sale\nx\ty\nx\tdisk 5\"\n", "f:4: a quoted cell goes on to line 6"),
        ("a\tb\rx\t\"Sale\r\rx\tdisk 5\"\r", "f:2: a quoted cell goes on to line 4"),
        ("a,b,c,d\nx,y,z,\"Sale\nx,y,z,w\nx,y,z,disk 5\"\n", "f:2: a quoted cell goes on to line 4"),
        ("deliver_at_ms\n1\n2\n1800000000000000\n", "f:4: deliver_at_ms is more than 100 years ahead"),
        ("a,b\n1,2\n1,2\n1,2\n1\n", "f:5: the row has 1 of 2 cells"),
        (&format!("sort_key,event_type,data\n{key},T,{{}}\n"), "copy them as lines of JSON"),
    ] {
        let cluster = FakeCluster::default();
        let error = import(&cluster, text, "--type=T").await.unwrap_err();
        assert!(error.contains(said) && cluster.events().is_empty(), "{error}");
    }
}

#[tokio::test]
async fn skipped_rows_say_nothing_about_their_columns() {
    let cluster = FakeCluster::default();
    import(&cluster, "id,n\nid,n\n1,$2\nx\nid,n\n3,4\n", "--type=T --number=n --skip-invalid").await.unwrap();
    assert_eq!(data(&cluster), [r#"{"id":1,"n":2}"#, r#"{"id":3,"n":4}"#]);
}

/// The advised flag changed the earlier rows, so 1,201 rows became 2,401 events.
#[tokio::test]
async fn other_flags_never_write_a_file_twice() {
    for (is_earlier_release, header) in [(false, "k"), (false, "event_id"), (true, "k"), (true, "event_id")] {
        let (cluster, text) = (FakeCluster::default(), format!("{header};n\na;1\nb;2\nc;3\n"));
        import_as(is_earlier_release, &cluster, text.as_bytes(), "--csv --type=T").await.unwrap();
        let grown = text + "d;1.234\n";
        assert!(import(&cluster, &grown, "--type=T").await.unwrap_err().contains("--text"));
        let error = import(&cluster, &grown, "--type=T --text=n").await.unwrap_err();
        assert!(error.starts_with("f:2: this file was imported before with other flags"), "{error}");
        for (flags, events) in [("--type=T", 4), ("--type=T --text=n --key=again", 8), ("--type=U", 12)] {
            import(&cluster, &grown, &format!("{flags} --decimal=comma")).await.unwrap();
            assert_eq!(cluster.events().len(), events, "{flags}");
        }
    }
    let (cluster, text) = (FakeCluster::default(), "event_id,day\na,\nb,\nc,01/02/2026\n");
    import(&cluster, text, "--type=T --dates=dmy").await.unwrap();
    assert!(import(&cluster, text, "--type=T --dates=mdy").await.unwrap_err().starts_with("f:4: this file"));
    assert_eq!(cluster.events().len(), 3);
}

#[tokio::test]
async fn neither_ids_nor_a_progress_file_nor_a_corrected_type_hide_other_flags() {
    let text = "id,n\na,$1\nb,$2\nc,$3\n";
    for (earlier, later) in [
        (&["--type=T"][..], "--type=T --id-column=id"),
        (&["--type=U", "--type=T"], "--type=T --number=n"),
        (&["--type=U", "--type=T --number=n", "--type=V"], "--type=T"),
    ] {
        let cluster = FakeCluster::default();
        for flags in earlier {
            import(&cluster, text, flags).await.unwrap();
        }
        assert!(import(&cluster, text, later).await.unwrap_err().contains("with other flags"));
        let (file, skip_lines) = (tempfile::NamedTempFile::new().unwrap(), 4);
        std::fs::write(&file, format!("{text}d,$4\n")).unwrap();
        let args = args(&Vec::from_iter(
            [file.path().to_str().unwrap(), "--csv"].into_iter().chain(later.split(' ')),
        ))
        .unwrap();
        assert!(
            run(&cluster, &mut args.input(), &mut args.options(skip_lines), Invalid::Stop).await.is_err()
        );
    }
}

#[tokio::test]
async fn the_fields_around_a_grown_list_do_not_hide_other_flags() {
    for (is_indented, grown) in [(false, 4), (true, 4), (false, 6_000), (true, 6_000)] {
        let cluster = FakeCluster::default();
        let import = async |count: usize, flags: &str| {
            let items = Vec::from_iter((0..count).map(|n| json!({"n": format!("${n}")})));
            let file = json!({"count": count, "items": items, "next": null});
            let text = if is_indented { format!("{file:#}") } else { file.to_string() };
            import_as(false, &cluster, text.as_bytes(), &format!("--list=items --type=T {flags}")).await
        };
        import(2, "--number=n").await.unwrap();
        assert!(import(grown, "").await.unwrap_err().contains("with other flags"));
        import(4, "--number=n").await.unwrap();
        assert_eq!(cluster.events().len(), 4);
    }
}

/// The mark was that of the first list with the same last name, so a change of that list hid other flags.
#[tokio::test]
async fn a_list_of_the_same_name_does_not_hide_other_flags() {
    let cluster = FakeCluster::default();
    let import = async |draft: u32, flags: &str| {
        let file =
            json!({"drafts": {"items": [{"n": draft}]}, "paid": {"items": [{"n": "$1"}, {"n": "$2"}]}});
        import_as(
            false,
            &cluster,
            file.to_string().as_bytes(),
            &format!("--list=paid.items --type=T {flags}"),
        )
        .await
    };
    import(1, "--number=n").await.unwrap();
    assert!(import(2, "").await.unwrap_err().contains("with other flags"));
    assert_eq!(cluster.events().len(), 2);
}

/// Without its list, the mark was that of the whole text, whose count changes when the list grows.
#[tokio::test]
async fn a_grown_list_is_recognised_wherever_it_stands() {
    let far = format!(r#"{{"count":COUNT,"users":{:?},"items":[ROWS]}}"#, [7; 40_000]);
    for (shape, encoding, flags) in [
        (r#"{"count":COUNT,"items":[]} {"items":[ROWS]}"#, encoding_rs::UTF_8, ""),
        (r#"{"größe":COUNT,"items":[ROWS]}"#, encoding_rs::WINDOWS_1252, "--encoding=windows-1252"),
        ("\u{feff}{\"count\":COUNT,\"items\":[null,ROWS]}", encoding_rs::UTF_8, "--skip-invalid"),
        (&far, encoding_rs::UTF_8, ""),
    ] {
        let cluster = FakeCluster::default();
        let import = async |count: usize, more: &str| {
            let rows = Vec::from_iter((0..count).map(|n| format!(r#"{{"n":"€{n}"}}"#))).join(",");
            let text = shape.replace("COUNT", &count.to_string()).replace("ROWS", &rows);
            import_as(
                false,
                &cluster,
                &encoding.encode(&text).0,
                &format!("--list=items --type=T {flags} {more}"),
            )
            .await
        };
        import(2, "--number=n").await.unwrap();
        assert!(import(4, "").await.unwrap_err().contains("with other flags"), "{shape:.40}");
        import(4, "--number=n").await.unwrap();
        assert_eq!(cluster.events().len(), 4);
    }
}

/// Rows are added to the last line or on new ones, and the flags change.
#[tokio::test]
async fn a_grown_list_is_recognised_in_every_layout() {
    let shapes = [("LIST", ""), (r#"{"count":COUNT,"items":LIST}"#, "--list=items")];
    let layouts =
        [("[", ",", "]"), ("[\n", ",", "\n]"), ("[\r\n  ", ",\r\n  ", "\r\n]"), ("[ ", "\n, ", " ]\n")];
    for ((shape, list), (open, comma, close), count, last) in
        itertools::iproduct!(shapes, layouts, [2, 40], [r#"{"n":"$"}"#, "null"])
    {
        let cluster = FakeCluster::default();
        let import = async |rows: &[String], flags: &str| {
            let text = shape.replace("COUNT", &rows.len().to_string());
            let text = text.replace("LIST", &format!("{open}{}{close}", rows.join(comma)));
            import_as(false, &cluster, text.as_bytes(), &format!("{list} --type=T --skip-invalid {flags}"))
                .await
        };
        let mut rows = Vec::from_iter((0..count).map(|n| format!(r#"{{"m":"${n}"}}"#)));
        rows.push(last.to_owned());
        import(&rows, "--number=m").await.unwrap();
        let stored = cluster.events().len();
        rows.extend((0..50).map(|n| format!(r#"{{"m":"$9{n}"}}"#)));
        let refusal = import(&rows, "").await.expect_err(&format!("{shape} {open:?} {count} {last}"));
        assert!(refusal.contains("with other flags"), "{refusal}");
        import(&rows, "--number=m").await.unwrap();
        assert_eq!(cluster.events().len(), stored + 50);
    }
}

#[tokio::test]
async fn a_correction_after_the_first_lines_does_not_hide_a_list() {
    let shapes = [("[\nROWS\n]", ""), ("{\"items\":[\nROWS\n]}", "--list=items")];
    for ((shape, list), comma, changed) in itertools::iproduct!(shapes, [",\n", ",\r\n  "], [63, 300]) {
        let cluster = FakeCluster::default();
        let import = async |rows: &[String], flags: &str| {
            let text = shape.replace("ROWS", &rows.join(comma));
            import_as(false, &cluster, text.as_bytes(), &format!("{list} --type=T {flags}")).await
        };
        let mut rows = Vec::from_iter((0..400).map(|n| format!(r#"{{"m":"${n}"}}"#)));
        import(&rows, "--number=m").await.unwrap();
        rows[changed] = r#"{"m":"$1"}"#.to_owned();
        for rows in [&rows[..], &rows[..changed]] {
            assert!(import(rows, "").await.unwrap_err().contains("with other flags"));
        }
        assert_eq!(cluster.events().len(), 400);
    }
}

#[tokio::test]
async fn a_character_with_two_codes_does_not_hide_a_list() {
    for encodings in [["windows-1252", "shift_jis"], ["shift_jis", "windows-1252"]] {
        let (cluster, bytes) =
            (FakeCluster::default(), b"{\"items\":[{\"name\":\"\xee\xe0\"},{\"name\":\"B\"}]}");
        let [first, second] = encodings.map(|name| format!("--list=items --type=T --encoding={name}"));
        import_as(false, &cluster, bytes, &first).await.unwrap();
        assert!(import_as(false, &cluster, bytes, &second).await.unwrap_err().contains("with other flags"));
    }
}

#[tokio::test]
async fn another_encoding_does_not_hide_a_list() {
    let file = |rows: usize, padding: &str| {
        let rows = Vec::from_iter((0..rows).map(|n| format!(r#"{{"n":"${n}",{padding}"name":"Zoë"}}"#)));
        format!(r#"{{"items":[{}]}}"#, rows.join(",\n"))
    };
    let utf_16 = |text: String| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    for bytes in [
        file(70, &format!(r#""t":"{}","#, "€".repeat(400))).into_bytes(),
        file(70, &format!("\n{:9000}", "")).into_bytes(),
        format!("\u{feff}{}", file(3, "")).into_bytes(),
        utf_16(format!("\u{feff}{}", file(3, ""))),
        utf_16(file(3, "")),
    ] {
        let cluster = FakeCluster::default();
        let flags = "--list=items --type=T";
        import_as(false, &cluster, &bytes, &format!("{flags} --encoding=windows-1252 --number=n"))
            .await
            .unwrap();
        assert!(import_as(false, &cluster, &bytes, flags).await.unwrap_err().contains("with other flags"));
    }
}

#[tokio::test]
async fn times_that_an_earlier_release_has_skipped_do_not_make_a_new_import() {
    let (text, flags) =
        ("at\n2026-01-15 10:00:00 UTC\n2026-01-15T11:00:00Z\n", "--type=T --utc=at --skip-invalid");
    for (is_earlier_release, events) in [(true, 1), (false, 2)] {
        let cluster = FakeCluster::default();
        import_as(is_earlier_release, &cluster, text.as_bytes(), &format!("--csv {flags}")).await.unwrap();
        import(&cluster, text, flags).await.unwrap();
        assert_eq!(cluster.events().len(), events);
    }
}

#[tokio::test]
async fn flags_name_a_title_with_a_comma() {
    let cluster = FakeCluster::default();
    import(&cluster, "a,b;c,d\n1;1\nx;x\n", "--type=T --separator=; --text=a,b --mixed=c,d").await.unwrap();
    assert_eq!(data(&cluster), [r#"{"a,b":"1","c,d":1}"#, r#"{"a,b":"x","c,d":"x"}"#]);
}

#[tokio::test]
async fn a_file_that_an_earlier_release_has_begun_goes_on() {
    for (begun, more, last) in [
        ("n\n1\nn/a\n2\n", "x\n", Ok(r#"{"n":"x"}"#)),
        ("n\n1\n2\n3\n", "x\n", Err("the lines up to 4 were imported before")),
        ("n\n\"a\" b\n", "c\n", Ok(r#"{"n":"c"}"#)),
        ("n\n\"a\" b\n", "\"c\" d\n", Err("f:3: a quoted cell")),
        ("n,Content-Type\n1,text/html\n", "2,image/png\n", Err("f:3: column \"Content-Type\" would label")),
    ] {
        let cluster = FakeCluster::default();
        import_as(true, &cluster, begun.as_bytes(), "--csv --type=T").await.unwrap();
        let mut expected = data(&cluster);
        import(&cluster, begun, "--type=T").await.unwrap();
        match (import(&cluster, &format!("{begun}{more}"), "--type=T").await, last) {
            (Ok(()), Ok(last)) => expected.push(last.to_owned()),
            (Err(error), Err(part)) if error.contains(part) => {}
            (found, _) => panic!("{begun}{more}: {found:?}"),
        }
        assert_eq!(data(&cluster), expected);
    }
}

#[tokio::test]
async fn a_content_type_labels_only_data_that_is_given_whole() {
    let (late, text) = (FakeCluster::default(), "n,Content-Type\n1,\n2,\n3,text/html\n4,text/css\n");
    for lines in [3, 4, 4, 5] {
        import(&late, &String::from_iter(text.split_inclusive('\n').take(lines)), "--type=T").await.unwrap();
        assert_eq!(late.events().len(), lines - 1);
    }
    let cluster = FakeCluster::default();
    for _ in 0..2 {
        import(&cluster, "n,Content-Type\n1,application/json\n2,text/html\n", "--type=T").await.unwrap();
    }
    import(&cluster, "content_type,data_base64,n\ntext/plain,aGk=,\n,,3\n", "--type=T").await.unwrap();
    let expected = [
        r#"{"n":1,"Content-Type":"application/json"}"#,
        r#"{"n":2,"Content-Type":"text/html"}"#,
        "hi",
        r#"{"n":3}"#,
    ];
    assert_eq!(data(&cluster), expected);
    assert_eq!(
        Vec::from_iter(cluster.events().iter().map(|event| &*event.content_type)),
        ["", "", "text/plain", ""]
    );
}

#[derive(Clone, Debug)]
struct Dialect {
    separator: char,
    /// Nothing: no cell is quoted. Otherwise whether all are.
    quotes_all: Option<bool>,
    line_end: &'static str,
    has_decimal_comma: bool,
    is_day_first: bool,
    /// UTF-8, UTF-8 with a byte order mark, or UTF-16.
    encoding: u8,
}

#[derive(Clone, Debug)]
enum Cell {
    Integer(i32),
    Money(u32),
    Date(u8, u8),
    Boolean(bool),
    Text(String),
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    /// The kind of the value changes.
    Typo,
    OtherConvention,
    OpeningQuote,
    Separator,
}

impl Cell {
    /// The first row has values that fit only one convention.
    fn of_kind(kind: u8, is_first: bool) -> BoxedStrategy<Self> {
        match kind {
            0 => any::<i32>().prop_map(Self::Integer).boxed(),
            1 => (0..500_000_000_u32).prop_map(Self::Money).boxed(),
            2 => (if is_first { 13 } else { 1 }..29_u8, 1..13_u8)
                .prop_map(|(day, month)| Self::Date(day, month))
                .boxed(),
            3 => any::<bool>().prop_map(Self::Boolean).boxed(),
            _ => "[a-eä]([a-c 0-9,;|\t\n\"]{0,8}[z\"])?".prop_map(Self::Text).boxed(),
        }
    }

    /// As the file has it, before quoting, and as JSON.
    fn written(&self, dialect: &Dialect) -> (String, Value) {
        match self {
            Self::Integer(number) => (number.to_string(), json!(number)),
            Self::Money(cents) => {
                let text = format!("{}.{:02}", output::grouped(u64::from(cents / 100)), cents % 100);
                let swapped = text.replace(',', "_").replace('.', ",").replace('_', ".");
                let value = serde_json::from_str(&text.replace(',', "")).unwrap();
                (if dialect.has_decimal_comma { swapped } else { text }, value)
            }
            Self::Date(day, month) => {
                let text = if dialect.is_day_first {
                    format!("{day}/{month}/2026")
                } else {
                    format!("{month}/{day}/2026")
                };
                (text, json!(format!("2026-{month:02}-{day:02}")))
            }
            Self::Boolean(value) => (value.to_string().to_uppercase(), json!(value)),
            Self::Text(text) => {
                let text = if dialect.quotes_all.is_none() {
                    text.replace([dialect.separator, '\n'], "_")
                } else {
                    text.clone()
                };
                (text.clone(), json!(text))
            }
        }
    }

    /// Nothing if such damage would give another valid cell.
    fn damaged(&self, damage: Damage, dialect: &Dialect) -> Option<String> {
        let (text, other) = (
            self.written(dialect).0,
            Dialect {
                has_decimal_comma: !dialect.has_decimal_comma,
                is_day_first: !dialect.is_day_first,
                ..*dialect
            },
        );
        match (damage, self) {
            (Damage::Typo, Self::Text(_)) => Some("42".to_owned()),
            (Damage::Typo, _) => Some(dialect.quoted(&format!("{text}O"))),
            (Damage::OtherConvention, Self::Money(_) | Self::Date(13.., _)) => {
                Some(dialect.quoted(&self.written(&other).0))
            }
            (Damage::OpeningQuote, Self::Integer(_) | Self::Boolean(_)) => Some(format!("\"{text}")),
            (Damage::Separator, _) => Some(format!("{}{}x", dialect.quoted(&text), dialect.separator)),
            _ => None,
        }
    }
}

impl Dialect {
    fn quoted(&self, text: &str) -> String {
        let is_quoted = self.quotes_all.is_some_and(|all| all || text.contains([self.separator, '\n', '"']));
        if is_quoted { format!("\"{}\"", text.replace('"', "\"\"")) } else { text.to_owned() }
    }

    fn flags(&self) -> String {
        let quoting = if self.quotes_all.is_some() { "double" } else { "none" };
        let (decimal, dates) = (
            if self.has_decimal_comma { "comma" } else { "point" },
            if self.is_day_first { "dmy" } else { "mdy" },
        );
        format!("--csv --type=T --quoting={quoting} --decimal={decimal} --dates={dates}")
    }

    fn bytes(&self, lines: &[String]) -> Vec<u8> {
        let text = lines.join("\n").replace('\n', self.line_end);
        match self.encoding {
            0 => text.into_bytes(),
            1 => format!("\u{feff}{text}{}", self.line_end).into_bytes(),
            _ => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        }
    }
}

fn dialects() -> impl Strategy<Value = Dialect> {
    let (separators, ends) =
        (prop::sample::select(vec![',', ';', '\t', '|']), prop::sample::select(vec!["\n", "\r\n"]));
    (separators, any::<(Option<bool>, bool, bool)>(), ends, 0..3_u8).prop_map(
        |(separator, (quotes_all, has_decimal_comma, is_day_first), line_end, encoding)| {
            // Amounts have commas.
            let quotes_all = quotes_all.or((separator == ',').then_some(false));
            Dialect { separator, quotes_all, line_end, has_decimal_comma, is_day_first, encoding }
        },
    )
}

fn tables() -> impl Strategy<Value = Vec<Vec<Cell>>> {
    (prop::collection::vec(0..5_u8, 2..6), 3..12_usize).prop_flat_map(|(kinds, rows)| {
        Vec::from_iter(
            (0..rows).map(|row| Vec::from_iter(kinds.iter().map(|kind| Cell::of_kind(*kind, row == 0)))),
        )
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 400, ..ProptestConfig::default() })]
    #[test]
    fn a_table_is_imported_exactly_or_its_damaged_line_is_named_and_nothing_is_written(
        dialect in dialects(),
        table in tables(),
        (row, column) in any::<(Index, Index)>(),
        damage in prop::option::weighted(0.7, prop::sample::select(vec![Damage::Typo, Damage::OtherConvention, Damage::OpeningQuote, Damage::Separator])),
    ) {
        let (row, column) = (1 + row.index(table.len() - 1), column.index(table[0].len()));
        let mut cells = Vec::from_iter(table.iter().map(|row| Vec::from_iter(row.iter().map(|cell| dialect.quoted(&cell.written(&dialect).0)))));
        let damaged = damage.and_then(|damage| table[row][column].damaged(damage, &dialect));
        if let Some(damaged) = &damaged {
            cells[row][column].clone_from(damaged);
        }
        cells.insert(0, (0..table[0].len()).map(|column| format!("c{column}")).collect());
        let lines = Vec::from_iter(cells.iter().map(|row| row.join(&dialect.separator.to_string())));
        let (cluster, runtime) = (FakeCluster::default(), tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap());
        let result = runtime.block_on(import_as(false, &cluster, &dialect.bytes(&lines), &dialect.flags()));
        let stored = Vec::from_iter(cluster.events().iter().map(|event| serde_json::from_slice::<Value>(&event.data).unwrap()));
        if damaged.is_some() {
            let line = lines[..=row].join("\n").matches('\n').count() + 2;
            prop_assert!(result.as_ref().is_err_and(|error| error.starts_with(&format!("f:{line}: "))), "line {line}: {result:?}");
            prop_assert_eq!(stored, Vec::<Value>::new());
        } else {
            let object = |row: &Vec<Cell>| Value::Object(Map::from_iter(row.iter().enumerate().map(|(column, cell)| (format!("c{column}"), cell.written(&dialect).1))));
            prop_assert_eq!((result, stored), (Ok(()), Vec::from_iter(table.iter().map(object))));
        }
    }
}
