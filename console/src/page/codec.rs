//! The codec server settings, which are stored in a cookie.

use maud::html;

use super::{HandlerResult, MenuSection, Page, PageError, parts};
use crate::{
    codec::Codec,
    connection::ListenerContext,
    page_request::{PageRequest, cookie_name},
    reply::PageResponse,
};

/// Shows the settings, or saves or clears them on POST.
pub(crate) fn page(visit: &PageRequest, acceptor: ListenerContext) -> Result<HandlerResult, PageError> {
    let (token, credentials) = (visit.field("takes-token") == "yes", visit.field("takes-credentials") == "yes");
    let mistake = if !visit.is_post {
        None
    } else if visit.field("endpoint").is_empty() {
        return Ok(PageResponse::see("/codec").keep(&cookie_name("codec", acceptor), "", acceptor.secure).into());
    } else {
        match Codec::typed(visit.field("endpoint"), token, credentials) {
            Ok(codec) => {
                let reply = PageResponse::see("/codec?done=kept");
                return Ok(reply.keep(&cookie_name("codec", acceptor), &codec.to_keep(), acceptor.secure).into());
            }
            Err(mistake) => Some(mistake),
        }
    };
    let codec = visit.codec.as_ref();
    let check = |name: &str, is_on: bool, text: &str| {
        html! { label.check { input type="checkbox" name=(name) value="yes" checked[is_on]; (text) } }
    };
    let body = html! {
        h1 { "Codec server" }
        (parts::done(visit, &[("kept", "Saved. Your browser now uses this codec server.")]))
        p.lead {
            "A codec server decodes custom-encoded payloads, such as encrypted ones, and encodes your inputs. Your \
             browser calls it; this server never does."
        }
        @if let Some(mistake) = &mistake { p.mistake role="alert" { (mistake) } }
        form.stacked method="post" action="/codec" {
            (parts::token(visit))
            label {
                "Endpoint"
                input type="text" name="endpoint" inputmode="url" autocomplete="off" autocapitalize="off"
                    spellcheck="false" placeholder="https://codec.example"
                    value=(if visit.is_post { visit.field("endpoint") } else { codec.map_or("", |codec| &codec.endpoint) });
            }
            p.hint { "It must allow this console's origin (CORS). Leave empty to use the server's default, \
             if any. The setting is stored only in your browser." }
            (check("takes-token", codec.is_some_and(|codec| codec.takes_token), "Pass the user access token"))
            (check("takes-credentials", codec.is_some_and(|codec| codec.takes_credentials), "Include cross-origin credentials"))
            button.primary { "Save" }
        }
    };
    Ok(Page::new(MenuSection::Elsewhere, "", "Codec server", body).into())
}
