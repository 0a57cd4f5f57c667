//! Where a person names a codec server for his browser.

use maud::html;

use super::{Answer, Page, Problem, Section, parts};
use crate::{
    codec::Codec,
    connection::Acceptor,
    reply::Reply,
    visit::{Visit, kept_name},
};

/// Takes a codec server, or forgets it.
pub(crate) fn page(visit: &Visit, acceptor: Acceptor) -> Result<Answer, Problem> {
    let (token, credentials) = (visit.field("takes-token") == "yes", visit.field("takes-credentials") == "yes");
    let mistake = if !visit.is_post {
        None
    } else if visit.field("endpoint").is_empty() {
        return Ok(Reply::see("/codec").keep(&kept_name("codec", acceptor), "", acceptor.secure).into());
    } else {
        match Codec::typed(visit.field("endpoint"), token, credentials) {
            Ok(codec) => {
                let reply = Reply::see("/codec?done=kept");
                return Ok(reply.keep(&kept_name("codec", acceptor), &codec.to_keep(), acceptor.secure).into());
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
        (parts::done(visit, &[("kept", "Your browser asks it from now on.")]))
        p.lead {
            "Payloads that only their owner can read, such as encrypted ones, are decoded by a codec server, and inputs \
             encoded. Your browser asks it; this server never does."
        }
        @if let Some(mistake) = &mistake { p.mistake role="alert" { (mistake) } }
        form.stacked method="post" action="/codec" {
            (parts::token(visit))
            label {
                "Address"
                input type="text" name="endpoint" inputmode="url" autocomplete="off" autocapitalize="off"
                    spellcheck="false" placeholder="https://codec.example"
                    value=(if visit.is_post { visit.field("endpoint") } else { codec.map_or("", |codec| &codec.endpoint) });
            }
            p.hint { "It has to let pages of this console in (CORS). Empty for that of the server, if it names one. Only your browser keeps it." }
            (check("takes-token", codec.is_some_and(|codec| codec.takes_token), "Pass on the token that I have signed in with"))
            (check("takes-credentials", codec.is_some_and(|codec| codec.takes_credentials), "Send cookies and the like with it"))
            button.primary { "Keep" }
        }
    };
    Ok(Page::new(Section::Elsewhere, "", "Codec server", body).into())
}
