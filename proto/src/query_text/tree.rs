//! Parses a text into a tree of comparisons.

use std::rc::Rc;

use super::{
    STORE_FIELDS, STORE_POSITIONS, criteria,
    error::{QueryTextError, QueryTextErrorKind as Kind},
    mistakes::{self, Mistake},
    moment,
    reader::{Reader, Stands, Token},
};

/// Maximum nesting depth of `(` and `not`.
const DEPTH_MAX: usize = 64;

/// A condition on an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Tree {
    Comparison(Comparison),
    Not(Box<Tree>),
    All(Vec<Tree>),
    Any(Vec<Tree>),
}

/// A condition on one field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Comparison {
    /// Shared by the values of a list.
    pub(super) name: Rc<str>,
    /// The operator's name on the wire, or `exists`.
    pub(super) operator: &'static str,
    pub(super) value: String,
}

/// A text that has no mistake.
pub(super) struct Parsed {
    pub(super) tree: Tree,
    /// It has no `(`, `in` or `not`, so its criteria are no larger than the text.
    pub(super) is_flat: bool,
}

/// Reads a text. Errors say what may have been meant if `suggests`.
pub(super) fn parse(text: &str, suggests: bool) -> Result<Parsed, QueryTextError> {
    if text.trim() == "*" {
        let everything =
            Comparison { name: STORE_POSITIONS[0].into(), operator: "gte", value: "0".to_owned() };
        return Ok(Parsed { tree: Tree::Comparison(everything), is_flat: true });
    }
    let mut parser = Parser::new(text, suggests);
    let tree = parser.query(0)?;
    match parser.reader.next() {
        None => Ok(Parsed { tree, is_flat: parser.is_flat }),
        Some(')') => {
            let at = parser.reader.at;
            let without = parser.reader.with((at, at + 1), "");
            Err(parser.wrong(Kind::Paren, at, "this ) closes nothing", Some(without)))
        }
        Some(_) => Err(parser.no_join()),
    }
}

/// Reads a field name and the suffix after its last colon. For a quoted name, the colon follows the closing quote.
pub(super) fn parse_field(text: &str) -> Result<(String, Option<&str>), QueryTextError> {
    let is_quoted = text.trim_start().starts_with(['"', '\'']);
    let (name, suffix) = match text.rsplit_once(':') {
        Some((name, suffix)) if !is_quoted || !suffix.contains(['"', '\'']) => (name, Some(suffix)),
        _ => (text, None),
    };
    let mut parser = Parser::new(name, false);
    let Name { name, .. } = parser.name()?;
    if parser.reader.next().is_some() {
        let at = parser.reader.at;
        return Err(parser.reader.error(Kind::Name, at, "a name with such characters needs quotes"));
    }
    Ok((name, suffix))
}

/// Whether `text` is a valid query.
pub(super) fn is_query(text: &str) -> bool {
    parse(text, false).is_ok_and(|parsed| criteria::of(&parsed).is_ok())
}

struct Name {
    /// The name on the wire.
    name: String,
    /// It is `@time`, whose values are written in more than one way.
    is_time: bool,
}

