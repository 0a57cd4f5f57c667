//! Namespaces, and the search attributes of each.

use std::time::Duration;

use maud::html;
use perdure_kernel::time::span;
use perdure_proto::api::{
    enums::NamespaceState,
    workflowservice::{DescribeNamespaceRequest, ListNamespacesRequest},
};

use super::{
    MenuSection, Page, PageError, filter,
    parts::{self, TableColumn::Text},
};
use crate::{
    address::UrlBuilder,
    caller::{ServiceCaller, ask},
    display,
    page_request::PageRequest,
};

/// Maximum namespaces in the menu and the list.
const NAMESPACES_MAX: i32 = 200;

/// The names of the namespaces that the caller may read; empty on an error.
pub(crate) async fn names(caller: &ServiceCaller) -> Vec<String> {
    let request = ListNamespacesRequest { page_size: NAMESPACES_MAX, ..Default::default() };
    let Ok(answer) = ask!(caller, workflows, list_namespaces, request) else { return Vec::new() };
    let names = answer.namespaces.into_iter().filter_map(|namespace| namespace.namespace_info);
    let mut names: Vec<String> = names.map(|info| info.name).filter(|name| name != "temporal-system").collect();
    names.sort();
    names
}

/// All namespaces.
pub(crate) async fn list(visit: &PageRequest) -> Result<Page, PageError> {
    let caller = &visit.caller;
    let request = ListNamespacesRequest { page_size: NAMESPACES_MAX, ..Default::default() };
    let mut namespaces = ask!(caller, workflows, list_namespaces, request)?.namespaces;
    let name = |namespace: &perdure_proto::api::workflowservice::DescribeNamespaceResponse| {
        namespace.namespace_info.as_ref().map(|info| info.name.clone()).unwrap_or_default()
    };
    namespaces.sort_by_key(name);
    let body = html! {
        h1 { "Namespaces" }
        table.list {
            (parts::head(&[Text("State"), Text("Namespace"), Text("Retention"), Text("Description")]))
            tbody {
                @for namespace in &namespaces {
                    @let info = namespace.namespace_info.clone().unwrap_or_default();
                    tr {
                        td { (state(info.state())) }
                        td.main { a href=(UrlBuilder::default().to("namespaces").to(&info.name)) { (info.name) } }
                        td data-name="Retention" { (retention(namespace)) }
                        td data-name="Description" { (info.description) }
                    }
                }
            }
        }
    };
    Ok(Page::new(MenuSection::Namespaces, "", "Namespaces", body))
}

fn state(state: NamespaceState) -> maud::Markup {
    match state {
        NamespaceState::Registered => parts::badge("Registered", "s-well"),
        NamespaceState::Deprecated => parts::badge("Deprecated", "s-stuck"),
        NamespaceState::Deleted => parts::badge("Being deleted", "s-bad"),
        NamespaceState::Unspecified => parts::badge("Unknown", "s-quiet"),
    }
}

fn retention(namespace: &perdure_proto::api::workflowservice::DescribeNamespaceResponse) -> String {
    let config = namespace.config.as_ref();
    let time = span(config.and_then(|config| config.workflow_execution_retention_ttl.as_ref()));
    if time > Duration::ZERO { display::duration(time) } else { "unlimited".to_owned() }
}

/// The page of one namespace.
pub(crate) async fn page(visit: &PageRequest, name: &str) -> Result<Page, PageError> {
    let caller = &visit.caller;
    let request = DescribeNamespaceRequest { namespace: name.to_owned(), ..Default::default() };
    let (described, attributes) =
        tokio::join!(async { ask!(caller, workflows, describe_namespace, request) }, filter::attributes(caller, name));
    let described = described?;
    let info = described.namespace_info.clone().unwrap_or_default();
    let (own, everywhere): (Vec<_>, Vec<_>) = attributes.iter().partition(|(_, attribute)| attribute.is_own);
    let named = |attributes: Vec<(&String, &filter::FilterAttribute)>| {
        attributes.into_iter().map(|(name, attribute)| (name.clone(), attribute.kind)).collect::<Vec<_>>()
    };
    let (own, everywhere) = (named(own), named(everywhere));
    let body = html! {
        div.title { h1 { (name) } (state(info.state())) }
        nav.actions {
            @for (path, text) in [("workflows", "Workflows"), ("schedules", "Schedules"), ("task-queues", "Task queues"), ("batch-operations", "Batch operations")] {
                a.button href=(UrlBuilder::of(name, path)) { (text) }
            }
        }
        (parts::facts([
            ("Description", parts::text(&info.description)),
            ("Owner", parts::text(&info.owner_email)),
            ("Retention", parts::text(retention(&described))),
            ("ID", html! { code { (info.id) } }),
        ]))
        h2 { "Search attributes" }
        @if own.is_empty() {
            p { "No custom search attributes." }
        } @else {
            table.list {
                (parts::head(&[Text("Type"), Text("Attribute")]))
                tbody {
                    @for (attribute, kind) in own {
                        tr { td { (parts::badge(&filter::type_name(kind), "s-quiet")) } td.main { (attribute) } }
                    }
                }
            }
        }
        p.hint {
            "To add one: " code {
                "temporal operator search-attribute create --namespace " (name) " --name Customer --type Keyword"
            }
        }
        @if !everywhere.is_empty() {
            p {
                "System search attributes: "
                @for (index, (attribute, kind)) in everywhere.into_iter().enumerate() {
                    @if index > 0 { ", " }
                    code { (attribute) } " " span.quiet { (filter::type_name(kind)) }
                }
                "."
            }
        }
    };
    Ok(Page::new(MenuSection::Namespaces, name, format!("Namespace {name}"), body))
}
