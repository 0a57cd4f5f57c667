//! Where a person shows who he is: the token that he enters is kept by his browser, and shown with every call.

use maud::{Markup, html};

use super::{Answer, Page, Problem, Section, parts};
use crate::{
    connection::Acceptor,
    reply::Reply,
    visit::{Visit, kept_name},
};

/// Bytes of a token that browsers keep.
const TOKEN_MAX: usize = 4000;

/// Takes a token, or gives it back.
pub(crate) fn page(visit: &Visit, acceptor: Acceptor) -> Result<Answer, Problem> {
    if !visit.is_post {
        let body = html! {
            section.problem {
                h1 { (if visit.credential.is_some() { "Sign out" } else { "Sign in" }) }
                @if visit.credential.is_some() {
                    p { "Your browser shows this server a token that you have entered." }
                    form method="post" action="/sign-in" { (parts::token(visit)) button { "Forget the token" } }
                    p { "Or enter another one:" }
                } @else {
                    p {
                        "Servers that ask who you are take the token that you would give the temporal command with \
                            --api-key. Others let you in without."
                    }
                }
                (form(visit, "/"))
            }
        };
        return Ok(Page::new(Section::Elsewhere, "", "Sign in", body).into());
    }
    let token = visit.field("credential");
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    if token.len() > TOKEN_MAX || !token.bytes().all(|byte| byte.is_ascii_graphic() && !b";,\"\\%".contains(&byte)) {
        return Err(Problem::Wrong(format!(
            "A token is one line of letters, digits and marks without blanks, at most {TOKEN_MAX}."
        )));
    }
    // Only to pages of this console: `//elsewhere` is another server.
    let then = Some(visit.field("then"))
        .filter(|then| then.starts_with('/') && !then.starts_with("//") && !then.contains('\\'));
    Ok(Reply::see(then.unwrap_or("/")).keep(&kept_name("token", acceptor), token, acceptor.secure).into())
}

/// The field for a token. The way leads to `then` afterwards.
pub(crate) fn form(visit: &Visit, then: &str) -> Markup {
    html! {
        form.stacked method="post" action="/sign-in" {
            (parts::token(visit))
            input type="hidden" name="then" value=(then);
            label { "Token" input type="password" name="credential" autocomplete="off" required; }
            button.primary { "Sign in" }
        }
    }
}
