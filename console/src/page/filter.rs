//! The workflow list's filter: its input field, help and completion, and the visibility queries built from it.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use perdure_proto::api::{
    enums::IndexedValueType, operatorservice::ListSearchAttributesRequest, workflow::WorkflowExecutionInfo,
};

use super::parts;
use crate::{
    address::UrlBuilder,
    caller::{ServiceCaller, ask},
    display,
    events::workflow,
};

/// Maximum values suggested for an attribute.
const VALUES_MAX: usize = 50;

/// Example filters.
const EXAMPLES: [(&str, &str); 5] = [
    ("By type", "WorkflowType = \"Order\""),
    ("By ID prefix", "WorkflowId STARTS_WITH \"order-\""),
    ("By duration", "ExecutionDuration > \"1h\""),
    ("By start date", "StartTime BETWEEN \"2026-01-01T00:00:00Z\" AND \"2026-01-02T00:00:00Z\""),
    ("Failed, on one task queue", "ExecutionStatus = \"Failed\" AND TaskQueue = \"orders\""),
];

/// The user's filter.
#[derive(Clone, Debug)]
pub(crate) struct FilterForm<'a> {
    /// The text as typed.
    pub(crate) text: &'a str,
    /// The selected status; empty for all.
    pub(crate) status: &'a str,
}

impl FilterForm<'_> {
    /// The query for the list.
    pub(crate) fn query(&self) -> String {
        format!("{} {}", self.condition(None), split_order(self.text).1).trim().to_owned()
    }

    /// The filter's condition without `ORDER BY`, combined with `also`.
    pub(crate) fn condition(&self, also: Option<&str>) -> String {
        let typed = split_order(self.text).0;
        let status = parts::status_text(self.status).map(|_| format!("ExecutionStatus = \"{}\"", self.status));
        let mut all: Vec<String> = status.into_iter().chain(also.map(str::to_owned)).collect();
        if !typed.is_empty() {
            all.push(if all.is_empty() { typed.to_owned() } else { format!("({typed})") });
        }
        all.join(" AND ")
    }

    /// The query that counts the text's matches by status.
    pub(crate) fn counts(&self) -> String {
        format!("{} GROUP BY ExecutionStatus", split_order(self.text).0).trim_start().to_owned()
    }

    /// The URL of the list with this text and `status`.
    pub(crate) fn address(&self, namespace: &str, status: &str) -> UrlBuilder {
        UrlBuilder::of(namespace, "workflows").with("query", self.text).with("status", status)
    }
}

/// Splits a query into its condition and its `ORDER BY` clause, which cannot be parenthesized.
fn split_order(text: &str) -> (&str, &str) {
    const ORDER: &str = "order by";
    let mut quote = None;
    for (at, letter) in text.char_indices() {
        match quote {
            Some(end) if end == letter => quote = None,
            Some(_) => {}
            None if matches!(letter, '"' | '\'' | '`') => quote = Some(letter),
            None => {
                let begins = text.get(at..at + ORDER.len()).is_some_and(|word| word.eq_ignore_ascii_case(ORDER));
                if begins && (at == 0 || text[..at].ends_with(|before: char| before.is_whitespace() || before == ')')) {
                    return (text[..at].trim(), text[at..].trim());
                }
            }
        }
    }
    (text.trim(), "")
}

/// A search attribute.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FilterAttribute {
    pub(crate) kind: IndexedValueType,
    /// True for a custom attribute, false for a system attribute.
    pub(crate) is_own: bool,
}

/// Search attributes by name.
pub(crate) type FilterAttributes = BTreeMap<String, FilterAttribute>;

/// The search attributes of a namespace; empty if the user may not list them.
pub(crate) async fn attributes(caller: &ServiceCaller, namespace: &str) -> FilterAttributes {
    let request = ListSearchAttributesRequest { namespace: namespace.to_owned() };
    let Ok(answer) = ask!(caller, operators, list_search_attributes, request) else { return BTreeMap::new() };
    let system = answer.system_attributes.into_iter().map(|attribute| (attribute, false));
    let all = system.chain(answer.custom_attributes.into_iter().map(|attribute| (attribute, true)));
    let attribute =
        |kind, is_own| FilterAttribute { kind: IndexedValueType::try_from(kind).unwrap_or_default(), is_own };
    all.map(|((name, kind), is_own)| (name, attribute(kind, is_own))).collect()
}

