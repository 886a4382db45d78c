//! Compiles the regular expressions of a boundary, each once, within limits for all of them together.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use regex_automata::{meta::Regex, nfa::thompson::WhichCaptures};
use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Repetition};

use crate::budget::{Budget, OverBudget};

const TEXT_BYTES_MAX: usize = 1 << 10;
const COMPILED_BYTES_MAX: usize = 2 << 20;
const ALL_TEXT_BYTES_MAX: usize = 64 << 10;
const ALL_COMPILED_BYTES_MAX: usize = 16 << 20;
const CACHE_BYTES: usize = 32 << 10;

pub(crate) struct Pattern {
    pub(crate) text: String,
    regex: Regex,
    alphabet: Option<Alphabet>,
    /// The states that a search may visit for each byte.
    width: usize,
}

impl Pattern {
    pub(crate) fn matches(&self, text: &str, budget: &mut Budget) -> Result<bool, OverBudget> {
        budget.spend(1 + (text.len() + 1).saturating_mul(self.width) / 4)?;
        Ok(match self.alphabet.as_ref().filter(|_| !text.is_ascii()) {
            Some(alphabet) => self.regex.is_match(&alphabet.spell(text)),
            None => self.regex.is_match(text),
        })
    }
}

#[derive(Default)]
pub(crate) struct Patterns {
    compiled: BTreeMap<String, Arc<Pattern>>,
    text_bytes: usize,
    pub(crate) bytes: usize,
    is_unchecked: bool,
}

impl Patterns {
    /// For a schema that validates nothing: each pattern counts as the empty one.
    pub(crate) fn unchecked() -> Self {
        Self { is_unchecked: true, ..Self::default() }
    }

    pub(crate) fn compile(&mut self, text: &str, is_legacy: bool) -> Result<Arc<Pattern>, &'static str> {
        const UNSUPPORTED: &str = "must be a regular expression without lookaround, backreferences or flags";
        let text = if self.is_unchecked { "" } else { text };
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
        let alphabet = if is_legacy { None } else { Alphabet::of(&hir) };
        let reduced = alphabet.as_ref().map(|alphabet| alphabet.reduce(&hir));
        let regex = Regex::builder().configure(config).build_from_hir(reduced.as_ref().unwrap_or(&hir));
        let regex =
            regex.map_err(|_| "compiles to more than 2 MiB; use maxLength instead of a long repetition")?;
        self.text_bytes += text.len();
        self.bytes += regex.memory_usage() + CACHE_BYTES;
        self.bytes += alphabet.as_ref().map_or(0, |alphabet| size_of_val(&*alphabet.ranges));
        if self.text_bytes > ALL_TEXT_BYTES_MAX || self.bytes > ALL_COMPILED_BYTES_MAX {
            return Err(
                "exceeds the limits for all patterns of a boundary, 64 KiB as text and 16 MiB compiled; use fewer",
            );
        }
        let pattern = Arc::new(Pattern { text: text.to_owned(), regex, alphabet, width: width(&hir) });
        self.compiled.insert(text.to_owned(), Arc::clone(&pattern));
        Ok(pattern)
    }
}

/// One letter for all characters beyond ASCII that a pattern does not tell apart. The automaton of `\p{L}` takes tens of KiB for each
/// repetition, and over these letters a few bytes.
struct Alphabet {
    /// The first character of each range, ascending, and its letter.
    ranges: Vec<(char, char)>,
    letters: ClassUnicode,
}

impl Alphabet {
    /// Nothing if all classes are small.
    fn of(hir: &Hir) -> Option<Self> {
        let (mut sets, mut open) = (Vec::new(), vec![hir]);
        while let Some(hir) = open.pop() {
            open.extend(hir.kind().subs());
            match hir.kind() {
                HirKind::Class(Class::Unicode(class)) => sets.push(class.ranges().to_vec()),
                HirKind::Literal(literal) => {
                    let wide = str::from_utf8(&literal.0).ok()?.chars().filter(|one| !one.is_ascii());
                    sets.extend(wide.map(|one| vec![ClassUnicodeRange::new(one, one)]));
                }
                _ => {}
            }
        }
        sets.iter().find(|set| set.len() > 32)?;
        sets.sort();
        sets.dedup();
        let edges =
            sets.iter().flatten().flat_map(|range| [Some(range.start()), (range.end()..=char::MAX).nth(1)]);
        let starts = BTreeSet::from_iter(edges.flatten().filter(|start| !start.is_ascii()).chain(['\u{80}']));
        let mut by_sets = BTreeMap::new();
        let ranges = Vec::from_iter(starts.into_iter().map(|start| {
            let has = |set: &Vec<ClassUnicodeRange>| {
                set.get(set.partition_point(|range| range.end() < start))
                    .is_some_and(|range| range.start() <= start)
            };
            (start, *by_sets.entry(Vec::from_iter(sets.iter().map(has))).or_insert(start))
        }));
        let letters = by_sets.into_values().map(|letter| ClassUnicodeRange::new(letter, letter));
        Some(Self {
            ranges,
            letters: ClassUnicode::new(letters.chain([ClassUnicodeRange::new('\0', '\x7f')])),
        })
    }

    fn reduce(&self, hir: &Hir) -> Hir {
        let all = |parts: &[Hir]| parts.iter().map(|part| self.reduce(part)).collect();
        match hir.kind() {
            HirKind::Class(Class::Unicode(class)) => {
                let mut class = class.clone();
                class.intersect(&self.letters);
                Hir::class(Class::Unicode(class))
            }
            HirKind::Repetition(times) => {
                Hir::repetition(Repetition { sub: self.reduce(&times.sub).into(), ..*times })
            }
            HirKind::Capture(group) => self.reduce(&group.sub),
            HirKind::Concat(parts) => Hir::concat(all(parts)),
            HirKind::Alternation(parts) => Hir::alternation(all(parts)),
            _ => hir.clone(),
        }
    }

    fn spell(&self, text: &str) -> String {
        let range_of = |one| self.ranges.partition_point(|(start, _)| *start <= one).checked_sub(1);
        text.chars().map(|one| range_of(one).map_or(one, |at| self.ranges[at].1)).collect()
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