struct Parser<'a> {
    reader: Reader<'a>,
    suggests: bool,
    /// How many `(` have no `)` yet.
    open: usize,
    is_flat: bool,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, suggests: bool) -> Self {
        Self { reader: Reader::new(text), suggests, open: 0, is_flat: true }
    }

    fn query(&mut self, depth: usize) -> Result<Tree, QueryTextError> {
        let mut parts = vec![self.both(depth)?];
        while self.reader.keyword(&["or"]).is_some() {
            parts.push(self.both(depth)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Tree::Any(parts) })
    }

    fn both(&mut self, depth: usize) -> Result<Tree, QueryTextError> {
        let mut parts = vec![self.term(depth)?];
        while self.reader.keyword(&["and"]).is_some() {
            parts.push(self.term(depth)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Tree::All(parts) })
    }

    fn term(&mut self, depth: usize) -> Result<Tree, QueryTextError> {
        let opens = self.reader.next() == Some('(');
        let begin = self.reader.at;
        if !opens {
            if self.reader.keyword(&["not"]).is_none() {
                return self.comparison();
            }
            let after_keyword = self.reader.at;
            if self.reader.operator().is_some() {
                // A field of this name.
                self.reader.at = begin;
                return self.comparison();
            }
            self.reader.at = after_keyword;
        }
        if depth == DEPTH_MAX {
            let why = format!("more than {DEPTH_MAX} ( and not stand in each other");
            return Err(self.reader.error(Kind::TooLarge, begin, why));
        }
        self.is_flat = false;
        if !opens {
            return Ok(Tree::Not(Box::new(self.term(depth + 1)?)));
        }
        self.reader.take('(');
        self.open += 1;
        let tree = self.query(depth + 1)?;
        if self.reader.take(')') {
            self.open -= 1;
            return Ok(tree);
        }
        Err(match self.reader.next() {
            Some(_) => self.no_join(),
            None => self.not_closed(begin),
        })
    }

    fn comparison(&mut self) -> Result<Tree, QueryTextError> {
        let Name { name, is_time } = self.name()?;
        self.reader.next();
        let begin = self.reader.at;
        let operator = self.reader.operator().or_else(|| self.reader.keyword(&["in", "exists"]));
        let compares_order = operator.is_some_and(mistakes::compares_order);
        let fits = !(is_time && !compares_order || operator == Some("exists") && name.starts_with("__"));
        let Some(operator) = operator.filter(|_| fits) else {
            let why = match operator {
                _ if is_time => "@time has > >= < and <= only",
                Some(_) => "every event has this field",
                None => mistakes::no_operator(self.reader.rest()),
            };
            return Err(self.reader.error(Kind::Operator, begin, why));
        };
        let name = Rc::<str>::from(name);
        let comparison =
            |operator, value| Tree::Comparison(Comparison { name: Rc::clone(&name), operator, value });
        match operator {
            "exists" => Ok(comparison(operator, String::new())),
            "in" => {
                let mut values: Vec<_> =
                    self.list(&name)?.into_iter().map(|value| comparison("eq", value)).collect();
                Ok(if values.len() == 1 { values.remove(0) } else { Tree::Any(values) })
            }
            _ => {
                let Token { text, span, .. } = self.value(&name, operator, Stands::Alone)?;
                let value = if is_time {
                    let why = "a time is a date, like 2026-01-31, or has a zone, like 2026-01-31T10:15:00Z";
                    moment::as_stored(&text).ok_or_else(|| self.reader.error(Kind::Time, span.0, why))?
                } else {
                    text
                };
                Ok(comparison(operator, value))
            }
        }
    }

    fn name(&mut self) -> Result<Name, QueryTextError> {
        let token = self.reader.string_or_word(Stands::BeforeOperator)?;
        let begin = token.span.0;
        if token.text.is_empty() {
            return Err(self.reader.error(Kind::Name, begin, mistakes::no_name(self.reader.rest())));
        }
        if !token.is_quoted {
            if token.text.starts_with('@') {
                let known = STORE_FIELDS.iter().find(|(written, _)| *written == token.text);
                let why =
                    "only @type, @id, @write_id and @time begin with @; in quotes it is a field of the event";
                let (written, sent) = known.ok_or_else(|| self.reader.error(Kind::Unknown, begin, why))?;
                let is_time = *written == "@time";
                return Ok(Name { name: (*sent).to_owned(), is_time });
            }
            if let Some(mistake) = mistakes::in_name(&token.text) {
                return Err(self.mistake(&token, mistake));
            }
        }
        let is_known = STORE_FIELDS.iter().any(|(_, sent)| *sent == token.text)
            || STORE_POSITIONS.contains(&token.text.as_str());
        if token.text.starts_with("__") && !is_known {
            let why = "names that begin with __ are the store's, and it has no such field";
            return Err(self.reader.error(Kind::Unknown, begin, why));
        }
        Ok(Name { name: token.text, is_time: false })
    }

    fn value(&mut self, name: &str, operator: &str, stands: Stands) -> Result<Token, QueryTextError> {
        let token = self.reader.string_or_word(stands)?;
        if token.text.is_empty() && !token.is_quoted {
            let why = mistakes::no_value(self.reader.rest());
            return Err(self.reader.error(Kind::Value, token.span.0, why));
        }
        let mistake = if token.is_quoted {
            (operator == "prefix" && token.text.is_empty()).then(mistakes::begins_with_nothing)
        } else {
            mistakes::in_value(&token.text, name, operator)
        };
        match mistake {
            Some(mistake) => Err(self.mistake(&token, mistake)),
            None => Ok(token),
        }
    }

    fn list(&mut self, name: &str) -> Result<Vec<String>, QueryTextError> {
        self.reader.next();
        let begin = self.reader.at;
        if !self.reader.take('(') {
            return Err(self.reader.error(Kind::Value, begin, "the values stand in parentheses: in (A, B)"));
        }
        self.open += 1;
        self.is_flat = false;
        let mut values = Vec::new();
        loop {
            values.push(self.value(name, "eq", Stands::InList)?.text);
            if self.reader.take(')') {
                self.open -= 1;
                return Ok(values);
            }
            if !self.reader.take(',') {
                let at = self.reader.at;
                return Err(match self.reader.next() {
                    Some(_) => self.reader.error(Kind::Join, at, "a comma or ) is missing here"),
                    None => self.not_closed(begin),
                });
            }
        }
    }

    fn no_join(&self) -> QueryTextError {
        let at = self.reader.at;
        self.reader.error(Kind::Join, at, mistakes::no_join(self.reader.rest()))
    }

    /// The `(` at `begin` has no end.
    fn not_closed(&self, begin: usize) -> QueryTextError {
        let closed = format!("{}{}", self.reader.text.trim_end(), ")".repeat(self.open));
        self.wrong(Kind::Paren, begin, "this ( is not closed", Some(closed))
    }

    fn mistake(&self, token: &Token, Mistake { why, instead }: Mistake) -> QueryTextError {
        let text = instead.map(|instead| self.reader.with(token.span, &instead));
        self.wrong(Kind::Mistake, token.span.0, &why, text)
    }

    /// An error at the byte `at`. It suggests `instead` if that is a valid query.
    fn wrong(&self, kind: Kind, at: usize, why: &str, instead: Option<String>) -> QueryTextError {
        let error = self.reader.error(kind, at, why);
        match instead.filter(|text| self.suggests && is_query(text)) {
            Some(text) => error.instead(text),
            None => error,
        }
    }
}
