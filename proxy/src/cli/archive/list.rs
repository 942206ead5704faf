//! `raft-proxy archive list`.

use clap::ArgMatches;
use serde_json::{Value, json};

use crate::backup::archive::Archive;
use crate::backup::catalog::Catalog;
use crate::cli::Failure;
use crate::telemetry::utc::rfc3339;

pub(super) fn run(archive: &Archive, args: &ArgMatches) -> Result<(), Failure> {
    let names = archive.timelines()?;
    let catalogs = names.iter().map(|name| archive.catalog(name)).collect::<Result<Vec<_>, _>>()?;
    if args.get_flag("json") {
        println!("{:#}", catalogs.iter().map(as_json).collect::<Value>());
    } else if catalogs.is_empty() {
        println!("The destination has no backups.");
    } else {
        catalogs.iter().for_each(print);
    }
    Ok(())
}

fn as_json(catalog: &Catalog) -> Value {
    let backups = catalog.backups.iter().map(|(file, bytes)| {
        let path = file.path(&catalog.timeline);
        json!({ "index": file.point.index, "time": rfc3339(file.time_ms), "bytes": bytes, "path": path })
    });
    let spans = catalog.spans().into_iter().map(|span| {
        json!({
            "from_index": span.from.point.index,
            "from_time": rfc3339(span.from.time_ms),
            "to_index": span.end.index,
            "to_time": rfc3339(span.end_ms),
        })
    });
    json!({
        "timeline": catalog.timeline,
        "backups": backups.collect::<Value>(),
        "restorable": spans.collect::<Value>(),
    })
}

fn print(catalog: &Catalog) {
    println!("timeline {}", catalog.timeline);
    for (file, bytes) in &catalog.backups {
        println!("  backup      index {} at {}, {bytes} bytes", file.point.index, rfc3339(file.time_ms));
    }
    let mut reached = None;
    for span in catalog.spans() {
        let (first, last) = (span.from.point.index, span.end.index);
        if let Some(reached) = reached.replace(last).filter(|reached| reached + 1 < first) {
            println!("  gap         index {} to {}", reached + 1, first - 1);
        }
        let (from, to) = (rfc3339(span.from.time_ms), rfc3339(span.end_ms));
        println!("  restorable  index {first} to {last}, {from} to {to}");
    }
}
