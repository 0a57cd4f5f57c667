//! Encodes inputs as lines of text, so that they are readable and Git can diff them.

/// Encodes an input as a line. Unprintable bytes are escaped as in Rust: `\n`, `\\`, `\x00`.
pub fn escaped(input: &[u8]) -> String {
    let mut line = String::with_capacity(input.len());
    for chunk in input.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' => line.push_str("\\\\"),
                '\n' => line.push_str("\\n"),
                // It would be parsed as a comment.
                '#' if line.is_empty() => line.push_str("\\x23"),
                letter if letter.is_control() || (letter.is_whitespace() && letter != ' ') => {
                    letter.encode_utf8(&mut [0; 4]).bytes().for_each(|byte| line.push_str(&format!("\\x{byte:02x}")));
                }
                letter => line.push(letter),
            }
        }
        chunk.invalid().iter().for_each(|byte| line.push_str(&format!("\\x{byte:02x}")));
    }
    line
}

/// Decodes a line into an input.
///
/// # Panics
///
/// If the line is not valid output of [`escaped`].
pub fn unescaped(line: &str) -> Vec<u8> {
    let mut input = Vec::with_capacity(line.len());
    let mut rest = line;
    while let Some((plain, after)) = rest.split_once('\\') {
        input.extend_from_slice(plain.as_bytes());
        let (byte, length) = match after.as_bytes() {
            [b'\\', ..] => (b'\\', 1),
            [b'n', ..] => (b'\n', 1),
            [b'x', ..] => (after.get(1..3).and_then(|hex| u8::from_str_radix(hex, 16).ok()).unwrap_or_default(), 3),
            _ => panic!("no such escape in a corpus: \\{after}"),
        };
        input.push(byte);
        rest = &after[length..];
    }
    input.extend_from_slice(rest.as_bytes());
    input
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_input_is_a_line() {
        let input = b"a: 'b'\r\n\\x \xc3\xbc\xff\x00\xc2\x85\xe2\x80\xa8".to_vec();
        let line = escaped(&input);
        assert_eq!(line, "a: 'b'\\x0d\\n\\\\x ü\\xff\\x00\\xc2\\x85\\xe2\\x80\\xa8");
        assert_eq!(unescaped(&line), input);
        assert_eq!(escaped(b"# a # b"), "\\x23 a # b");
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(unescaped(&escaped(&all)), all);
    }
}
