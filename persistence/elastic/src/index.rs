//! Creates and inspects the index, and adds missing fields.

use http::{Method, StatusCode};
use perdure_persistence::{Operation, StoreResult};
use serde_json::{Map, Value, json};

use crate::{
    client::{ContentType, ElasticClient, HttpResponse, RequestError},
    fields::{self, IndexFields},
    open::ElasticOpenError,
};

/// How long the server keeps tombstones, so that an abandoned write cannot resurrect a run.
const REMOVED_KEPT: &str = "10m";

/// The oldest supported Elasticsearch version.
const OLDEST: (u64, u64) = (7, 10);

/// An index that is being opened.
pub(crate) struct Index<'a> {
    pub(crate) client: &'a ElasticClient,
    pub(crate) name: &'a str,
    /// The addresses, for messages.
    pub(crate) server: &'a str,
}

impl Index<'_> {
    /// Creates the index if it is missing, checks it against Temporal's template and returns its fields.
    pub(crate) async fn open(&self) -> Result<IndexFields, ElasticOpenError> {
        self.check_version().await?;
        let path = format!("/{}", self.name);
        let mut found = self.ask(Method::GET, &path, None).await?;
        if found.status == StatusCode::NOT_FOUND {
            // If the index is deleted, the next write recreates it. The template restores its mapping, if this user may
            // install one.
            let mut template = definition();
            template["index_patterns"] = json!([self.name]);
            self.ask(Method::PUT, &format!("/_template{path}"), Some(&template)).await?;
            let made = self.ask(Method::PUT, &path, Some(&definition())).await?;
            // Another node may have created it first.
            if made.status != StatusCode::BAD_REQUEST || !made.reason().starts_with("resource_already_exists") {
                self.accepted(made)?;
            }
            found = self.ask(Method::GET, &path, None).await?;
        }
        let found = self.accepted(found)?;
        let found = only(&found);
        let lacking = self.lacking(&IndexFields::of(&found["mappings"]["properties"]))?;
        if !lacking.is_empty() {
            let mapping = json!({"dynamic": "false", "properties": lacking});
            self.accepted(self.ask(Method::PUT, &format!("{path}/_mapping"), Some(&mapping)).await?)?;
        }
        if found["settings"]["index"]["gc_deletes"].is_null() {
            let settings = json!({"index": {"gc_deletes": REMOVED_KEPT}});
            self.accepted(self.ask(Method::PUT, &format!("{path}/_settings"), Some(&settings)).await?)?;
        }
        let loaded = load(self.client, self.name, Operation::ListVisibility).await;
        loaded.map_err(|error| ElasticOpenError::Failed { server: self.server.to_owned(), reason: error.message })
    }

    /// Returns the names of missing fields and settings, or `None` if there is no index. Changes nothing.
    pub(crate) async fn inspect(&self) -> Result<Option<Vec<String>>, ElasticOpenError> {
        self.check_version().await?;
        let found = self.ask(Method::GET, &format!("/{}", self.name), None).await?;
        if found.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let found = self.accepted(found)?;
        let found = only(&found);
        let fields =
            self.lacking(&IndexFields::of(&found["mappings"]["properties"]))?.into_iter().map(|(field, _)| field);
        let setting = found["settings"]["index"]["gc_deletes"].is_null().then(|| "index.gc_deletes".to_owned());
        Ok(Some(fields.chain(setting).collect()))
    }

    async fn check_version(&self) -> Result<(), ElasticOpenError> {
        let server = self.server.to_owned();
        let about = self.accepted(self.ask(Method::GET, "/", None).await?)?;
        let Some(found) = about["version"]["number"].as_str() else { return Err(ElasticOpenError::Foreign { server }) };
        let mut parts = found.split('.').map(|part| part.parse().unwrap_or_default());
        let version = (parts.next().unwrap_or(0), parts.next().unwrap_or(0));
        let is_opensearch = about["version"]["distribution"] == "opensearch";
        if is_opensearch || version >= OLDEST {
            Ok(())
        } else {
            Err(ElasticOpenError::TooOld { server, found: found.to_owned() })
        }
    }

    /// The standard fields that the index lacks. A field of the wrong type is an error.
    fn lacking(&self, there: &IndexFields) -> Result<Map<String, Value>, ElasticOpenError> {
        let mut lacking = Map::new();
        for (field, definition) in fields::standard() {
            let expected = definition["type"].as_str().unwrap_or_default();
            match there.type_of(&field) {
                None => drop(lacking.insert(field, definition)),
                Some(found) if found == expected => {}
                Some(found) => {
                    return Err(ElasticOpenError::OtherFields {
                        index: self.name.to_owned(),
                        found: found.to_owned(),
                        expected: expected.to_owned(),
                        field,
                    });
                }
            }
        }
        Ok(lacking)
    }

    async fn ask(&self, method: Method, path: &str, body: Option<&Value>) -> Result<HttpResponse, ElasticOpenError> {
        let body = body.map(Value::to_string).unwrap_or_default();
        self.client.send(method, path, ContentType::Json, body.into()).await.map_err(|failure| self.away(&failure))
    }

    fn away(&self, failure: &RequestError) -> ElasticOpenError {
        ElasticOpenError::Away { server: self.server.to_owned(), reason: failure.reason().to_owned() }
    }

    fn accepted(&self, answer: HttpResponse) -> Result<Value, ElasticOpenError> {
        let (server, reason) = (self.server.to_owned(), answer.reason());
        match answer.status {
            status if status.is_success() => Ok(answer.body),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Err(ElasticOpenError::Refused { server, index: self.name.to_owned(), reason })
            }
            StatusCode::TOO_MANY_REQUESTS => Err(ElasticOpenError::Away { server, reason }),
            status if status.is_server_error() => Err(ElasticOpenError::Away { server, reason }),
            _ => Err(ElasticOpenError::Failed { server, reason }),
        }
    }
}

/// Extracts the only index from a response. It is keyed by the index's name, even if an alias was requested.
fn only(answer: &Value) -> &Value {
    answer.as_object().and_then(|indices| indices.values().next()).unwrap_or(&Value::Null)
}

/// Fetches the index's current fields on behalf of `operation`.
pub(crate) async fn load(client: &ElasticClient, index: &str, operation: Operation) -> StoreResult<IndexFields> {
    let answer = client.send(Method::GET, &format!("/{index}/_mapping"), ContentType::Json, Default::default()).await;
    let body = answer.map_err(|failure| failure.of(operation))?.checked(operation)?;
    Ok(IndexFields::of(&only(&body)["mappings"]["properties"]))
}

/// The definition of a new index, as in Temporal's template: sorted in list order and never search-idle.
fn definition() -> Value {
    json!({
        "settings": {"index": {
            "number_of_shards": 1,
            "number_of_replicas": 0,
            "auto_expand_replicas": "0-2",
            "search.idle.after": "365d",
            "sort.field": ["CloseTime", "StartTime", "RunId"],
            "sort.order": ["desc", "desc", "desc"],
            "sort.missing": ["_first", "_first", "_first"],
            "gc_deletes": REMOVED_KEPT,
        }},
        "mappings": {"dynamic": "false", "properties": fields::standard()},
    })
}
