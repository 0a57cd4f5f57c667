//! Builds multi-statement SQL text.
//!
//! The server receives several statements at once and stops at the first failure. Values are inlined as numbers and
//! hexadecimal literals. That needs no escaping, no character set conversion, and no prepared statements on a server or
//! proxy.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;

use crate::hex;

/// Maximum bytes per packet. Servers reject packets above `max_allowed_packet`, which [`super::connect`] requires to be
/// larger than this.
const PACKET_MAX: usize = 640 << 10;

/// Bytes of text after which a repeated statement takes no further row.
const STATEMENT_MAX: usize = 128 << 10;

/// Maximum rows per statement.
const ROWS_MAX: usize = 64;

/// Longer values are sent in pieces, before the statement that they belong to.
const PIECE_MAX: usize = 128 << 10;

/// How long the server keeps an idle client's transaction open, in seconds. A rejected commit holds its locks until the
/// client rolls back.
const SILENCE_MAX: u32 = 20;

/// A value in a statement.
#[derive(Clone, Debug)]
pub(super) enum SqlValue<'a> {
    Null,
    Int(i64),
    Bytes(Cow<'a, [u8]>),
}

impl From<i64> for SqlValue<'_> {
    fn from(int: i64) -> Self {
        Self::Int(int)
    }
}

impl<'a> From<&'a [u8]> for SqlValue<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        Self::Bytes(bytes.into())
    }
}

impl<'a> From<&'a Vec<u8>> for SqlValue<'a> {
    fn from(bytes: &'a Vec<u8>) -> Self {
        Self::Bytes(bytes.into())
    }
}

impl<'a> From<&'a Bytes> for SqlValue<'a> {
    fn from(bytes: &'a Bytes) -> Self {
        Self::Bytes(bytes.as_ref().into())
    }
}

impl<'a> From<&'a str> for SqlValue<'a> {
    fn from(text: &'a str) -> Self {
        Self::Bytes(text.as_bytes().into())
    }
}

impl From<Vec<u8>> for SqlValue<'_> {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Bytes(bytes.into())
    }
}

impl<'a, T: Into<SqlValue<'a>>> From<Option<T>> for SqlValue<'a> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// A multi-row statement. `group` is repeated per row, separated by `between`. A placeholder in `tail` receives the row
/// count.
#[derive(Debug)]
pub(super) struct MultiRowStatement {
    pub(super) head: &'static str,
    pub(super) group: &'static str,
    pub(super) between: &'static str,
    pub(super) tail: &'static str,
}

/// Builds a statement over the rows `t` of a table that have the given primary keys or key prefixes.
///
/// A join looks up each key. With a key list in a condition, the server scans a table that it thinks is small, despite
/// index hints, and blocks on the locked rows of other shards.
macro_rules! by_keys {
    ($verb:literal, $table:literal, $first:literal $(, $column:literal)*) => {
        MultiRowStatement {
            head: concat!($verb, " FROM ("),
            group: concat!("SELECT ? AS ", $first $(, ", ? AS ", $column)*),
            between: " UNION ALL ",
            tail: concat!(
                ") AS k STRAIGHT_JOIN ", $table, " AS t FORCE INDEX (PRIMARY) ON t.", $first, " = k.", $first
                $(, " AND t.", $column, " = k.", $column)*
            ),
        }
    };
}
pub(super) use by_keys;

/// Statements that run in sequence.
#[derive(Debug, Default)]
pub(super) struct SqlScript {
    packets: Vec<String>,
    /// Number of session variables that hold long values.
    variables: usize,
    pub(super) is_transaction: bool,
}

