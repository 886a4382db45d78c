//! The events of `tidemark bench`: JSON objects of 256 bytes, with an account and a filler.

const EVENT_BYTES: usize = 256;

/// One event, of the account with this name.
pub struct Event {
    pub kind: &'static str,
    pub account: String,
    pub data: Vec<u8>,
}

impl Event {
    /// An event of a run.
    pub fn new(account: String) -> Self {
        let data = data(&account, std::iter::repeat(b'x'));
        Self { kind: "BenchEvent", account, data }
    }

    /// An event of a history, which hardly compresses.
    pub fn random(account: String) -> Self {
        let mut random = [0_u8; EVENT_BYTES];
        rand::fill(&mut random);
        let letters = random.into_iter().map(|byte| b'a' + byte % 26);
        let data = data(&account, letters);
        Self { kind: "BenchHistory", account, data }
    }
}

fn data(account: &str, letters: impl Iterator<Item = u8>) -> Vec<u8> {
    const END: &[u8] = b"\"}";
    let mut text = Vec::with_capacity(EVENT_BYTES);
    text.extend_from_slice(b"{\"account\":\"");
    text.extend_from_slice(account.as_bytes());
    text.extend_from_slice(b"\",\"filler\":\"");
    text.extend(letters.take(EVENT_BYTES - END.len() - text.len()));
    text.extend_from_slice(END);
    text
}
