//! Sign-in. The user's token is stored in a cookie and sent with every call.

use maud::{Markup, html};

use super::{HandlerResult, MenuSection, Page, PageError, parts};
use crate::{
    connection::ListenerContext,
    page_request::{PageRequest, cookie_name},
    reply::PageResponse,
};

/// Maximum token length in bytes, to fit in a cookie.
const TOKEN_MAX: usize = 4000;

/// Shows the form, or stores or clears the token on POST.
pub(crate) fn page(visit: &PageRequest, acceptor: ListenerContext) -> Result<HandlerResult, PageError> {
    if !visit.is_post {
        let body = html! {
            section.problem {
                h1 { (if visit.credential.is_some() { "Sign out" } else { "Sign in" }) }
                @if visit.credential.is_some() {
                    p { "You are signed in with a token stored in your browser." }
                    form method="post" action="/sign-in" { (parts::token(visit)) button { "Sign out" } }
                    p { "Or enter another token:" }
                } @else {
                    p {
                        "If the server requires authorization, enter the token that you would give the temporal \
                         command with --api-key. Otherwise you do not need to sign in."
                    }
                }
                (form(visit, "/"))
            }
        };
        return Ok(Page::new(MenuSection::Elsewhere, "", "Sign in", body).into());
    }
    let token = visit.field("credential");
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    if token.len() > TOKEN_MAX || !token.bytes().all(|byte| byte.is_ascii_graphic() && !b";,\"\\%".contains(&byte)) {
        return Err(PageError::Wrong(format!(
            "A token is at most {TOKEN_MAX} letters, digits and punctuation marks, without spaces."
        )));
    }
    let then = Some(visit.field("then")).filter(|then| is_local_path(then));
    Ok(PageResponse::see(then.unwrap_or("/")).keep(&cookie_name("token", acceptor), token, acceptor.secure).into())
}

/// Whether a redirect to `target` stays on this host. Browsers read `//host` as another host, and before that they turn
/// backslashes into slashes and drop tabs and line breaks.
fn is_local_path(target: &str) -> bool {
    target.starts_with('/') && !target.starts_with("//") && !target.contains(|c: char| c == '\\' || c.is_control())
}

/// The sign-in form, which redirects to `then`.
pub(crate) fn form(visit: &PageRequest, then: &str) -> Markup {
    html! {
        form.stacked method="post" action="/sign-in" {
            (parts::token(visit))
            input type="hidden" name="then" value=(then);
            label { "Token" input type="password" name="credential" autocomplete="off" required; }
            button.primary { "Sign in" }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::is_local_path;

    #[test]
    fn signing_in_never_redirects_to_another_host() {
        assert!(is_local_path("/namespaces/default?query=a%20b"));
        for target in
            ["", "https://example.com", "//example.com", "/\\example.com", "/\t/example.com", "/\n/example.com"]
        {
            assert!(!is_local_path(target), "{target:?}");
        }
    }
}
