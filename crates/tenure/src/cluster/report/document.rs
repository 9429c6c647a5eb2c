//! A report for people as headings, paragraphs, tables and plots, written as Markdown or as HTML.
//!
//! Paragraphs and cells are plain text, and are escaped here: no text of a user can become markup. The HTML
//! has no script, and loads nothing. A table can have thousands of rows, so each is written at once.

use text::{push_html, push_markdown};

const STYLE: &str = include_str!("report.css");

/// A cell of at most this many bytes, such as a time, is not wrapped in HTML.
const SHORT_CELL_BYTES_MAX: usize = 24;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Markup {
    Markdown,
    Html,
}

pub(super) struct Document {
    markup: Markup,
    out: String,
}

/// A figure. Neither part contains text of a user.
pub(super) struct Plot {
    pub(super) caption: &'static str,
    pub(super) html: String,
}

impl Document {
    pub(super) fn new(title: &'static str, markup: Markup) -> Self {
        let out = match markup {
            Markup::Markdown => format!("# {title}\n"),
            Markup::Html => html_start(title),
        };
        Self { markup, out }
    }

    pub(super) fn heading(&mut self, heading: &'static str) {
        self.out += &match self.markup {
            Markup::Markdown => format!("\n## {heading}\n"),
            Markup::Html => format!("<h2>{heading}</h2>\n"),
        };
    }

    pub(super) fn text(&mut self, text: &str) {
        match self.markup {
            Markup::Markdown => self.enclose("\n", text, "\n"),
            Markup::Html => self.enclose("<p>", text, "</p>\n"),
        }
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
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() {
            return self.text("None.");
        }

        match self.markup {
            Markup::Markdown => {
                self.out += &format!("\n| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
                for (_, cells) in rows {
                    self.markdown_row(&cells);
                }
            }
            Markup::Html => {
                self.out += &html_table_start(&head);
                for (met, cells) in rows {
                    self.html_row(&cells, met, column);
                }
                self.out += "</table>\n";
            }
        }
    }

    /// Adds a paragraph that stands out, only in HTML.
    pub(super) fn alert(&mut self, text: &str) {
        if self.markup == Markup::Html {
            self.enclose("<p class=\"missed\"><b>", text, "</b></p>\n");
        }
    }

    /// Draws a plot, only in HTML. The tables have the same facts.
    pub(super) fn plot(&mut self, draw: impl FnOnce() -> Option<Plot>) {
        if self.markup == Markup::Html
            && let Some(Plot { caption, html }) = draw()
        {
            self.out += &format!("<figure>\n<figcaption>{caption}</figcaption>\n{html}\n</figure>\n");
        }
    }

    pub(super) fn finish(self) -> String {
        match self.markup {
            Markup::Markdown => self.out,
            Markup::Html => self.out + "</body>\n</html>\n",
        }
    }

    fn markdown_row(&mut self, cells: &[String]) {
        for cell in cells {
            self.enclose("| ", cell, " ");
        }
        self.out += "|\n";
    }

    fn html_row(&mut self, cells: &[String], met: Option<bool>, judged_column: usize) {
        self.out += match met {
            Some(true) => "<tr class=\"met\">",
            Some(false) => "<tr class=\"missed\">",
            None => "<tr>",
        };
        for (column, cell) in cells.iter().enumerate() {
            self.out += if cell.len() <= SHORT_CELL_BYTES_MAX { "<td class=\"short\">" } else { "<td>" };
            if met.is_some() && column == judged_column {
                self.enclose("<b>", cell, "</b></td>");
            } else {
                self.enclose("", cell, "</td>");
            }
        }
        self.out += "</tr>\n";
    }

    /// Writes an escaped text between two pieces of markup.
    fn enclose(&mut self, before: &'static str, text: &str, after: &'static str) {
        self.out += before;
        match self.markup {
            Markup::Markdown => push_markdown(&mut self.out, text),
            Markup::Html => push_html(&mut self.out, text),
        }
        self.out += after;
    }
}

fn html_start(title: &str) -> String {
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{title}</title>\n<style>{STYLE}</style>\n</head>\n<body>\n<h1>{title}</h1>\n"
    )
}

fn html_table_start(head: &[&str]) -> String {
    // On a phone the style sheet puts the name of its column before each cell.
    let names = String::from_iter((1..).zip(head).map(|(number, name)| format!("--{number}:'{name}';")));
    format!("<table style=\"{names}\">\n<thead><tr><th>{}</th></tr></thead>\n", head.join("</th><th>"))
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
