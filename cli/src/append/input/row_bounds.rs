//! Refuses a row of CSV while it is read, before the parser has taken memory for all of its cells. It also notices misplaced
//! quotes, which the parser accepts.

use std::io::{self, Read};

use super::{CsvError, MAX_LINE_BYTES};

/// Four times the columns of a spreadsheet. Each cell takes memory, however short it is.
pub const CELLS_MAX: usize = 1 << 16;

/// JSON writes each of them with six bytes.
const CONTROL_CHARACTERS_MAX: usize = MAX_LINE_BYTES / 6;

/// Passes text on, or fails with a [`CsvError`].
pub struct RowBounds<R> {
    text: R,
    separator: u8,
    has_quotes: bool,
    /// A cell had text after its closing quote, since the reader of rows last cleared this.
    pub has_stray_quote: bool,
    state: State,
    separators: usize,
    control_characters: usize,
}

/// Follows the parser, which does not tell how far it is within a row.
#[derive(Clone, Copy)]
enum State {
    /// At the start of a cell.
    MayQuote,
    Quoted,
    /// After a quote that ends the cell, unless it is doubled.
    Closed,
    /// In the spaces after that.
    Padded,
    Bare,
}

impl<R> RowBounds<R> {
    pub fn new(text: R, separator: u8, has_quotes: bool) -> Self {
        Self {
            text,
            separator,
            has_quotes,
            has_stray_quote: false,
            state: State::MayQuote,
            separators: 0,
            control_characters: 0,
        }
    }
}

impl<R: Read> Read for RowBounds<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.text.read(buffer)?;
        for &byte in &buffer[..length] {
            self.control_characters += usize::from(byte < b' ' && !byte.is_ascii_whitespace());
            self.state = match (self.state, byte) {
                (State::Quoted, b'"') => State::Closed,
                (State::Quoted, _) => State::Quoted,
                (State::MayQuote | State::Closed, b'"') if self.has_quotes => State::Quoted,
                (_, b'\r' | b'\n') => {
                    (self.separators, self.control_characters) = (0, 0);
                    State::MayQuote
                }
                _ if byte == self.separator => {
                    self.separators += 1;
                    State::MayQuote
                }
                (State::Closed | State::Padded, b' ' | b'\t') => State::Padded,
                (state, _) => {
                    self.has_stray_quote |= matches!(state, State::Closed | State::Padded);
                    State::Bare
                }
            };
            if self.separators >= CELLS_MAX {
                return Err(io::Error::other(CsvError::TooWide));
            }
            if self.control_characters > CONTROL_CHARACTERS_MAX {
                return Err(io::Error::other(CsvError::Binary));
            }
        }
        Ok(length)
    }
}
