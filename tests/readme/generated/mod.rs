//! Writes the reference from the declarations in the code: all between `<!-- generated: NAME -->` and `<!-- end -->` in a page.
//!
//! `QUORATE_BLESS=1 tests/run.sh readme::generated` updates the pages.

mod commands;
mod comments;
mod service_file;
mod signals;

use std::fs;

use quorate::rules::join;

use super::pages;
use crate::config::assert_golden;

const BEGIN: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";

fn generate(name: &str) -> String {
    match name {
        "commands" => commands::page(),
        "findings" => signals::findings() + &comments::rules(),
        "metrics" => signals::metrics() + &signals::alert_rules(),
        "service-file" => service_file::page(),
        "node-file" => comments::keys("Node file"),
        "cluster-file" => comments::keys("Cluster file"),
        "context-file" => comments::keys("Context file").replace("## ", "### "),
        _ => panic!("nothing generates {name}"),
    }
}

/// The page with `content` between each pair of marks.
fn filled(page: &str, content: impl Fn(&str) -> String) -> String {
    let mut parts = page.split(BEGIN);
    let mut text = parts.next().unwrap().to_owned();
    for part in parts {
        let (name, _) = part.split_once(" -->").unwrap();
        let (_, rest) = part.split_once(END).unwrap();
        text.extend([BEGIN, name, " -->\n", &content(name), "\n", END, rest]);
    }
    text
}

fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let row = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.replace('|', r"\|").replace('\n', " "));
        format!("| {} |\n", cells.join(" | "))
    };
    let rows = join(rows.into_iter().map(row), "");
    format!("\n| {} |\n|{}\n{rows}", head.join(" | "), "---|".repeat(N))
}

#[test]
fn the_reference_is_that_of_the_code() {
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        if text.contains(BEGIN) {
            assert_golden(page.to_str().unwrap(), &filled(&text, generate));
        }
    }
}

/// Every round of work adds to a manual. To add more, take something out.
#[test]
fn the_written_part_has_at_most_30_000_words() {
    let words = |page| {
        let written = filled(&fs::read_to_string(page).unwrap(), |_| String::new());
        let words = written.split_whitespace();
        words
            .filter(|it| it.contains(char::is_alphanumeric))
            .count()
    };
    let words: usize = pages().map(words).sum();
    println!("TABLE: the manual has {words} written words");
    assert!((10_000..=30_000).contains(&words), "{words}");
}

#[test]
fn only_two_pages_speak_of_earlier_releases() {
    for page in pages().filter(|it| !it.ends_with("upgrades.md") && !it.ends_with("changelog.md")) {
        let written = filled(&fs::read_to_string(&page).unwrap(), |_| String::new());
        let written = written.replace("`quoratectl cluster version ", "");
        for words in ["cluster version", " 0.1.0", " 0.2.0", " 0.3.0"] {
            let has_them = written.to_lowercase().contains(words);
            assert!(!has_them, "{} says `{words}`", page.display());
        }
    }
}
