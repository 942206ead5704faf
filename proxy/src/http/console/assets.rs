//! The console's files, embedded in the binary.

use crate::http::answer::HttpResponse;

const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";

macro_rules! assets {
    ($($media_type:expr => [$($name:literal),+ $(,)?]),+ $(,)?) => {
        &[$($((
            concat!("/ui/", $name),
            $media_type,
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/console/", $name)),
        )),+),+]
    };
}

/// The path, media type and content of each file.
const ASSETS: &[(&str, &str, &str)] = assets![
    "text/html; charset=utf-8" => ["index.html"],
    "image/svg+xml" => ["icon.svg"],
    "text/plain; charset=utf-8" => ["vendor/LICENSE"],
    STYLE => ["console.css", "vendor/uPlot.min.css"],
    SCRIPT => [
        "actions.mjs", "api.mjs", "charts.mjs", "dom.mjs", "format.mjs", "health.mjs", "main.mjs", "members.mjs",
        "metrics.mjs", "pages.mjs", "series.mjs", "shards.mjs", "sites.mjs", "slow-log.mjs", "storage.mjs", "timeline.mjs", "widgets.mjs",
        "clients.mjs", "commands.mjs", "configuration.mjs", "keys.mjs", "panel.mjs", "prompt.mjs", "ranking.mjs",
        "editing.mjs", "dialog.mjs", "text.mjs", "json.mjs", "values.mjs", "vendor/uPlot.iife.min.js",
    ],
];

/// The file at a path, if there is one.
pub(in crate::http) fn find(path: &str) -> Option<HttpResponse> {
    let path = if path.trim_end_matches('/') == "/ui" { "/ui/index.html" } else { path };
    let (_, media_type, content) = ASSETS.iter().find(|(known, ..)| *known == path)?;
    Some(HttpResponse::typed(media_type, (*content).to_owned()))
}

/// Whether a path names a file below `/ui`.
pub(in crate::http) fn contains(path: &str) -> bool {
    ASSETS.iter().any(|(known, ..)| *known == path)
}
