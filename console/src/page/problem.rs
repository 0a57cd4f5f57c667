//! Error pages, each with a remedy.

use http::StatusCode;
use maud::html;
use tonic::{Code, Status};

use super::{MenuSection, Page, sign_in};
use crate::page_request::PageRequest;

/// Why a page or an action failed.
#[derive(Clone, Debug)]
pub(crate) enum PageError {
    /// A service returned an error.
    Refused(Status),
    /// No route matches the URL.
    NoPage,
    /// The requested object does not exist.
    Missing(String),
    /// The request is invalid. The text says what is expected.
    Wrong(String),
    /// The CSRF check failed.
    NotOurForm,
    /// The `Host` check failed.
    Stranger,
}

impl From<Status> for PageError {
    fn from(status: Status) -> Self {
        Self::Refused(status)
    }
}

impl PageError {
    /// Converts the problem to a gRPC status.
    pub(crate) fn into_status(self) -> Status {
        match self {
            Self::Refused(status) => status,
            _ => Status::internal("not a gRPC error"),
        }
    }

    /// The message that a form shows for rejected input. Other problems are returned, to get an error page.
    pub(crate) fn about_input(self) -> Result<String, Self> {
        match self {
            Self::Wrong(text) => Ok(text),
            Self::Refused(status) if !is_auth_error(&status) => Ok(status.message().to_owned()),
            other => Err(other),
        }
    }

    /// True if the error page should offer to sign in.
    fn offers_sign_in(&self) -> bool {
        matches!(self, Self::Refused(status) if is_auth_error(status))
    }
}

fn is_auth_error(status: &Status) -> bool {
    matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated)
}

/// Renders the error page.
pub(crate) fn page(problem: &PageError, visit: Option<&PageRequest>) -> Page {
    let (status, title, what, advice) = match problem {
        PageError::Refused(refusal) => refused(refusal),
        PageError::NoPage => (
            StatusCode::NOT_FOUND,
            "Page not found",
            "There is no page at this URL.".to_owned(),
            "Start from Workflows in the menu.",
        ),
        PageError::Missing(what) => (
            StatusCode::NOT_FOUND,
            "Not found",
            what.clone(),
            "It may have been deleted: closed workflows are kept only for the namespace's retention period.",
        ),
        PageError::Wrong(what) => {
            (StatusCode::BAD_REQUEST, "Invalid request", what.clone(), "Go back, change it and try again.")
        }
        PageError::NotOurForm => (
            StatusCode::FORBIDDEN,
            "Nothing was changed",
            "The request did not come from this console, or the page had expired (CSRF check).".to_owned(),
            "Go back, reload the page and try again. Cookies must be enabled for this site.",
        ),
        PageError::Stranger => (
            StatusCode::MISDIRECTED_REQUEST,
            "This console is only available on localhost",
            "It listens on a loopback address, but the request named another host.".to_owned(),
            "Open it as localhost. To allow remote access, start the server with --ui-ip.",
        ),
    };
    let body = html! {
        section.problem {
            h1 { (title) }
            p.what { (what) }
            p { (advice) }
            @if let Some(visit) = visit.filter(|_| problem.offers_sign_in()) { (sign_in::form(visit, &visit.address)) }
        }
    };
    let namespace = visit.and_then(|visit| visit.path.get(1)).map(String::as_str).unwrap_or_default();
    Page { status, ..Page::new(MenuSection::Elsewhere, namespace, title, body) }
}

fn refused(refusal: &Status) -> (StatusCode, &'static str, String, &'static str) {
    let what = refusal.message().to_owned();
    match refusal.code() {
        Code::PermissionDenied | Code::Unauthenticated => (
            StatusCode::FORBIDDEN,
            "Access denied",
            "You are not signed in, or you lack permission for this action.".to_owned(),
            "Enter the token that you would give the temporal command with --api-key, or ask the cluster's operator \
             for a role in this namespace.",
        ),
        Code::NotFound => (
            StatusCode::NOT_FOUND,
            "Not found",
            what,
            "It may have been deleted: closed workflows are kept only for the namespace's retention period.",
        ),
        Code::InvalidArgument | Code::FailedPrecondition | Code::AlreadyExists | Code::OutOfRange => {
            (StatusCode::BAD_REQUEST, "Request rejected", what, "Go back, change it and try again.")
        }
        Code::ResourceExhausted => (
            StatusCode::SERVICE_UNAVAILABLE,
            "Resource exhausted",
            what,
            "Reload the page in a moment. If the error persists, check the Cluster page.",
        ),
        Code::Unimplemented => (StatusCode::NOT_IMPLEMENTED, "Not implemented", what, "A newer release may have it."),
        _ => (
            StatusCode::BAD_GATEWAY,
            "Server error",
            what,
            "Reload the page. If the error persists, check the server log.",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_messages_are_escaped() {
        let shown = page(&PageError::Refused(Status::invalid_argument("<img src=x>")), None);
        assert_eq!(shown.status, StatusCode::BAD_REQUEST);
        let text = shown.body.into_string();
        assert!(text.contains("&lt;img src=x&gt;") && !text.contains("<img"), "{text}");
    }

    #[test]
    fn input_errors_are_shown_in_the_form() {
        assert_eq!(PageError::Refused(Status::not_found("gone")).about_input().ok().as_deref(), Some("gone"));
        assert!(PageError::Refused(Status::permission_denied("no")).about_input().is_err());
        assert!(PageError::NotOurForm.about_input().is_err());
    }
}
