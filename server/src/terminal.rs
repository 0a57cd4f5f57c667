//! Escapes user input before it is printed to a terminal.

use std::borrow::Cow;

/// Escapes control characters, except those in `kept`, so that a terminal displays them instead of interpreting them.
pub(crate) fn printable<'a>(text: &'a str, kept: &[char]) -> Cow<'a, str> {
    let is_hidden = |letter: char| letter.is_control() && !kept.contains(&letter);
    if !text.contains(is_hidden) {
        return text.into();
    }
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        if is_hidden(letter) {
            // JSON's escape syntax, so that a JSON line stays valid and keeps its meaning.
            shown.push_str(&format!("\\u{:04x}", u32::from(letter)));
        } else {
            shown.push(letter);
        }
    }
    shown.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_shown() {
        assert_eq!(printable("Größe\x1b[2J\r\n\u{9b}", &[]), r"Größe\u001b[2J\u000d\u000a\u009b");
        assert_eq!(printable("a\n\x07", &['\n']), "a\n\\u0007");
    }
}
