//! A visitor without a browser, and pages as the tokenizer of the HTML standard reads them.

use std::collections::BTreeMap;

use html5gum::{DefaultEmitter, Token, Tokenizer};

use crate::http::{Answer, send};

#[derive(Debug)]
pub struct Element {
    pub name: String,
    pub attributes: BTreeMap<String, String>,
    /// Up to the first end tag after its start.
    pub text: String,
}

impl Element {
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }
}

#[derive(Debug)]
pub struct Page {
    pub answer: Answer,
    pub elements: Vec<Element>,
    pub text: String,
}

impl Page {
    pub fn parse(answer: Answer) -> Self {
        let (mut elements, mut text, mut is_open) = (Vec::<Element>::new(), String::new(), false);
        let string = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut emitter = DefaultEmitter::default();
        emitter.naively_switch_states(true);
        for token in Tokenizer::new_with_emitter(&answer.text, emitter).flatten() {
            match token {
                Token::StartTag(tag) => {
                    let attributes =
                        tag.attributes.iter().map(|(name, value)| (string(name), string(value))).collect();
                    elements.push(Element { name: string(&tag.name), attributes, text: String::new() });
                    is_open = true;
                }
                Token::String(part) => {
                    text += &string(&part);
                    elements
                        .last_mut()
                        .filter(|_| is_open)
                        .into_iter()
                        .for_each(|last| last.text += &string(&part));
                }
                Token::EndTag(_) => is_open = false,
                Token::Error(error) if answer.header("content-type").starts_with("text/html") => {
                    panic!("{error:?} in {answer:?}")
                }
                _ => {}
            }
        }
        Self { answer, elements, text }
    }

    pub fn all<'p>(&'p self, name: &'p str) -> impl Iterator<Item = &'p Element> {
        self.elements.iter().filter(move |element| element.name == name)
    }

    /// Where the first link with this text leads.
    pub fn link(&self, text: &str) -> Option<&str> {
        self.all("a").find(|link| link.text == text)?.attribute("href")
    }

    /// The texts of the links that open rows.
    pub fn rows(&self) -> Vec<&str> {
        self.all("a").filter(|link| link.attribute("data-row").is_some()).map(|link| &*link.text).collect()
    }

    /// The value of the first field of this name.
    #[track_caller]
    pub fn value(&self, name: &str) -> &str {
        let field = self.all("input").find(|input| input.attribute("name") == Some(name));
        field
            .and_then(|field| field.attribute("value"))
            .unwrap_or_else(|| panic!("no field {name} in {}", self.text))
    }

    /// The text after the heading `from`, up to the heading `to`.
    #[track_caller]
    pub fn between(&self, from: &str, to: &str) -> &str {
        let section = self.text.split_once(from).and_then(|(_, rest)| rest.split_once(to));
        section.unwrap_or_else(|| panic!("no {from} and {to} in {}", self.text)).0
    }

    #[track_caller]
    pub fn says(&self, status: u16, text: &str) -> &Self {
        assert!(
            self.answer.status == status && self.text.contains(text),
            "not {status} {text:?}: {} {}",
            self.answer.status,
            self.text
        );
        self
    }
}

/// It follows redirects, and keeps its cookie.
#[derive(Clone)]
pub struct Visitor {
    pub origin: String,
    pub cookie: String,
}

impl Visitor {
    pub fn of(address: &str) -> Self {
        Self { origin: format!("http://{address}"), cookie: String::new() }
    }

    pub async fn get(&self, path: &str) -> Page {
        self.clone().follow("GET", path, String::new()).await
    }

    pub async fn post(&mut self, path: &str, fields: &[(&str, &str)]) -> Page {
        self.follow("POST", path, encoded(fields)).await
    }

    async fn follow(&mut self, mut method: &str, path: &str, mut form: String) -> Page {
        let mut path = path.to_owned();
        for _ in 0..5 {
            let headers = [("origin", &*self.origin), ("cookie", &self.cookie)];
            let answer =
                send(method, &format!("{}{path}", self.origin), &headers, std::mem::take(&mut form)).await;
            if let Some((cookie, _)) = answer.header("set-cookie").split_once(';') {
                self.cookie = cookie.to_owned();
            }
            if answer.status != 303 {
                return Page::parse(answer);
            }
            (method, path) = ("GET", answer.header("location").to_owned());
        }
        panic!("the redirects to {path} do not end")
    }
}

pub fn encoded(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}
