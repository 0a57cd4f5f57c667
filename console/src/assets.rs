//! Static assets: a stylesheet, a script and a favicon.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::LazyLock,
};

use crate::reply::PageResponse;

const STYLES: &[u8] = include_bytes!("../assets/console.css");
const SCRIPT: &[u8] = include_bytes!("../assets/console.js");
const ICON: &[u8] = include_bytes!("../assets/icon.svg");

/// A hash of the assets. It is part of their URLs, so browsers can cache them forever.
static EDITION: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    (STYLES, SCRIPT, ICON).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
});

/// The URL of an asset.
pub(crate) fn address(file: &str) -> String {
    format!("/assets/{}/{file}", *EDITION)
}

/// The asset at a path, if any.
pub(crate) fn find(path: &[String]) -> Option<PageResponse> {
    match path {
        [assets, _, file] if assets == "assets" => match file.as_str() {
            "console.css" => Some(PageResponse::asset("text/css; charset=utf-8", STYLES)),
            "console.js" => Some(PageResponse::asset("text/javascript; charset=utf-8", SCRIPT)),
            "icon.svg" => Some(PageResponse::asset("image/svg+xml", ICON)),
            _ => None,
        },
        _ => None,
    }
}
