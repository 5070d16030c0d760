//! What stands in the comments of the code: the keys above their readers, and the rules above their names.
//!
//! A reader declares its table under a heading such as ``# Node file: `timing` ``. `reference.rs` holds the keys against the reader.

use std::fs;

use super::table;
use crate::readme::{read, root};

/// Each heading of this file of settings, with its text.
fn sections(file: &str) -> Vec<(String, String)> {
    let mut sources = vec![];
    crate::tidy::collect(&root().join("src"), &mut sources);
    let mut sections = vec![];
    for source in sources {
        let code = fs::read_to_string(source).unwrap_or_default();
        for part in code.split(&format!("/// # {file}: ")).skip(1) {
            let mut lines = part.lines();
            let heading = lines.next().unwrap().to_owned();
            let comment = lines.map_while(|line| line.trim().strip_prefix("///"));
            let text = comment.map(str::trim_start).collect::<Vec<_>>().join("\n");
            sections.push((heading, text.trim().to_owned()));
        }
    }
    sections
}

/// The tables come in the order in which the top one names them, and each before those within it.
pub fn keys(file: &str) -> String {
    let mut sections = sections(file);
    let top = sections.iter().find(|(it, _)| it.contains("`top`"));
    let top = top.map(|(_, text)| text.clone()).unwrap_or_default();
    sections.sort_by_cached_key(|(heading, _)| {
        let mut quoted = heading.split('`').skip(1).step_by(2).map(str::to_owned);
        let (path, kind) = (quoted.next().unwrap_or_default(), quoted.next());
        let first = path.split('.').next().unwrap();
        let place = top.find(&format!("\n| `{first}` |"));
        (place, kind, path, heading.clone())
    });

    let section = |(heading, text): (String, String)| {
        let is_inner = heading.contains("of type") || heading.replace(".NAME`", "").contains('.');
        let level = if is_inner { "###" } else { "##" };
        format!("\n{level} {heading}\n\n{text}\n")
    };
    sections.into_iter().map(section).collect()
}

pub fn rules() -> String {
    let code = read("src/rules/decision/rules.rs");
    let (_, list) = code.split_once("\nrules! {").unwrap();
    let (list, _) = list.split_once("\n}").unwrap();
    let rows = list.split("\",").filter_map(|rule| {
        let (comment, name) = rule.rsplit_once('"')?;
        let lines = comment
            .lines()
            .filter_map(|it| it.trim().strip_prefix("/// "));
        Some([format!("`{name}`"), lines.collect::<Vec<_>>().join(" ")])
    });
    "\n## Rules\n\n`explain` shows them, and `switch start --override` takes their names.\n"
        .to_owned()
        + &table(["rule", "passes when"], rows)
}
