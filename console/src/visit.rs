//! A request as pages see it.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, header, request::Parts};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use perdure_frontend::InProcessChannel;
use perdure_kernel::Timestamp;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::{
    Console,
    address::{decode, parameters, token},
    caller::Caller,
    codec::Codec,
    connection::Acceptor,
    file::SIZE_MAX,
    page::Problem,
};

/// Bytes of a form: as much as the services take in one request.
const FORM_SIZE_MAX: usize = perdure_frontend::REQUEST_SIZE_MAX;

/// How long a form may take to arrive.
const FORM_TIME_MAX: Duration = Duration::from_secs(30);

/// How long a file may take to arrive.
const FILE_TIME_MAX: Duration = Duration::from_secs(120);

/// Files that are looked at at once; others wait. Each can take a few times its size.
static FILES: Semaphore = Semaphore::const_new(2);

/// The header by which the script shows a form's token where there is no form.
const TOKEN_HEADER: &str = "perdure-form";

/// Parameters of an address, and fields of a form.
const FIELDS_MAX: usize = 64;

/// Segments of an address.
const SEGMENTS_MAX: usize = 16;

/// One request of a browser, and who makes it.
pub(crate) struct Visit {
    /// Asks the services on his behalf.
    pub(crate) caller: Caller,
    /// The segments of the address.
    pub(crate) path: Vec<String>,
    /// Whether something is to be changed.
    pub(crate) is_post: bool,
    /// The time of day.
    pub(crate) now: Timestamp,
    /// Shown by forms, kept by the browser.
    pub(crate) form_token: String,
    /// Whether the browser has that token already.
    pub(crate) is_known: bool,
    /// Names a change, so that it is not made twice.
    pub(crate) request_id: String,
    /// The token that he has entered, which he can take back.
    pub(crate) credential: Option<String>,
    /// Who reads payloads for him.
    pub(crate) codec: Option<Codec>,
    /// The address as it came, for the way back.
    pub(crate) address: String,
    /// The history file that is to be shown.
    pub(crate) file: Option<File>,
    parameters: Vec<(String, String)>,
    form: Vec<(String, String)>,
}

/// A file that was sent, with its place among those that are looked at.
pub(crate) struct File {
    pub(crate) bytes: Bytes,
    _place: SemaphorePermit<'static>,
}

/// The name under which a browser keeps something for the console at this port: browsers do not tell ports apart.
pub(crate) fn kept_name(what: &str, acceptor: Acceptor) -> String {
    format!("perdure-{what}-{}", acceptor.address.port())
}

fn kept<'a>(parts: &'a Parts, name: &str) -> Option<&'a str> {
    let cookies = parts.headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = cookies.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| value).filter(|value| !value.is_empty())
}

impl Visit {
    /// Reads a request. A change that none of our forms asks for is refused.
    pub(crate) async fn read(
        console: &Console,
        within: InProcessChannel,
        acceptor: Acceptor,
        request: http::Request<Incoming>,
    ) -> Result<Self, Problem> {
        let (parts, body) = request.into_parts();
        if !crate::access::is_for_us(acceptor.address, &parts.headers) {
            return Err(Problem::Stranger);
        }
        let is_post = parts.method == Method::POST;
        if !is_post && parts.method != Method::GET && parts.method != Method::HEAD {
            return Err(Problem::Wrong("Pages are read with GET, and changes made with POST.".to_owned()));
        }
        let form_token = kept(&parts, &kept_name("form", acceptor));
        let is_ours = |brought: &str| crate::access::is_our_form(&parts.headers, form_token, Some(brought));
        let (mut form, mut sent) = (Vec::new(), None);
        if let Some(shown) = parts.headers.get(TOKEN_HEADER).filter(|_| is_post) {
            if !shown.to_str().is_ok_and(is_ours) {
                return Err(Problem::NotOurForm);
            }
            sent = Some(file(&parts, body).await?);
        } else if is_post {
            form = fields(body).await?;
            if !is_ours(find(&form, "token")) {
                return Err(Problem::NotOurForm);
            }
        }
        let token = kept(&parts, &kept_name("token", acceptor)).map(|token| decode(token, false));
        let path = parts.uri.path().split('/').filter(|segment| !segment.is_empty()).take(SEGMENTS_MAX);
        Ok(Self {
            caller: Caller::new(within, &parts.headers, token.as_deref()),
            path: path.map(|segment| decode(segment, false)).collect(),
            is_post,
            now: console.clock.time_of_day(),
            is_known: form_token.is_some(),
            form_token: form_token.map_or_else(|| format!("{:032x}", (console.secrets)()), str::to_owned),
            request_id: format!("console-{:032x}", (console.secrets)()),
            credential: token,
            codec: kept(&parts, &kept_name("codec", acceptor)).and_then(Codec::kept).or_else(|| console.codec.clone()),
            address: parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
            file: sent,
            parameters: parameters(parts.uri.query().unwrap_or_default(), FIELDS_MAX),
            form,
        })
    }

    /// A parameter of the address; empty if it is not there.
    pub(crate) fn parameter(&self, name: &str) -> &str {
        find(&self.parameters, name)
    }

    /// A field of the form, without blanks around it.
    pub(crate) fn field(&self, name: &str) -> &str {
        find(&self.form, name).trim()
    }

    /// Where a list goes on, as the address says.
    pub(crate) fn page_token(&self) -> Result<Bytes, Problem> {
        let token = token(self.parameter("page"));
        token.map(Bytes::from).ok_or_else(|| Problem::Wrong("The address names a page that there is not.".to_owned()))
    }
}

fn find<'a>(pairs: &'a [(String, String)], name: &str) -> &'a str {
    pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str()).unwrap_or_default()
}

async fn fields(body: Incoming) -> Result<Vec<(String, String)>, Problem> {
    let body = received(body, FORM_SIZE_MAX, FORM_TIME_MAX).await?;
    Ok(parameters(&String::from_utf8_lossy(&body), FIELDS_MAX))
}

/// A file whose size is told beforehand is refused before it comes.
async fn file(parts: &Parts, body: Incoming) -> Result<File, Problem> {
    let told = parts.headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    if told.is_some_and(|length| length > SIZE_MAX) {
        return Err(too_large(SIZE_MAX));
    }
    let place = tokio::time::timeout(FORM_TIME_MAX, FILES.acquire()).await;
    let Ok(Ok(place)) = place else {
        return Err(Problem::Wrong("Others look at files. Try again in a moment.".to_owned()));
    };
    Ok(File { bytes: received(body, SIZE_MAX, FILE_TIME_MAX).await?, _place: place })
}

async fn received(body: Incoming, size: usize, time: Duration) -> Result<Bytes, Problem> {
    let late = |_elapsed| Problem::Wrong("What you have sent took too long to arrive.".to_owned());
    let body = tokio::time::timeout(time, Limited::new(body, size).collect()).await.map_err(late)?;
    Ok(body.map_err(|_| too_large(size))?.to_bytes())
}

fn too_large(size: usize) -> Problem {
    Problem::Wrong(format!("This is too large: at most {} MiB are taken here.", size / 1024 / 1024))
}
