//! Writes counts, sizes and durations.

/// A number with what it counts, whose plural has an `s`: `1 event`, `1,234 events`.
pub fn counted(number: u64, what: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{} {what}{plural}", grouped(number))
}

/// `1,234,567`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// `3.4 MiB`.
pub fn bytes(number: u64) -> String {
    bytesize::ByteSize::b(number).display().iec().to_string()
}

/// `1d 2h`, `3h 4m`, `5m 6s`, `7s`: the two largest units.
pub fn duration_ms(milliseconds: u64) -> String {
    let seconds = milliseconds / 1000;
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds}s"),
        (0, 0, _) => format!("{minutes}m {}s", seconds % 60),
        (0, _, _) => format!("{hours}h {minutes}m"),
        _ => format!("{days}d {hours}h"),
    }
}

/// `6 minutes`, `1 day 12 hours`: exact, and in words that cannot be misread.
pub fn duration_in_words(mut milliseconds: u64) -> String {
    let units =
        [(86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute"), (1_000, "second"), (1, "millisecond")];
    let mut parts = Vec::new();
    for (unit_ms, name) in units {
        if milliseconds >= unit_ms || unit_ms == 1 && parts.is_empty() {
            parts.push(counted(milliseconds / unit_ms, name));
            milliseconds %= unit_ms;
        }
    }
    parts.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_bytes_and_durations_read_well() {
        assert_eq!(
            [0, 1, 2_000].map(|count| counted(count, "event")),
            ["0 events", "1 event", "2,000 events"]
        );
        assert_eq!([0, 999, 1000, 1_234_567].map(grouped), ["0", "999", "1,000", "1,234,567"]);
        assert_eq!([0, 1023, 1024, 3 << 20].map(bytes), ["0 B", "1023 B", "1.0 KiB", "3.0 MiB"]);
        let durations = [999, 61_000, 3_661_000, 90_000_000].map(duration_ms);
        assert_eq!(durations, ["0s", "1m 1s", "1h 1m", "1d 1h"]);
        let words = [0, 360_000, 129_600_000, 1_001].map(duration_in_words);
        assert_eq!(words, ["0 milliseconds", "6 minutes", "1 day 12 hours", "1 second 1 millisecond"]);
    }
}
