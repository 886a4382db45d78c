//! Reads CSV with a header: each row is an event, and each column one of its fields.

use std::io::{BufRead, Read};

use ::csv::{ByteRecord, ErrorKind, ReaderBuilder};
use clap::Args;
use serde_json::value::RawValue;
use tidemark_proto::v1::EventToSave;

use super::{
    BYTE_ORDER_MARK, LineError, MAX_LINE_BYTES, Record, Take, Unreadable,
    cell::{self, Ambiguity, Conventions, DateOrder, DecimalMark},
    counted::{Counted, Place},
    line::{Draft, Section, string},
    members::Members,
    suspicions::Suspicions,
};

/// The last one wins a tie.
const SEPARATORS: [u8; 4] = [b'|', b'\t', b';', b','];

/// Four times the columns of a spreadsheet. Each cell takes memory, however short it is.
const CELLS_MAX: usize = 1 << 16;

/// Columns that are fields of the event itself.
const TEXT_FIELDS: [&str; 4] = ["event_id", "event_type", "content_type", "data_base64"];
const JSON_FIELDS: [&str; 6] = ["delay_ms", "deliver_at_ms", "ttl_ms", "fire_if", "metadata", "attributes"];

/// How a CSV file is written.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "CSV")]
pub struct CsvArgs {
    /// The input is CSV with a header. Each column is a field of data, except event_type, event_id, delay_ms,
    /// deliver_at_ms, ttl_ms, metadata.NAME and attributes.NAME.
    #[arg(long)]
    pub csv: bool,
    /// The type of the events whose row names none.
    #[arg(long = "type", value_name = "TYPE", requires = "csv")]
    pub event_type: Option<String>,
    /// The column that has the event type.
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    pub type_column: Option<String>,
    /// The column that has the event id.
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    pub id_column: Option<String>,
    /// The column that has all data as a JSON object. The columns that would be data become metadata.
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    pub data_column: Option<String>,
    /// The character between cells, or "tab" [default: the most frequent of , ; tab | in the header].
    #[arg(long, value_name = "CHARACTER", requires = "csv", value_parser = separator)]
    pub separator: Option<u8>,
    /// The character before decimals; needed for cells such as 1,234.
    #[arg(long, value_name = "MARK", requires = "csv")]
    pub decimal: Option<DecimalMark>,
    /// The order of day and month; needed for cells such as 01/02/2026.
    #[arg(long, value_name = "ORDER", requires = "csv")]
    pub dates: Option<DateOrder>,
    /// Takes the cells of these columns as strings, exactly as they are written.
    #[arg(long, value_name = "COLUMN,…", requires = "csv", value_delimiter = ',')]
    pub text: Vec<String>,
}

impl CsvArgs {
    /// Each flag that names a column, the field of the event that it stands for, and the column.
    fn named_columns(&self) -> impl Iterator<Item = (&'static str, &'static str, &String)> {
        [
            ("--type-column", "event_type", &self.type_column),
            ("--id-column", "event_id", &self.id_column),
            ("--data-column", "data", &self.data_column),
        ]
        .into_iter()
        .filter_map(|(flag, field, title)| Some((flag, field, title.as_ref()?)))
    }
}

fn separator(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !matches!(byte, b'"' | b'\r' | b'\n') => Ok(*byte),
        _ => Err("give one ASCII character other than a quote, or tab"),
    }
}

/// What is wrong with the header or a row.
#[derive(Debug, thiserror::Error)]
pub enum CsvError {
    #[error(
        "the header has no column event_type: add one, or give --type TYPE or --type-column COLUMN; no title may stand above the header"
    )]
    NoTypeColumn,
    #[error("event_type is empty: fill it in, or give --type TYPE")]
    NoType,
    #[error("the header has the column {0:?} twice: rename one of them")]
    Twice(String),
    #[error("{0} names {1:?}, but the header has no such column; no title may stand above the header")]
    NoColumn(&'static str, String),
    #[error(
        "cell {0} has no name in the header: name it, or put quotes around a cell that contains the separator; no title may stand above the header"
    )]
    Unnamed(usize),
    #[error("the row has {found} of {expected} cells")]
    Short { found: usize, expected: usize },
    #[error(
        "the header has one column, but this row seems to have more: remove a title above the header, or give --separator"
    )]
    OneColumn,
    #[error("the row has more than {CELLS_MAX} cells: check its line ends and --separator")]
    TooWide,
    #[error("a quote is not closed")]
    OpenQuote,
    #[error("column {column}: {cell:?} {why}; or keep it as it is with --text {column:?}")]
    Ambiguous { column: String, cell: String, why: Ambiguity },
    #[error("column {column}: {cell:?} is not JSON")]
    NotJson { column: String, cell: String },
}

