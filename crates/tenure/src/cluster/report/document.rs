//! A report for people as headings, paragraphs, tables and plots, written as Markdown or as HTML.
//!
//! Paragraphs and cells are plain text, and are escaped here: no text of a user can become markup. The HTML has no script, and
//! loads nothing.

const STYLE: &str = "body{font:15px/1.5 system-ui,sans-serif;color:#1f2328;background:#fff;max-width:60rem;margin:2rem auto;padding:0 1rem}\
h2{margin-top:2rem}table{border-collapse:collapse;width:100%;margin:1rem 0}\
th,td{text-align:left;vertical-align:top;padding:.3rem .6rem;border-bottom:1px solid #d0d7de;overflow-wrap:anywhere}\
th,.short{white-space:nowrap}figure{margin:1.5rem 0}figcaption{color:#59636e}svg{width:100%;height:auto}";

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
        rows: Vec<Vec<String>>,
    },
    /// Only in HTML. The tables have the same facts.
    Plot(Plot),
}

/// A figure. Neither part contains text of a user.
pub(super) struct Plot {
    pub(super) caption: &'static str,
    pub(super) svg: String,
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
        let rows: Vec<Vec<String>> = rows.into_iter().map(Vec::from).collect();
        self.blocks.push(if rows.is_empty() {
            Block::Text("None.".into())
        } else {
            Block::Table { head: head.into(), rows }
        });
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
                        let cells: Vec<String> = row.iter().map(|cell| markdown(cell)).collect();
                        out += &format!("| {} |\n", cells.join(" | "));
                    }
                }
                Block::Plot(_) => {}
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
                Block::Table { head, rows } => {
                    out += &format!("<table>\n<tr><th>{}</th></tr>\n", head.join("</th><th>"));
                    for row in rows {
                        out += &format!(
                            "<tr>{}</tr>\n",
                            row.iter().map(|cell| html_cell(cell)).collect::<String>()
                        );
                    }
                    out += "</table>\n";
                }
                Block::Plot(Plot { caption, svg }) => {
                    out += &format!("<figure>\n{svg}\n<figcaption>{caption}</figcaption>\n</figure>\n");
                }
            }
        }
        out + "</body>\n</html>\n"
    }
}

fn html_cell(text: &str) -> String {
    let class = if text.len() <= SHORT_CELL_BYTES_MAX { " class=\"short\"" } else { "" };
    format!("<td{class}>{}</td>", html(text))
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
