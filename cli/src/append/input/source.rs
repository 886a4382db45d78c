//! Opens a file or standard input: unpacks gzip, and turns other encodings into UTF-8.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Cursor, Read},
    path::{Path, PathBuf},
};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use flate2::bufread::MultiGzDecoder;

use crate::exit::CliError;

const BUFFER_BYTES: usize = 1 << 16;

/// Where the events come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A file, compressed with gzip or not.
    File(PathBuf),
    /// Standard input, likewise.
    Stdin,
}

/// An input that is open.
pub type Reader = Box<dyn BufRead + Send>;

impl Source {
    /// `-` means standard input.
    pub fn new(path: &Path) -> Self {
        if path == Path::new("-") { Self::Stdin } else { Self::File(path.to_owned()) }
    }

    /// The name of the input in messages, before the line number.
    pub fn label(&self) -> String {
        match self {
            Self::File(path) => path.display().to_string(),
            Self::Stdin => "stdin".to_owned(),
        }
    }

    /// Whether it gives its bytes again when it is opened again, which a pipe does not.
    pub fn can_be_read_again(&self) -> bool {
        matches!(self, Self::File(path) if path.is_file())
    }

    /// Opens it; compression is told from the first bytes.
    pub fn open(&self) -> Result<Reader, CliError> {
        let raw: Reader = match self {
            Self::File(path) => {
                let file = File::open(path).map_err(|source| self.unreadable(source))?;
                Box::new(BufReader::with_capacity(BUFFER_BYTES, file))
            }
            Self::Stdin => Box::new(BufReader::with_capacity(BUFFER_BYTES, io::stdin())),
        };
        let (head, raw) = peek(raw).map_err(|source| self.unreadable(source))?;
        Ok(match head[..] {
            [0x1f, 0x8b] => Box::new(BufReader::with_capacity(BUFFER_BYTES, MultiGzDecoder::new(raw))),
            _ => raw,
        })
    }

    /// Opens it as UTF-8. UTF-16 is told from the first bytes; every other text is in `encoding`.
    pub fn open_text(&self, encoding: &'static Encoding) -> Result<Reader, CliError> {
        let (head, bytes) = peek(self.open()?).map_err(|source| self.unreadable(source))?;
        let encoding = utf_16(&head).unwrap_or(encoding);
        if encoding == UTF_8 {
            return Ok(bytes);
        }
        let decoded = Decoded { bytes, decoder: Some(encoding.new_decoder()), malformed: None };
        Ok(Box::new(BufReader::with_capacity(BUFFER_BYTES, decoded)))
    }

    /// Whether its first bytes show UTF-8 or UTF-16, so that `--encoding` has no effect.
    pub(super) fn shows_its_encoding(&self) -> Result<bool, CliError> {
        let mut head = Vec::new();
        self.open()?.take(3).read_to_end(&mut head).map_err(|source| self.unreadable(source))?;
        Ok(Encoding::for_bom(&head).is_some() || utf_16(&head).is_some())
    }

    fn unreadable(&self, source: io::Error) -> CliError {
        CliError::File { what: "read", path: PathBuf::from(self.label()), source }
    }
}

fn utf_16(head: &[u8]) -> Option<&'static Encoding> {
    match head {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => Some(UTF_16LE),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => Some(UTF_16BE),
        _ => None,
    }
}

/// The first two bytes, and a reader that still has them.
fn peek(mut reader: Reader) -> io::Result<(Vec<u8>, Reader)> {
    let mut head = Vec::new();
    reader.by_ref().take(2).read_to_end(&mut head)?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(reader))))
}

/// Decodes without replacement: a character that is put in for damage would be stored for good.
struct Decoded {
    bytes: Reader,
    /// Absent after the end.
    decoder: Option<Decoder>,
    /// Reported after the text before it, so that the message names the right line.
    malformed: Option<&'static Encoding>,
}

impl Read for Decoded {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(encoding) = self.malformed {
                let why = format!("the text is not valid {}", encoding.name());
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            let Some(decoder) = &mut self.decoder else { return Ok(0) };
            let bytes = self.bytes.fill_buf()?;
            let is_last = bytes.is_empty();
            let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, buffer, is_last);
            self.bytes.consume(read);
            match result {
                DecoderResult::Malformed(..) => self.malformed = Some(decoder.encoding()),
                DecoderResult::InputEmpty if is_last => self.decoder = None,
                DecoderResult::InputEmpty | DecoderResult::OutputFull => {}
            }
            if written > 0 {
                return Ok(written);
            }
        }
    }
}
