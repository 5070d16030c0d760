//! What a browser loads of the status page.

use std::io::{BufRead, BufReader, Read};

use crate::common::cluster::{Node, SOON};

/// The bytes that a browser gets for the overview, with headers and without compression: the page, its files and the first event.
pub fn first_screen(node: &Node) -> usize {
    let fetch = |path: &str| {
        let mut answer = String::new();
        node.get(path, "")
            .read_to_string(&mut answer)
            .expect("an answer");
        assert_eq!(answer.split(' ').nth(1), Some("200"), "{path}");
        answer
    };
    let page = fetch("/");
    let is_file = |text: &&str| matches!(text.rsplit_once('.'), Some((_, "css" | "js" | "svg")));
    let files = page.split('"').filter(is_file);
    let mut bytes = page.len();
    bytes += files
        .map(|file| fetch(&format!("/{file}")).len())
        .sum::<usize>();

    let events = node.get("/overview", "");
    events.set_read_timeout(Some(SOON)).expect("a timeout");
    for line in BufReader::new(events).split(b'\n') {
        let line = line.expect("an event");
        bytes += line.len() + 1;
        if line.starts_with(b"data:") {
            return bytes;
        }
    }
    panic!("the overview sent no event");
}
