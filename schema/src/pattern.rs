//! Compiles the regular expressions of a boundary, each once, within limits for all of them together.

use std::{collections::BTreeMap, sync::Arc};

use regex_automata::{meta::Regex, nfa::thompson::WhichCaptures};
use regex_syntax::hir::{Hir, HirKind};

use crate::budget::{Budget, OverBudget};

const TEXT_BYTES_MAX: usize = 1 << 10;
const COMPILED_BYTES_MAX: usize = 2 << 20;
const ALL_TEXT_BYTES_MAX: usize = 64 << 10;
const ALL_COMPILED_BYTES_MAX: usize = 16 << 20;
const CACHE_BYTES: usize = 32 << 10;

pub(crate) struct Pattern {
    pub(crate) text: String,
    regex: Regex,
    /// The states that a search may visit for each byte.
    width: usize,
}

impl Pattern {
    pub(crate) fn matches(&self, text: &str, budget: &mut Budget) -> Result<bool, OverBudget> {
        budget.spend(1 + (text.len() + 1).saturating_mul(self.width) / 4)?;
        Ok(self.regex.is_match(text))
    }
}

#[derive(Default)]
pub(crate) struct Patterns {
    compiled: BTreeMap<String, Arc<Pattern>>,
    text_bytes: usize,
    pub(crate) bytes: usize,
}

impl Patterns {
    pub(crate) fn compile(&mut self, text: &str) -> Result<Arc<Pattern>, &'static str> {
        const UNSUPPORTED: &str = "must be a regular expression without lookaround, backreferences or flags";
        if let Some(known) = self.compiled.get(text) {
            return Ok(Arc::clone(known));
        }
        if text.len() > TEXT_BYTES_MAX {
            return Err("has more than 1 KiB; shorten the pattern");
        }
        if has_flags(text) {
            return Err(UNSUPPORTED);
        }
        let translated = jsonschema_regex::to_standard_regex(text).map_err(|()| UNSUPPORTED)?;
        let hir = regex_syntax::ParserBuilder::new()
            .nest_limit(64)
            .build()
            .parse(&translated)
            .map_err(|_| UNSUPPORTED)?;
        let config = Regex::config()
            .nfa_size_limit(Some(COMPILED_BYTES_MAX))
            .hybrid_cache_capacity(CACHE_BYTES)
            .which_captures(WhichCaptures::Implicit)
            .dfa(false)
            .onepass(false)
            .backtrack(false);
        let regex = Regex::builder().configure(config).build_from_hir(&hir);
        let regex =
            regex.map_err(|_| "compiles to more than 2 MiB; use maxLength instead of a long repetition")?;
        self.text_bytes += text.len();
        self.bytes += regex.memory_usage() + CACHE_BYTES;
        if self.text_bytes > ALL_TEXT_BYTES_MAX || self.bytes > ALL_COMPILED_BYTES_MAX {
            return Err(
                "exceeds the limits for all patterns of a boundary, 64 KiB as text and 16 MiB compiled; use fewer",
            );
        }
        let pattern = Arc::new(Pattern { text: text.to_owned(), regex, width: width(&hir) });
        self.compiled.insert(text.to_owned(), Arc::clone(&pattern));
        Ok(pattern)
    }
}

/// Folding the case of wide classes takes seconds, before any size limit applies.
fn has_flags(text: &str) -> bool {
    text.match_indices("(?").any(|(at, _)| {
        let backslashes = text[..at].bytes().rev().take_while(|byte| *byte == b'\\').count();
        backslashes % 2 == 0 && text[at + 2..].starts_with(['i', 'm', 's', 'u', 'x', 'R', 'U', '-'])
    })
}

fn width(hir: &Hir) -> usize {
    let inner = hir.kind().subs().iter().map(width).fold(0, usize::saturating_add);
    match hir.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Repetition(times) => inner.saturating_mul(times.max.unwrap_or(times.min).max(1) as usize),
        _ => inner.saturating_add(1),
    }
}
