//! RPCs about namespaces: the namespace service answers them.

use perdure_kernel::ServiceResult;
use perdure_proto::api::workflowservice as ws;

use crate::{
    access::{Authorized, unauthorized},
    call::{Call, Shared},
};

pub(super) async fn register_namespace(
    shared: &Shared,
    _call: Call<()>,
    request: ws::RegisterNamespaceRequest,
) -> ServiceResult<ws::RegisterNamespaceResponse> {
    shared.namespaces.register(request).await
}

pub(super) async fn describe_namespace(
    shared: &Shared,
    _call: Call<()>,
    request: ws::DescribeNamespaceRequest,
) -> ServiceResult<ws::DescribeNamespaceResponse> {
    if shared.test.is_some() && !request.namespace.is_empty() {
        // Workers call this first. A test server may create the namespace here; the call below reports any error.
        let _ = shared.by_name(&request.namespace).await;
    }
    shared.namespaces.describe(request).await
}

pub(super) async fn list_namespaces(
    shared: &Shared,
    call: Call<()>,
    mut request: ws::ListNamespacesRequest,
) -> ServiceResult<ws::ListNamespacesResponse> {
    loop {
        let mut page = shared.namespaces.list(request.clone()).await?;
        let mut readable = Vec::with_capacity(page.namespaces.len());
        for namespace in page.namespaces {
            let name = namespace.namespace_info.as_ref().map_or("", |info| &info.name);
            if shared.access.may_read(&call.pass, name).await? {
                readable.push(namespace);
            }
        }
        let last = page.next_page_token.is_empty();
        if !readable.is_empty() || (last && matches!(call.pass, Authorized::Everything)) {
            page.namespaces = readable;
            return Ok(page);
        }
        if last {
            return Err(unauthorized());
        }
        // Clients treat an empty page as the last one.
        request.next_page_token = page.next_page_token;
    }
}

pub(super) async fn update_namespace(
    shared: &Shared,
    _call: Call<()>,
    request: ws::UpdateNamespaceRequest,
) -> ServiceResult<ws::UpdateNamespaceResponse> {
    shared.namespaces.update(request).await
}

pub(super) async fn deprecate_namespace(
    shared: &Shared,
    _call: Call<()>,
    request: ws::DeprecateNamespaceRequest,
) -> ServiceResult<ws::DeprecateNamespaceResponse> {
    shared.namespaces.deprecate(request).await
}
