//! Copies the start of the list that `--list` names, for the text mark of an import.

use std::{
    cell::RefCell,
    fmt,
    io::{self, BufReader, Read},
};

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use serde::de::{DeserializeSeed, Error, IgnoredAny, SeqAccess, Visitor};

use super::{
    BYTE_ORDER_MARK, Input,
    counted::{Counted, Place},
    json::Wrapper,
};
use crate::exit::CliError;

/// At most `bytes_max` of the first list that is not empty; nothing without such a list. The copy is cut in the encoding of
/// the file, so that another `--encoding` finds the same bytes.
///
/// # Errors
/// The input cannot be opened. The check of the file reports what is wrong with its content.
pub fn list_start(input: &Input, bytes_max: usize) -> Result<Option<Vec<u8>>, CliError> {
    let Some(list) = read_as(input, input.encoding, bytes_max)? else { return Ok(None) };
    if input.encoding == UTF_8 || input.encoding.is_single_byte() {
        return Ok(Some(list));
    }
    // Shift_JIS and its like have two codes for some characters. Windows-1252 gives every byte back, but may misread the JSON.
    let text = input.encoding.decode_without_bom_handling(&list).0;
    let bytes = read_as(input, WINDOWS_1252, bytes_max)?;
    Ok(bytes.filter(|bytes| input.encoding.decode_without_bom_handling(bytes).0 == text).or(Some(list)))
}

fn read_as(
    input: &Input,
    encoding: &'static Encoding,
    bytes_max: usize,
) -> Result<Option<Vec<u8>>, CliError> {
    let Some(path) = input.mapping.list.as_deref() else { return Ok(None) };
    let mut text = input.source.open_text(encoding)?;
    let mut head = Vec::new();
    let _ = text.by_ref().take(BYTE_ORDER_MARK.len() as u64).read_to_end(&mut head);
    let text = head.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&head).chain(text);
    let (place, copy) = (Place::default(), RefCell::new(None));
    let text = BufReader::new(Counted::new(text, &place));
    let text = Copying { text, copy: &copy, bytes_max: char::MAX_LEN_UTF8 * bytes_max };
    let mut parser = serde_json::Deserializer::from_reader(text);
    let mut first = FirstList { copy: &copy, found: None };
    while (Wrapper::<FirstList<'_>> { values: &mut first, path: Some(path) }).deserialize(&mut parser).is_ok()
    {
    }
    let Some(list) = first.found else { return Ok(None) };
    let encoding = if input.source.shows_its_encoding()? { UTF_8 } else { encoding };
    let mut list = encoding.encode(&String::from_utf8_lossy(&list)).0.into_owned();
    list.truncate(bytes_max);
    Ok(Some(list))
}

/// Adds what the parser reads to `copy` once that has begun, and ends when it is full.
struct Copying<'c, R> {
    text: R,
    copy: &'c RefCell<Option<Vec<u8>>>,
    bytes_max: usize,
}

impl<R: Read> Read for Copying<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(copy) = &mut *self.copy.borrow_mut() else { return self.text.read(buffer) };
        let room = buffer.len().min(self.bytes_max.saturating_sub(copy.len()));
        self.text.read(&mut buffer[..room]).inspect(|read| copy.extend(&buffer[..*read]))
    }
}

/// Ends the parser with an error at the first list that has an element.
struct FirstList<'c> {
    copy: &'c RefCell<Option<Vec<u8>>>,
    found: Option<Vec<u8>>,
}

impl<'de> Visitor<'de> for &mut FirstList<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of events")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.copy.replace(Some(b"[".to_vec()));
        let mut next = list.next_element::<IgnoredAny>();
        let is_empty = matches!(next, Ok(None));
        while let Ok(Some(_)) = next {
            next = list.next_element();
        }
        self.found = self.copy.take().filter(|_| !is_empty);
        if is_empty { Ok(()) } else { Err(A::Error::custom("the list is found")) }
    }
}
