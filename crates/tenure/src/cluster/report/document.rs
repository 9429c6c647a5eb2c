//! A report for people as headings, paragraphs, tables and plots, written as Markdown or as HTML.
//!
//! Paragraphs and cells are plain text, and are escaped here: no text of a user can become markup. The HTML
//! has no script, and loads nothing.

const STYLE: &str = include_str!("report.css");

/// A cell of at most this many bytes, such as a time, is not wrapped in HTML.
const SHORT_CELL_BYTES_MAX: usize = 24;

pub(super) struct Document {
    title: &'static str,
    blocks: Vec<Block>,
}

enum Block {
    Heading(&'static str),
    Text(String),
    Table {
        head: Vec<&'static str>,
        rows: Vec<Row>,
    },
    /// Only in HTML: a paragraph that stands out, with the count of missed objectives.
    Alert(String),
    /// Only in HTML. The tables have the same facts.
    Plot(Plot),
}

struct Row {
    cells: Vec<String>,
    /// The column with the result of an objective, and whether that is met.
    verdict: Option<(usize, bool)>,
}

/// A figure. Neither part contains text of a user.
pub(super) struct Plot {
    pub(super) caption: &'static str,
    pub(super) html: String,
}

impl Document {
    pub(super) fn new(title: &'static str) -> Self {
        Self { title, blocks: Vec::new() }
    }

    pub(super) fn heading(&mut self, heading: &'static str) {
        self.blocks.push(Block::Heading(heading));
    }

    pub(super) fn text(&mut self, text: String) {
        self.blocks.push(Block::Text(text));
    }

    /// Adds a table, or the word "None" if it has no rows.
    pub(super) fn table<const N: usize>(
        &mut self,
        head: [&'static str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        self.judged_table(head, 0, rows.into_iter().map(|cells| (None, cells)));
    }

    /// Adds a table whose rows have met an objective, missed it, or are not judged. HTML marks that in one
    /// column.
    pub(super) fn judged_table<const N: usize>(
        &mut self,
        head: [&'static str; N],
        column: usize,
        rows: impl IntoIterator<Item = (Option<bool>, [String; N])>,
    ) {
        let row = |(met, cells): (Option<bool>, [String; N])| Row {
            cells: cells.into(),
            verdict: met.map(|met| (column, met)),
        };
        let rows = Vec::from_iter(rows.into_iter().map(row));
        self.blocks.push(if rows.is_empty() {
            Block::Text("None.".into())
        } else {
            Block::Table { head: head.into(), rows }
        });
    }

    pub(super) fn alert(&mut self, text: String) {
        self.blocks.push(Block::Alert(text));
    }

    pub(super) fn plot(&mut self, plot: Option<Plot>) {
        self.blocks.extend(plot.map(Block::Plot));
    }

    pub(super) fn markdown(&self) -> String {
        let mut out = format!("# {}\n", self.title);
        for block in &self.blocks {
            match block {
                Block::Heading(heading) => out += &format!("\n## {heading}\n"),
                Block::Text(text) => out += &format!("\n{}\n", markdown(text)),
                Block::Table { head, rows } => {
                    out += &format!("\n| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len()));
                    for row in rows {
                        let cells: Vec<String> = row.cells.iter().map(|cell| markdown(cell)).collect();
                        out += &format!("| {} |\n", cells.join(" | "));
                    }
                }
                Block::Alert(_) | Block::Plot(_) => {}
            }
        }
        out
    }

    pub(super) fn html(&self) -> String {
        let title = self.title;
        let mut out = format!(
            "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
             <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
             <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
             <title>{title}</title>\n<style>{STYLE}</style>\n</head>\n<body>\n<h1>{title}</h1>\n"
        );
        for block in &self.blocks {
            match block {
                Block::Heading(heading) => out += &format!("<h2>{heading}</h2>\n"),
                Block::Text(text) => out += &format!("<p>{}</p>\n", html(text)),
                Block::Table { head, rows } => out += &html_table(head, rows),
                Block::Alert(text) => out += &format!("<p class=\"missed\"><b>{}</b></p>\n", html(text)),
                Block::Plot(Plot { caption, html }) => {
                    out += &format!("<figure>\n<figcaption>{caption}</figcaption>\n{html}\n</figure>\n");
                }
            }
        }
        out + "</body>\n</html>\n"
    }
}

fn html_table(head: &[&str], rows: &[Row]) -> String {
    // On a phone the style sheet puts the name of its column before each cell.
    let names = String::from_iter((1..).zip(head).map(|(number, name)| format!("--{number}:'{name}';")));
    let mut out =
        format!("<table style=\"{names}\">\n<thead><tr><th>{}</th></tr></thead>\n", head.join("</th><th>"));

    for Row { cells, verdict } in rows {
        out += match verdict {
            Some((_, true)) => "<tr class=\"met\">",
            Some((_, false)) => "<tr class=\"missed\">",
            None => "<tr>",
        };
        for (column, text) in cells.iter().enumerate() {
            out += &html_cell(text, verdict.is_some_and(|(judged, _)| judged == column));
        }
        out += "</tr>\n";
    }
    out + "</table>\n"
}

fn html_cell(text: &str, is_verdict: bool) -> String {
    let class = if text.len() <= SHORT_CELL_BYTES_MAX { " class=\"short\"" } else { "" };
    let content = if is_verdict { format!("<b>{}</b>", html(text)) } else { html(text) };
    format!("<td{class}>{content}</td>")
}

/// Escapes text between tags.
fn html(text: &str) -> String {
    text::printable(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Escapes text within a line. Markdown can contain HTML, so that is escaped too.
fn markdown(text: &str) -> String {
    let mut escaped = String::new();
    for character in html(text).chars() {
        if "\\`*_[]|~$".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// Formats a duration with at most two units, rounded down.
pub(super) fn duration(ms: u64) -> String {
    let seconds = ms / 1000;
    let (large, unit, small, small_unit) = match seconds {
        0 => return format!("{ms} ms"),
        1..60 => return format!("{seconds}.{} s", ms % 1000 / 100),
        60..3600 => (seconds / 60, "min", seconds % 60, "s"),
        3600..86_400 => (seconds / 3600, "h", seconds % 3600 / 60, "min"),
        _ => (seconds / 86_400, "d", seconds % 86_400 / 3600, "h"),
    };
    if small == 0 { format!("{large} {unit}") } else { format!("{large} {unit} {small} {small_unit}") }
}

/// Formats a share, rounded down: a missed objective must not look met.
pub(super) fn percent(share: f64) -> String {
    // The small summand keeps a share such as 0.9999, which has no exact binary form, from falling a step.
    format!("{:.4} %", (share * 1e6 + 1e-6).floor() / 1e4)
}
