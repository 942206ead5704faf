//! The Markdown output. Each row is printed as soon as it is measured.

/// The bound that a measured value must keep.
#[derive(Clone, Copy)]
pub(super) enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

/// One measured row.
pub(super) struct Measured {
    /// The cells between the row's name and its value.
    pub details: Vec<String>,
    /// The value that is compared with the target.
    pub value: f64,
}

/// The tables of a run, and the count of their results.
#[derive(Default)]
pub(super) struct Table {
    /// Printed before the first row, so that a part without selected rows prints nothing.
    heading: Option<String>,
    details: usize,
    met: usize,
    missed: usize,
    failed: usize,
}

impl Table {
    /// Starts a table. The last column names the value that is compared with the target.
    pub(super) fn start(&mut self, title: &str, columns: &[&str]) {
        let (names, rules) = (columns.join(" | "), "--:|".repeat(columns.len()));
        self.heading =
            Some(format!("\n### {title}\n\n| row | {names} | target | result |\n|---|{rules}--:|---|"));
        self.details = columns.len() - 1;
    }

    /// Prints a row, or the reason why it could not be measured.
    pub(super) fn row(&mut self, name: &str, bound: Bound, measured: Result<Measured, String>) {
        if let Some(heading) = self.heading.take() {
            println!("{heading}");
        }
        let target = match bound {
            Bound::AtMost(limit) => format!("≤ {limit}"),
            Bound::AtLeast(limit) => format!("≥ {limit}"),
        };
        let Measured { details, value } = match measured {
            Ok(measured) => measured,
            Err(error) => {
                self.failed += 1;
                return println!(
                    "| {name} |{} | {target} | **failed**: {error} |",
                    " |".repeat(self.details)
                );
            }
        };
        let is_met = match bound {
            Bound::AtMost(limit) => value <= limit,
            Bound::AtLeast(limit) => value >= limit,
        };
        *(if is_met { &mut self.met } else { &mut self.missed }) += 1;
        let result = if is_met { "met" } else { "**missed**" };
        println!("| {name} | {} | {} | {target} | {result} |", details.join(" | "), figure(value));
    }

    /// Prints the summary. Returns whether there were rows and all of them could be measured.
    pub(super) fn finish(self) -> bool {
        println!("\n{} met, {} missed, {} failed.", self.met, self.missed, self.failed);
        self.failed == 0 && self.met + self.missed > 0
    }
}

/// A number with about three significant digits.
pub(super) fn figure(value: f64) -> String {
    let decimals = [100.0, 10.0, 1.0].iter().filter(|limit| value < **limit).count();
    format!("{value:.decimals$}")
}
