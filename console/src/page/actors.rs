//! Durable actors: the list, and one actor's state and pending effects.

use maud::{Markup, html};
use perdure_proto::actor::{DescribeActorRequest, ListActorsRequest, PendingEffectInfo};

use super::{
    MenuSection, Page, PageError,
    parts::{self, TableColumn::Text},
};
use crate::{
    address::{UrlBuilder, token_text},
    caller::ask,
    display,
    page_request::PageRequest,
    payload::{self, Extent},
};

/// Actors per page.
const PAGE_SIZE: i32 = 50;

/// Lists the actors of a namespace; of all types if `actor_type` is empty.
pub(crate) async fn list(visit: &PageRequest, namespace: &str, actor_type: &str) -> Result<Page, PageError> {
    let request = ListActorsRequest {
        namespace: namespace.to_owned(),
        actor_type: actor_type.to_owned(),
        page_size: PAGE_SIZE,
        next_page_token: visit.page_token()?,
    };
    let is_first = request.next_page_token.is_empty();
    let caller = &visit.caller;
    let listed = ask!(caller, actors, list_actors, request)?;
    let all = UrlBuilder::of(namespace, "actors");
    let own = if actor_type.is_empty() { all.clone() } else { all.clone().to(actor_type) };
    let next =
        (!listed.next_page_token.is_empty()).then(|| own.clone().with("page", &token_text(&listed.next_page_token)));
    let body = html! {
        h1 { "Actors" @if !actor_type.is_empty() { ": " (actor_type) } }
        @if !listed.actor_types.is_empty() {
            p { "Types: " a href=(all) { "all" } @for name in &listed.actor_types { ", " a href=(all.clone().to(name)) { (name) } } }
        }
        div #list data-live {
            @if listed.actors.is_empty() {
                (parts::nothing("No actors here.", &html! {
                    @if let Some(name) = listed.actor_types.first() {
                        p { "An actor exists from the first message that changes it:" }
                        pre { "perdure actor send " (name) " ID MESSAGE --namespace " (namespace) }
                    } @else {
                        p { "This server has no actor types. To add some, see docs/extending.md." }
                    }
                }))
            } @else {
                table.list {
                    (parts::head(&[Text("Actor ID"), Text("Type"), Text("Created")]))
                    tbody {
                        @for info in &listed.actors {
                            tr {
                                td.main { a href=(all.clone().to(&info.actor_type).to(&info.actor_id)) { (info.actor_id) } }
                                td data-name="Type" { (info.actor_type) }
                                td data-name="Created" { (display::moment_of(info.create_time.as_ref(), visit.now)) }
                            }
                        }
                    }
                }
            }
        }
        (parts::pages((!is_first).then_some(&own), next.as_ref()))
    };
    let page = Page::new(MenuSection::Actors, namespace, format!("Actors in {namespace}"), body);
    Ok(if is_first { page.live() } else { page })
}

/// Shows one actor.
pub(crate) async fn page(visit: &PageRequest, namespace: &str, actor_type: &str, id: &str) -> Result<Page, PageError> {
    let request = DescribeActorRequest {
        namespace: namespace.to_owned(),
        actor_type: actor_type.to_owned(),
        actor_id: id.to_owned(),
    };
    let caller = &visit.caller;
    let actor = ask!(caller, actors, describe_actor, request)?;
    let created = actor.info.as_ref().and_then(|info| info.create_time.as_ref());
    let count = i64::from(actor.pending_effect_count);
    let body = html! {
        div #actor data-live {
            div.title { h1 { (id) } }
            (parts::facts([
                ("Type", html! { a href=(UrlBuilder::of(namespace, "actors").to(actor_type)) { (actor_type) } }),
                ("Created", display::time_of(created)),
                ("Updated", display::time_of(actor.update_time.as_ref())),
                ("Next wake-up", display::time_of(actor.next_wake_time.as_ref())),
                ("Last error", parts::text(&actor.last_error)),
            ]))
            section { h2 { "State" } (payload::one(&actor.state.unwrap_or_default(), Extent::Whole)) }
            @if count > 0 {
                section {
                    h2 { (display::many(count, "pending effect", "pending effects")) }
                    table.list {
                        (parts::head(&[Text("Target"), Text("Kind"), Text("State"), Text("Due"), Text("Attempt")]))
                        tbody { @for pending in &actor.pending_effects { (effect(visit, pending)) } }
                    }
                }
            }
        }
    };
    Ok(Page::new(MenuSection::Actors, namespace, format!("Actor {actor_type}/{id}"), body).live())
}

fn effect(visit: &PageRequest, effect: &PendingEffectInfo) -> Markup {
    html! {
        tr {
            td.main { (effect.target) }
            td data-name="Kind" { (effect.kind.replace('_', " ")) }
            td data-name="State" { (effect.state.replace('_', " ")) }
            td data-name="Due" { (display::moment_of(effect.due_time.as_ref(), visit.now)) }
            td data-name="Attempt" { (effect.attempt) }
        }
    }
}
