//! The template lexer: splits a template into literal text and actions between `{{` and `}}`.

use super::TemplateError;

/// Literal text or an action.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Piece<'a> {
    /// Literal text.
    Text { line: u64, text: &'a str },
    /// An action.
    Action { line: u64, tokens: Vec<TemplateToken> },
}

/// A token of an action.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum TemplateToken {
    /// A function or a keyword.
    Name(String),
    /// `$name`, without the `$`.
    Variable(String),
    /// `.`, or a path of fields such as `.Env.HOME`.
    Dot(String),
    Text(String),
    Int(i64),
    Open,
    Close,
    Pipe,
    Comma,
    /// `:=`
    Declare,
    /// `=`
    Assign,
}

const OPEN: &str = "{{";
const CLOSE: &str = "}}";

/// Splits a template into pieces. A `-` next to a delimiter trims the whitespace on that side.
pub(super) fn pieces(source: &str) -> Result<Vec<Piece<'_>>, TemplateError> {
    let (mut pieces, mut rest, mut line, mut trim) = (Vec::new(), source, 1, false);
    while let Some(start) = rest.find(OPEN) {
        let (text, action) = (&rest[..start], &rest[start + OPEN.len()..]);
        let trims_before = action.strip_prefix('-').is_some_and(|rest| rest.starts_with(char::is_whitespace));
        add_text(&mut pieces, text, line, trim, trims_before);
        line += lines(text);
        let action = if trims_before { &action[1..] } else { action };
        let end = end_of(action).ok_or_else(|| TemplateError::new(line, "an action is not closed; write }}"))?;
        let inner = &action[..end];
        let trimmed = inner.strip_suffix('-').filter(|rest| rest.ends_with(char::is_whitespace));
        trim = trimmed.is_some();
        let inner = trimmed.unwrap_or(inner);
        if !inner.trim_start().starts_with("/*") {
            pieces.push(Piece::Action { line, tokens: tokens(inner, line)? });
        }
        line += lines(inner);
        rest = &action[end + CLOSE.len()..];
    }
    add_text(&mut pieces, rest, line, trim, false);
    Ok(pieces)
}

fn add_text<'a>(pieces: &mut Vec<Piece<'a>>, text: &'a str, line: u64, trim_start: bool, trim_end: bool) {
    let from = if trim_start { text.trim_start() } else { text };
    let line = line + lines(&text[..text.len() - from.len()]);
    let text = if trim_end { from.trim_end() } else { from };
    if !text.is_empty() {
        pieces.push(Piece::Text { line, text });
    }
}

fn lines(text: &str) -> u64 {
    text.bytes().filter(|byte| *byte == b'\n').count() as u64
}

/// Finds the end of an action: the first `}}` outside strings and comments.
fn end_of(action: &str) -> Option<usize> {
    if let Some(comment) = action.trim_start().strip_prefix("/*") {
        let before = action.len() - comment.len();
        let end = before + comment.find("*/")?;
        return action[end..].find(CLOSE).map(|at| end + at);
    }
    let mut quote = None;
    let mut escaped = false;
    for (at, character) in action.char_indices() {
        match quote {
            Some(_) if escaped => escaped = false,
            Some('"') if character == '\\' => escaped = true,
            Some(open) if character == open => quote = None,
            Some(_) => {}
            None if action[at..].starts_with(CLOSE) => return Some(at),
            None if matches!(character, '"' | '`') => quote = Some(character),
            None => {}
        }
    }
    None
}

fn tokens(action: &str, line: u64) -> Result<Vec<TemplateToken>, TemplateError> {
    let (mut tokens, mut rest) = (Vec::new(), action.trim_start());
    while let Some(first) = rest.chars().next() {
        let (token, length) = match first {
            '(' => (TemplateToken::Open, 1),
            ')' => (TemplateToken::Close, 1),
            '|' => (TemplateToken::Pipe, 1),
            ',' => (TemplateToken::Comma, 1),
            '=' => (TemplateToken::Assign, 1),
            ':' if rest.starts_with(":=") => (TemplateToken::Declare, 2),
            '$' => {
                let name = word(&rest[1..]);
                (TemplateToken::Variable(name.to_owned()), 1 + name.len())
            }
            '.' => {
                let length = rest.find(|c: char| !is_word(c) && c != '.').unwrap_or(rest.len());
                (TemplateToken::Dot(rest[..length].to_owned()), length)
            }
            '`' => {
                let end =
                    rest[1..].find('`').ok_or_else(|| TemplateError::new(line, "a string is not closed; write `"))?;
                (TemplateToken::Text(rest[1..=end].to_owned()), end + 2)
            }
            '"' => quoted(rest, line)?,
            '0'..='9' | '-' | '+' => {
                let length = rest[1..].find(|c: char| !is_word(c) && c != '.').map_or(rest.len(), |end| end + 1);
                let number = &rest[..length];
                let value = number.parse().map_err(|_| {
                    TemplateError::new(line, format!("{number} is not a whole number; write it as a quoted string"))
                })?;
                (TemplateToken::Int(value), length)
            }
            _ if is_word(first) => {
                let name = word(rest);
                (TemplateToken::Name(name.to_owned()), name.len())
            }
            _ => return Err(TemplateError::new(line, format!("{first:?} is not valid in an action"))),
        };
        tokens.push(token);
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn word(text: &str) -> &str {
    &text[..text.find(|c: char| !is_word(c)).unwrap_or(text.len())]
}

/// Scans a double-quoted string. Returns it and its length, including the quotes.
fn quoted(text: &str, line: u64) -> Result<(TemplateToken, usize), TemplateError> {
    let mut value = String::new();
    let mut characters = text.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        match character {
            '"' => return Ok((TemplateToken::Text(value), at + 1)),
            '\\' => match characters.next().map(|(_, escape)| escape) {
                Some('n') => value.push('\n'),
                Some('t') => value.push('\t'),
                Some('r') => value.push('\r'),
                Some(plain @ ('"' | '\\' | '\'')) => value.push(plain),
                other => {
                    let escape = other.map(String::from).unwrap_or_default();
                    return Err(TemplateError::new(line, format!("\\{escape} is not a supported escape; write `...`")));
                }
            },
            _ => value.push(character),
        }
    }
    Err(TemplateError::new(line, "a string is not closed; write \""))
}
