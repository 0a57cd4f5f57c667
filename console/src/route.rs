//! Routes requests to pages.

use http::{Request, Response};
use hyper::body::Incoming;
use perdure_frontend::InProcessChannel;

use crate::{
    Console,
    address::decode,
    assets,
    codec::Codec,
    connection::ListenerContext,
    page::{
        self, HandlerResult, Page, PageError, actions, actors, batches, cluster, codec, execution, executions,
        failures, file, namespaces, problem, queues, schedules, sign_in, start_batch,
    },
    page_request::{PageRequest, cookie_name},
    reply::{PageResponse, ResponseBody},
};

/// Handles a request.
pub(crate) async fn answer(
    console: &Console,
    channel: InProcessChannel,
    acceptor: ListenerContext,
    request: Request<Incoming>,
) -> Response<ResponseBody> {
    let path: Vec<String> = request.uri().path().split('/').skip(1).take(4).map(|part| decode(part, false)).collect();
    if let Some(file) = assets::find(&path) {
        return file.finish(None);
    }
    // The script sets this header when it refreshes a page.
    let is_update = request.headers().contains_key("perdure-update");
    let visit = match PageRequest::read(console, channel, acceptor, request).await {
        Ok(visit) => visit,
        Err(refusal) => return page::bare(console, &problem::page(&refusal, None)).finish(None),
    };
    let answer =
        page_at(console, &visit, acceptor).await.unwrap_or_else(|refusal| problem::page(&refusal, Some(&visit)).into());
    let reply = match answer {
        HandlerResult::Other(reply) => reply,
        HandlerResult::Page(page) => {
            let names = if is_update { Vec::new() } else { namespaces::names(&visit.caller).await };
            page::framed(console, &visit, &page, &names)
        }
    };
    let reply = if visit.is_known {
        reply
    } else {
        reply.keep(&cookie_name("form", acceptor), &visit.form_token, acceptor.secure)
    };
    reply.finish(visit.codec.as_ref().and_then(Codec::origin))
}

async fn page_at(
    console: &Console,
    visit: &PageRequest,
    acceptor: ListenerContext,
) -> Result<HandlerResult, PageError> {
    let path: Vec<&str> = visit.path.iter().map(String::as_str).collect();
    let page: Page = match path.as_slice() {
        [] => return executions::first(visit).await.map(HandlerResult::Other),
        ["codec"] => return codec::page(visit, acceptor),
        ["sign-in"] => return sign_in::page(visit, acceptor),
        ["open"] => file::page(visit).await?,
        ["cluster"] => cluster::page(visit).await?,
        ["namespaces"] => namespaces::list(visit).await?,
        ["namespaces", namespace] => namespaces::page(visit, namespace).await?,
        ["namespaces", namespace, "workflows"] => executions::page(console, visit, namespace).await?,
        ["namespaces", namespace, "failures"] => failures::page(visit, namespace).await?,
        ["namespaces", namespace, "start-batch"] => return start_batch::page(visit, namespace).await,
        ["namespaces", namespace, "task-queues"] => queues::list(visit, namespace).await?,
        ["namespaces", namespace, "task-queues", queue] => queues::page(visit, namespace, queue).await?,
        ["namespaces", namespace, "actors"] => actors::list(visit, namespace, "").await?,
        ["namespaces", namespace, "actors", actor_type] => actors::list(visit, namespace, actor_type).await?,
        ["namespaces", namespace, "actors", actor_type, id] => actors::page(visit, namespace, actor_type, id).await?,
        ["namespaces", namespace, "schedules"] => schedules::list(visit, namespace).await?,
        ["namespaces", namespace, "schedules", id] => return schedules::page(visit, namespace, id).await,
        ["namespaces", namespace, "batch-operations"] => batches::list(visit, namespace).await?,
        ["namespaces", namespace, "batch-operations", id] => return batches::page(visit, namespace, id).await,
        ["namespaces", namespace, "workflows", workflow] => return execution::latest(visit, namespace, workflow).await,
        // Temporal's Web UI has separate tabs at these URLs.
        ["namespaces", namespace, "workflows", workflow, run]
        | [
            "namespaces",
            namespace,
            "workflows",
            workflow,
            run,
            "history" | "timeline" | "workers" | "pending-activities",
        ] => execution::page(visit, namespace, workflow, run).await?,
        ["namespaces", namespace, "workflows", workflow, run, "history.json"] => {
            return Ok(HandlerResult::Other(execution::download(visit, namespace, workflow, run).await?));
        }
        ["namespaces", namespace, "workflows", workflow, run, "events", event] => {
            execution::event(visit, (namespace, workflow, run), event).await?
        }
        ["namespaces", namespace, "workflows", workflow, run, action] => {
            return actions::page(visit, (namespace, workflow, run), action).await;
        }
        _ => return Err(PageError::NoPage),
    };
    Ok(page.into())
}

impl From<Page> for HandlerResult {
    fn from(page: Page) -> Self {
        Self::Page(page)
    }
}

impl From<PageResponse> for HandlerResult {
    fn from(reply: PageResponse) -> Self {
        Self::Other(reply)
    }
}