pub(super) fn read(mut text: impl BufRead, options: &CsvArgs, take: Take<'_>) -> Result<(), Unreadable> {
    let (head, separator) = head(&mut text, options.separator)?;
    let place = Place::default();
    // With this line end, only a quote that is not closed lets a row reach the end of the input.
    let text = Counted::new(head.as_slice().chain(text).chain(&b"\n"[..]), &place);
    let mut rows =
        ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(text);
    let (mut row, mut header) = (ByteRecord::new(), None::<Header<'_>>);
    let mut suspicions = Suspicions::default();
    loop {
        match rows.read_byte_record(&mut row).map_err(::csv::Error::into_kind) {
            Ok(true) => {}
            Ok(false) => {
                suspicions.warn();
                return Ok(());
            }
            Err(ErrorKind::Io(error)) => return Err(place.unreadable(error)),
            Err(other) => {
                return Err(Unreadable {
                    line: place.line(),
                    reason: LineError::Broken(format!("{other:?}")),
                });
            }
        }
        let line = place.finish(&row);
        if place.has_ended() {
            return Err(Unreadable { line: line + 1, reason: CsvError::OpenQuote.into() });
        }
        if row.iter().all(|cell| cell.trim_ascii().is_empty()) {
            continue;
        }
        if row.len() > CELLS_MAX {
            return Err(Unreadable { line, reason: CsvError::TooWide.into() });
        }
        let cells = row.iter().map(str::from_utf8).collect::<Result<Vec<_>, _>>();
        let cells = cells.map_err(|_| Unreadable { line, reason: LineError::NotUtf8 })?;
        let event = match &header {
            Some(header) => {
                suspicions.begin_row(line, &cells);
                header.event(&cells, &mut suspicions)
            }
            None => {
                let read = Header::read(&cells, options, separator);
                header = Some(read.map_err(|reason| Unreadable { line, reason: reason.into() })?);
                continue;
            }
        };
        // Such a row is no invalid one that may be left out: the flags do not fit the file.
        if let Err(reason @ LineError::Csv(CsvError::Ambiguous { .. } | CsvError::OneColumn)) = event {
            return Err(Unreadable { line, reason });
        }
        if !take(Record { line, event, prefix: None }) {
            return Ok(());
        }
    }
}

/// The input up to the end of its first line with text, and the separator.
fn head(text: &mut impl BufRead, given: Option<u8>) -> Result<(Vec<u8>, u8), Unreadable> {
    let mut head = Vec::new();
    let mut bounded = text.take(MAX_LINE_BYTES as u64);
    let mut blank_bytes = 0;
    while bounded.read_until(b'\n', &mut head).map_err(|error| Unreadable::io(1, error))? > 0 {
        if blank_bytes == 0 && head.starts_with(BYTE_ORDER_MARK) {
            head.drain(..BYTE_ORDER_MARK.len());
        }
        if !head[blank_bytes..].trim_ascii_end().is_empty() {
            break;
        }
        blank_bytes = head.len();
    }
    if head.starts_with(b"PK\x03\x04") {
        return Err(Unreadable { line: 1, reason: LineError::Workbook });
    }
    // Excel's way to name the separator.
    if let [b's', b'e', b'p', b'=', named, b'\r' | b'\n', ..] = head[..] {
        head.drain(.."sep=;".len());
        return Ok((head, given.unwrap_or(named)));
    }
    let line = head.trim_ascii_start().split(|byte| *byte == b'\r').next().unwrap_or_default();
    let unquoted = || line.split(|byte| *byte == b'"').step_by(2).flatten();
    let found =
        SEPARATORS.into_iter().max_by_key(|separator| unquoted().filter(|byte| *byte == separator).count());
    Ok((head, given.or(found).unwrap_or(b',')))
}

struct Header<'a> {
    /// Absent: the column has no name.
    columns: Vec<Option<Column>>,
    /// Up to the last one with a name.
    required_cells: usize,
    options: &'a CsvArgs,
    conventions: Conventions,
}

struct Column {
    section: Section,
    name: String,
    /// As the header has it.
    title: String,
    is_text: bool,
}

impl Column {
    fn new(title: &str, options: &CsvArgs, is_camel_case: bool) -> Self {
        let plain = title.to_ascii_lowercase().replace([' ', '-'], "_");
        let named = options
            .named_columns()
            .find(|(.., named)| named.eq_ignore_ascii_case(title))
            .map(|(_, field, _)| field);
        let usual = TEXT_FIELDS
            .into_iter()
            .chain(JSON_FIELDS)
            .find(|field| *field == plain || (is_camel_case && field.replace('_', "") == plain))
            .filter(|field| options.named_columns().all(|(_, taken, _)| taken != *field));
        let (section, name) = match (named.or(usual), title.split_once('.')) {
            (Some(field), _) => (Section::Event, field),
            (_, Some(("metadata", name))) => (Section::Metadata, name),
            (_, Some(("attributes", name))) => (Section::Attributes, name),
            _ if options.data_column.is_some() => (Section::Metadata, title),
            (_, Some(("data", name))) => (Section::Data, name),
            _ => (Section::Data, title),
        };
        let is_text = options.text.iter().any(|text| text == title);
        Self { section, name: name.to_owned(), title: title.to_owned(), is_text }
    }