impl SqlScript {
    /// Creates a script of one statement. Every `?` in `text` is a placeholder.
    pub(super) fn of(text: &str, values: &[SqlValue<'_>]) -> Self {
        let mut script = Self::default();
        script.add(text, values);
        script
    }

    /// Starts a transaction, which [`SqlScript::commit`] completes.
    pub(super) fn transaction() -> Self {
        let mut script = Self { is_transaction: true, ..Self::default() };
        script.push(&format!("SET wait_timeout = {SILENCE_MAX}"));
        script.push("START TRANSACTION");
        script
    }

    pub(super) fn commit(&mut self) {
        self.push("COMMIT");
        self.push("SET wait_timeout = DEFAULT");
    }

    pub(super) fn add(&mut self, text: &str, values: &[SqlValue<'_>]) {
        let mut statement = String::with_capacity(text.len() + 64);
        self.fill(text, values, &mut statement);
        self.push(&statement);
    }

    /// Adds the rows in chunks, one statement each, and returns the number of statements.
    pub(super) fn repeat<'v, const N: usize>(
        &mut self,
        each: &MultiRowStatement,
        rows: impl IntoIterator<Item = [SqlValue<'v>; N]>,
    ) -> usize {
        let (mut text, mut in_text, mut statements) = (String::new(), 0, 0);
        for row in rows {
            if in_text == ROWS_MAX || text.len() > STATEMENT_MAX {
                self.end(text, each, in_text);
                (text, in_text) = (String::new(), 0);
            }
            if in_text == 0 {
                statements += 1;
            }
            text.push_str(if in_text == 0 { each.head } else { each.between });
            self.fill(each.group, &row, &mut text);
            in_text += 1;
        }
        if in_text > 0 {
            self.end(text, each, in_text);
        }
        statements
    }

    fn end(&mut self, mut text: String, each: &MultiRowStatement, rows: usize) {
        self.fill(each.tail, &[i64::try_from(rows).ok().into()], &mut text);
        self.push(&text);
    }

    /// The packets to send, in order.
    pub(super) fn into_packets(self) -> Vec<Arc<String>> {
        self.packets.into_iter().map(Arc::new).collect()
    }

    fn push(&mut self, statement: &str) {
        match self.packets.last_mut() {
            Some(packet) if packet.len() + statement.len() < PACKET_MAX => {
                packet.push(';');
                packet.push_str(statement);
            }
            Some(_) | None => self.packets.push(statement.to_owned()),
        }
    }

    /// Appends `text` with its placeholders replaced by `values`.
    fn fill(&mut self, text: &str, values: &[SqlValue<'_>], statement: &mut String) {
        let mut values = values.iter();
        let mut parts = text.split('?');
        statement.push_str(parts.next().unwrap_or_default());
        for part in parts {
            match values.next() {
                None | Some(SqlValue::Null) => statement.push_str("NULL"),
                Some(SqlValue::Int(int)) => statement.push_str(&int.to_string()),
                Some(SqlValue::Bytes(bytes)) if bytes.len() <= PIECE_MAX => literal(bytes, statement),
                Some(SqlValue::Bytes(bytes)) => statement.push_str(&self.in_pieces(bytes)),
            }
            statement.push_str(part);
        }
    }

    /// Sends a long value in pieces, and returns the name of the variable that holds it.
    fn in_pieces(&mut self, value: &[u8]) -> String {
        let name = format!("@long{}", self.variables);
        self.variables += 1;
        for (number, piece) in value.chunks(PIECE_MAX).enumerate() {
            let mut text = format!("SET {name} = ");
            if number > 0 {
                text += &format!("concat({name}, ");
            }
            literal(piece, &mut text);
            if number > 0 {
                text.push(')');
            }
            self.push(&text);
        }
        // Beyond `max_allowed_packet`, `concat` gives NULL and only warns. The sum then overflows, which is an error.
        self.push(&format!("SET @fits = {} + ({name} IS NULL)", i64::MAX));
        name
    }
}

fn literal(bytes: &[u8], text: &mut String) {
    text.push_str("x'");
    hex::push(text, bytes);
    text.push('\'');
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUT: MultiRowStatement =
        MultiRowStatement { head: "INSERT INTO t VALUES ", group: "(?,?)", between: ",", tail: " AS new" };

    #[test]
    fn values_replace_their_placeholders() {
        let mut script = SqlScript::of("SELECT ? + ?, ?", &[(-1_i64).into(), None::<i64>.into(), "a'\0".into()]);
        assert_eq!(script.repeat(&PUT, [[1_i64.into(), (&[0xff_u8][..]).into()], [2_i64.into(), "".into()]]), 1);
        let expected = "SELECT -1 + NULL, x'612700';INSERT INTO t VALUES (1,x'ff'),(2,x'') AS new";
        assert_eq!(script.packets, [expected]);
    }

    #[test]
    fn many_rows_and_long_values_are_sent_in_parts() {
        let mut script = SqlScript::default();
        assert_eq!(script.repeat(&PUT, (0..130_i64).map(|n| [n.into(), SqlValue::Null])), 3);
        assert_eq!(script.packets.len(), 1);
        let long = vec![0xa5; 5 * PIECE_MAX + 1];
        script.add("SELECT ?", &[long.into()]);
        assert!(script.packets.iter().all(|packet| packet.len() < PACKET_MAX));
        let whole = script.packets.join(";");
        assert_eq!((whole.matches("SET @long0 = ").count(), whole.matches("a5").count()), (6, 5 * PIECE_MAX + 1));
        assert!(whole.ends_with(";SELECT @long0"));
    }
}