/// Completion data for the script, as JSON: attributes with their types and known values.
fn completions(attributes: &FilterAttributes, shown: &[WorkflowExecutionInfo]) -> String {
    let mut seen: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for name in parts::status_names() {
        seen.entry("ExecutionStatus").or_default().insert(name);
    }
    for info in shown {
        seen.entry("WorkflowType").or_default().insert(workflow(info.r#type.as_ref()));
        seen.entry("TaskQueue").or_default().insert(&info.task_queue);
        let id = info.execution.as_ref().map(|execution| execution.workflow_id.as_str()).unwrap_or_default();
        seen.entry("WorkflowId").or_default().insert(id);
    }
    let described = attributes.iter().map(|(name, attribute)| {
        let values: Vec<_> = seen.get(name.as_str()).into_iter().flatten().take(VALUES_MAX).collect();
        (name.clone(), serde_json::json!({ "type": type_name(attribute.kind), "values": values }))
    });
    serde_json::Value::Object(described.collect()).to_string()
}

/// The type of an attribute, as `--search-attribute` takes it.
pub(crate) fn type_name(kind: IndexedValueType) -> String {
    match kind {
        IndexedValueType::KeywordList => "KeywordList".to_owned(),
        _ => display::plain(kind.as_str_name(), "INDEXED_VALUE_TYPE_"),
    }
}

/// The filter field and its help. Only completion needs JavaScript.
pub(crate) fn form(
    namespace: &str,
    filter: &FilterForm<'_>,
    attributes: &FilterAttributes,
    shown: &[WorkflowExecutionInfo],
) -> Markup {
    html! {
        form.filter role="search" action=(UrlBuilder::of(namespace, "workflows")) {
            @if !filter.status.is_empty() { input type="hidden" name="status" value=(filter.status); }
            div.field {
                input type="text" name="query" value=(filter.text) aria-label="Filter"
                    placeholder="Filter, such as WorkflowType = \"Order\"" autocomplete="off" autocapitalize="off"
                    spellcheck="false" data-complete=(completions(attributes, shown));
            }
            button.primary { "Filter" }
            @if !filter.text.is_empty() || !filter.status.is_empty() {
                a.button href=(UrlBuilder::of(namespace, "workflows")) { "Clear" }
            }
        }
        details.help {
            summary { "How to filter" }
            p { "The syntax is that of " code { "temporal workflow list --query" } ". Examples:" }
            ul.examples {
                @for (what, example) in EXAMPLES {
                    li {
                        (what) ": " a href=(UrlBuilder::of(namespace, "workflows").with("query", example)) {
                            code { (example) }
                        }
                    }
                }
            }
            @if !attributes.is_empty() {
                p {
                    "Search attributes in this namespace: "
                    @for (index, (name, attribute)) in attributes.iter().enumerate() {
                        @if index > 0 { ", " }
                        code { (name) } " " span.quiet { (type_name(attribute.kind)) }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_added_to_what_was_typed() {
        let query = |text, status| FilterForm { text, status }.query();
        assert_eq!(query("a = 1 OR b = 2", ""), "a = 1 OR b = 2");
        assert_eq!(query("", "Failed"), "ExecutionStatus = \"Failed\"");
        assert_eq!(query("a = 1 OR b = 2", "Failed"), "ExecutionStatus = \"Failed\" AND (a = 1 OR b = 2)");
        assert_eq!(query("a = 1 Order By b", "Failed"), "ExecutionStatus = \"Failed\" AND (a = 1) Order By b");
        assert_eq!(query("", "\" OR 1 = 1"), "", "only a status that there is");
    }

    #[test]
    fn counts_have_no_order() {
        let counts = |text| FilterForm { text, status: "Failed" }.counts();
        assert_eq!(counts("a = 'order by' ORDER BY a"), "a = 'order by' GROUP BY ExecutionStatus");
        assert_eq!(counts(""), "GROUP BY ExecutionStatus");
        assert_eq!(counts("ä = 'ö'"), "ä = 'ö' GROUP BY ExecutionStatus");
    }
}