    fn json(&self, cell: &str, conventions: Conventions) -> Result<String, CsvError> {
        let (column, trimmed) = (|| self.title.clone(), cell.trim());
        match self.section {
            _ if self.is_text => Ok(string(cell)),
            Section::Event if TEXT_FIELDS.contains(&self.name.as_str()) => Ok(string(trimmed)),
            Section::Event => match serde_json::from_str::<&RawValue>(trimmed) {
                Ok(_) => Ok(trimmed.to_owned()),
                Err(_) => Err(CsvError::NotJson { column: column(), cell: trimmed.to_owned() }),
            },
            Section::Attributes => Ok(super::line::attribute_value(trimmed)),
            Section::Data | Section::Metadata => cell::json(trimmed, conventions)
                .map_err(|why| CsvError::Ambiguous { column: column(), cell: trimmed.to_owned(), why }),
        }
    }
}

impl<'a> Header<'a> {
    fn read(titles: &[&str], options: &'a CsvArgs, separator: u8) -> Result<Self, CsvError> {
        let named = options.named_columns().map(|(flag, _, named)| (flag, named));
        let named =
            named.filter(|(_, named)| !titles.iter().any(|title| title.trim().eq_ignore_ascii_case(named)));
        let texts = options.text.iter().filter(|text| titles.iter().all(|title| title.trim() != *text));
        if let Some((flag, missing)) = named.chain(texts.map(|text| ("--text", text))).next() {
            return Err(CsvError::NoColumn(flag, missing.clone()));
        }
        // In a file that has a type otherwise, `eventType` and `eventId` are fields of data.
        let is_type = |column: Column| (column.section, &*column.name) == (Section::Event, "event_type");
        let is_camel_case = options.event_type.is_none()
            && !titles.iter().any(|title| is_type(Column::new(title.trim(), options, false)));
        let column = |title: &&str| {
            (!title.trim().is_empty()).then(|| Column::new(title.trim(), options, is_camel_case))
        };
        let mut columns: Vec<Option<Column>> = titles.iter().map(column).collect();
        // A database exports the whole data as one column of JSON.
        let mut of_data = columns.iter_mut().flatten().filter(|column| column.section == Section::Data);
        if let (Some(only), None) = (of_data.next(), of_data.next())
            && only.title == "data"
        {
            only.section = Section::Event;
        }
        let mut names = std::collections::BTreeSet::new();
        if let Some(twice) = columns.iter().flatten().find(|it| !names.insert((it.section, it.name.as_str())))
        {
            return Err(CsvError::Twice(twice.title.clone()));
        }
        if options.event_type.is_none() && !names.contains(&(Section::Event, "event_type")) {
            return Err(CsvError::NoTypeColumn);
        }
        let conventions =
            Conventions { decimal: options.decimal, dates: options.dates, has_semicolons: separator == b';' };
        let required_cells = columns.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        Ok(Self { columns, required_cells, options, conventions })
    }

    fn event(&self, cells: &[&str], suspicions: &mut Suspicions) -> Result<EventToSave, LineError> {
        let expected = self.required_cells;
        if cells.len() < expected {
            return Err(CsvError::Short { found: cells.len(), expected }.into());
        }
        if self.columns.len() == 1 && self.options.separator.is_none() && cells[0].contains([';', '\t']) {
            return Err(CsvError::OneColumn.into());
        }
        let (mut draft, mut has_type) = (Draft::default(), false);
        for (index, cell) in cells.iter().enumerate().filter(|(_, cell)| !cell.trim().is_empty()) {
            let column =
                self.columns.get(index).and_then(Option::as_ref).ok_or(CsvError::Unnamed(index + 1))?;
            has_type |= column.section == Section::Event && column.name == "event_type";
            let json = column.json(&cell.replace("\r\n", "\n"), self.conventions)?;
            if column.section == Section::Data && !column.is_text {
                suspicions.cell(&column.title, cell, &json);
            }
            // Other columns become metadata beside its members.
            let is_merged = self.options.data_column.is_some()
                && (column.section, &*column.name) == (Section::Event, "metadata");
            match is_merged.then(|| Members::parse(json.as_bytes())).flatten() {
                Some(members) => {
                    members.0.iter().for_each(|(name, json)| draft.set(Section::Metadata, name, json))
                }
                None if is_merged && json == "null" => {}
                None => draft.set(column.section, &column.name, &json),
            }
        }
        if !has_type {
            let event_type = self.options.event_type.as_ref().ok_or(CsvError::NoType)?;
            draft.set(Section::Event, "event_type", &string(event_type));
        }
        draft.finish()
    }
}
