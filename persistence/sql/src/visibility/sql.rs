//! SQL with its values.

use perdure_visibility::Scalar;

/// SQL text with its values, in placeholder order. Every `?` is a placeholder.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sql {
    pub(crate) text: String,
    pub(crate) values: Vec<Bind>,
}

/// A value to bind.
#[derive(Clone, Debug)]
pub(crate) enum Bind {
    /// A value for a column.
    Column(Scalar),
    /// A value to compare with a stored search attribute.
    Attribute(Scalar),
    Blob(Vec<u8>),
}

impl Sql {
    pub(crate) fn push(&mut self, text: &str) -> &mut Self {
        self.text.push_str(text);
        self
    }

    /// Appends a placeholder and binds its value.
    pub(crate) fn bind(&mut self, value: Bind) -> &mut Self {
        self.text.push('?');
        self.values.push(value);
        self
    }

    pub(crate) fn int(&mut self, value: i64) -> &mut Self {
        self.bind(Bind::Column(Scalar::Int(value)))
    }

    pub(crate) fn text(&mut self, value: &str) -> &mut Self {
        self.bind(Bind::Column(Scalar::Keyword(value.to_owned())))
    }

    pub(crate) fn blob(&mut self, value: &[u8]) -> &mut Self {
        self.bind(Bind::Blob(value.to_vec()))
    }

    pub(crate) fn append(&mut self, other: Self) -> &mut Self {
        self.text.push_str(&other.text);
        self.values.extend(other.values);
        self
    }

    /// Calls `add` for each item, with `between` as the separator.
    pub(crate) fn joined<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        between: &str,
        mut add: impl FnMut(&mut Self, T),
    ) -> &mut Self {
        for (index, item) in items.into_iter().enumerate() {
            if index > 0 {
                self.push(between);
            }
            add(self, item);
        }
        self
    }

    /// `(?, ?, ..)`.
    pub(crate) fn list(&mut self, values: impl IntoIterator<Item = Bind>) -> &mut Self {
        self.push("(").joined(values, ", ", |sql, value| {
            sql.bind(value);
        });
        self.push(")")
    }
}
