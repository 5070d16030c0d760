//! The reference has every key, route and field that the code has.
//!
//! The keys come from the readers themselves: each answers an unknown key with the list of those that it knows.

use std::collections::{BTreeMap, BTreeSet};

use quorate::service_file::{self, schema};
use quorate::settings::diagnostic::Problems;

use super::read;

/// No key is near it, so the answer is a list and not a guess.
const UNKNOWN: &str = "zzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzz";
/// Stands for the names that users choose.
const NAME: &str = "NAME";

/// A table, and the `type` that it or one above it has.
type Place = (Vec<String>, Option<String>);
type Reader = fn(&str) -> Option<Problems>;

/// The hint about `key` in the table, when the file has only that.
fn hint(
    reader: Reader,
    (path, kind): &Place,
    key: &str,
    value: &str,
    sibling: Option<&str>,
) -> Option<String> {
    let path: Vec<_> = path.iter().map(|step| step.replace(NAME, "name")).collect();
    let mut text = format!(
        "{} = {value}\n",
        [&path[..], &[key.to_owned()]].concat().join(".")
    );
    if let Some(kind) = kind {
        text += &format!("{}.type = '{kind}'\n", path[..2].join("."));
    }
    if let Some(sibling) = sibling {
        text += &format!("{}.{sibling} = 'X'\n", path.join("."));
    }
    let problems = reader(&text)?;
    let found = problems
        .iter()
        .find(|problem| problem.path.to_string().ends_with(key) && problem.hint.is_some());
    found?.hint.clone()
}

fn words_after(prefix: &str, hint: Option<String>) -> Option<Vec<String>> {
    let list = hint?
        .strip_prefix(prefix)?
        .replace(" and ", ", ")
        .replace('"', "");
    Some(list.split(", ").map(str::to_owned).collect())
}

/// The keys of every table in and below this one.
fn discover(reader: Reader, place: &Place, found: &mut BTreeMap<Place, Vec<String>>) {
    let (path, kind) = place;
    let below = |step: &str| ([&path[..], &[step.to_owned()]].concat(), kind.clone());
    let known = |sibling: Option<&str>| {
        words_after(
            "the keys here are ",
            hint(reader, place, UNKNOWN, "1", sibling),
        )
    };
    if let Some(mut keys) = known(None) {
        // One secret may choose another set of keys, as `client_id` does at OVH.
        let secrets: Vec<_> = keys
            .iter()
            .filter(|key| key.ends_with("_env"))
            .cloned()
            .collect();
        keys.extend(
            secrets
                .iter()
                .flat_map(|secret| known(Some(secret)).unwrap_or_default()),
        );
        keys.sort();
        keys.dedup();
        for key in &keys {
            discover(reader, &below(key), found);
        }
        found.insert(place.clone(), keys);
    } else if path.last().is_some_and(|step| step != NAME) {
        discover(reader, &below(NAME), found);
    } else if kind.is_none() {
        for kind in words_after(
            "the types are ",
            hint(reader, place, "type", "'none'", None),
        )
        .unwrap_or_default()
        {
            discover(reader, &(path.clone(), Some(kind)), found);
        }
    }
}

fn keys(reader: Reader) -> BTreeMap<Place, Vec<String>> {
    let mut found = BTreeMap::new();
    discover(reader, &(vec![], None), &mut found);
    found
}

fn quoted(text: &str) -> Vec<String> {
    text.split('`')
        .skip(1)
        .step_by(2)
        .map(str::to_owned)
        .collect()
}

/// The keys in the first column under each heading, by the words that the heading quotes.
fn documented(page: &str) -> BTreeMap<Vec<String>, BTreeSet<String>> {
    let (mut sections, mut heading) = (BTreeMap::<_, BTreeSet<_>>::new(), vec![]);
    for line in read(&format!("deploy/guide/{page}")).lines() {
        if line.starts_with("##") {
            heading = quoted(line);
        } else if let Some(row) = line.strip_prefix('|') {
            sections
                .entry(heading.clone())
                .or_default()
                .extend(quoted(row.split('|').next().unwrap()));
        }
    }
    sections
}

/// Returns how many keys there are.
fn compare(page: &str, found: &BTreeMap<Place, Vec<String>>) -> usize {
    let sections = documented(page);
    let (mut missing, mut count) = (vec![], 0);
    for ((path, kind), keys) in found {
        let table = if path.is_empty() {
            "top".to_owned()
        } else {
            path.join(".")
        };
        let headings = [
            vec![table.clone()],
            [table.clone()].into_iter().chain(kind.clone()).collect(),
        ];
        let rows: BTreeSet<_> = headings
            .iter()
            .filter_map(|heading| sections.get(heading))
            .flatten()
            .collect();
        // A secret's own name is known only to refuse it.
        for key in keys
            .iter()
            .filter(|key| !keys.contains(&format!("{key}_file")))
        {
            count += 1;
            if !rows.contains(key) {
                missing.push(format!("{table}.{key} {kind:?}"));
            }
        }
        let own = sections.get(&headings[1]).into_iter().flatten();
        missing.extend(
            own.filter(|row| !keys.contains(row))
                .map(|row| format!("the code has no {table}.{row} {kind:?}")),
        );
    }
    assert!(
        missing.is_empty(),
        "{page} and the code differ: {missing:#?}"
    );
    count
}

fn service_keys() -> BTreeMap<Place, Vec<String>> {
    keys(|text| service_file::parse(text).err())
}

#[test]
fn every_key_of_the_three_files_is_in_the_reference() {
    let service = service_keys();
    assert!(compare("service-file.md", &service) > 70);

    let mut node = keys(|text| quorate::config::parse(text, &|_| None).err());
    // A control is a probe, and the page says so.
    let probe = &service[&(vec!["region".to_owned(), "probe".to_owned()], None)];
    assert_eq!(&node[&(vec!["control".to_owned()], None)], probe);
    node.retain(|(path, _), _| path.first().is_none_or(|first| first != "control"));
    // The page has one table for the three requests of an action.
    let request = |verb: &str| (["action", NAME, verb].map(str::to_owned).to_vec(), None);
    for verb in ["run", "done"] {
        assert_eq!(
            node.remove(&request(verb)).unwrap(),
            node[&request("check")]
        );
    }
    assert!(compare("node-file.md", &node) > 200);

    assert!(
        compare(
            "cluster-file.md",
            &keys(|text| quorate::client::context::parse(text).err())
        ) > 5
    );
}

#[test]
fn the_schema_has_every_key_and_the_reader_s_defaults() {
    let plain = include_str!("../fixtures/services/design.toml");
    let plain: toml::Table = plain[..plain.find("[policy]").unwrap()]
        .replace(r#", interval = "2s", timeout = "1s""#, "")
        .parse()
        .unwrap();
    let service =
        |file: &toml::Table| service_file::parse(&file.to_string()).map(|(service, _)| service);
    let mut defaults = 0;
    for ((path, _), keys) in service_keys()
        .into_iter()
        .filter(|((path, _), _)| !path.iter().any(|step| step == NAME))
    {
        for key in &keys {
            let whole: Vec<&str> = path.iter().chain([key]).map(String::as_str).collect();
            let described =
                schema::describe(&whole).unwrap_or_else(|| panic!("the schema lacks {whole:?}"));
            assert!(
                described["description"].is_string(),
                "{whole:?} has no description"
            );

            // A file that writes a default says the same as one without.
            let Some(default) = described.get("default") else {
                continue;
            };
            let mut file = plain.clone();
            let table = match whole[..] {
                [_] => &mut file,
                // The state keeps it as it is written, and its default is applied later.
                ["policy", "max_publication" | "lease"] => continue,
                ["policy", _] => file
                    .entry("policy")
                    .or_insert(toml::Table::new().into())
                    .as_table_mut()
                    .unwrap(),
                ["region", "probe", _] => file["region"][0]["probe"].as_table_mut().unwrap(),
                _ => continue,
            };
            table.insert(key.clone(), toml::Value::try_from(default).unwrap());
            // Some keys belong to other kinds of probe.
            if let Ok(explicit) = service(&file) {
                assert_eq!(explicit, service(&plain).unwrap(), "{whole:?} = {default}");
                defaults += 1;
            }
        }
    }
    assert!(defaults > 10, "{defaults}");
}

#[test]
#[ignore = "tier: changed"]
fn a_validator_accepts_the_examples_and_refuses_a_misspelt_key() {
    let Some(python) = crate::common::python::environment(&["jsonschema==4.26.0"]) else {
        return;
    };
    let script = r#"
import json, sys, tomllib, jsonschema
schema = json.load(open("deploy/service.schema.json"))
jsonschema.Draft7Validator.check_schema(schema)
validator = jsonschema.Draft7Validator(schema)
for name in sys.argv[1:]:
    text = open(name).read()
    validator.validate(tomllib.loads(text))
    assert not validator.is_valid(tomllib.loads(text.replace("\nttl =", "\nttk ="))), name
"#;
    let files = [
        "deploy/service.toml.example",
        "tests/fixtures/services/design.toml",
        "tests/fixtures/services/every-key.toml",
    ];
    let mut command = std::process::Command::new(python.join("python"));
    let output = command
        .args(["-c", script])
        .args(files)
        .current_dir(super::root())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// The sources in a directory and below it, without their tests.
pub fn sources(directory: &std::path::Path) -> String {
    let files = std::fs::read_dir(directory)
        .unwrap()
        .map(|file| file.unwrap().path());
    let code = |file: std::path::PathBuf| match std::fs::read_to_string(&file) {
        Ok(text) => text.split("#[cfg(test)]").next().unwrap().to_owned(),
        Err(_) => sources(&file),
    };
    files.map(code).collect()
}

#[test]
fn every_route_is_in_the_reference() {
    let (code, page) = (
        sources(&super::root().join("src/api")),
        read("deploy/guide/http.md"),
    );
    let of_page = read("src/api/page/mod.rs");
    let routes: Vec<_> = code
        .split(".route(")
        .skip(1)
        .filter_map(|call| call.trim_start().strip_prefix('"')?.split('"').next())
        // The page has a table of its files.
        .chain(
            of_page
                .split('"')
                .filter(|text| text.starts_with('/') && !text.contains(' ')),
        )
        .collect();
    assert!(routes.len() > 10, "{routes:?}");
    for route in routes {
        assert!(
            page.contains(&format!("`{route}`")),
            "http.md lacks {route}"
        );
    }
}

#[test]
fn every_field_of_the_provider_protocol_is_in_the_reference() {
    let (code, page) = (
        read("src/providers/custom/protocol.rs"),
        read("deploy/guide/provider-protocol.md"),
    );
    let code = &code[code.find("\nuse ").unwrap()..code.find("#[cfg(test)]").unwrap_or(code.len())];
    let is_word =
        |word: &&str| !word.is_empty() && word.bytes().all(|c| c.is_ascii_lowercase() || c == b'_');
    // What is sent stands in quotes, and what is received is a field of a struct.
    let sent = code.split('"').skip(1).step_by(2);
    let structs = code
        .split("\nstruct ")
        .skip(1)
        .flat_map(|rest| rest.split("\n}").next().unwrap().lines());
    let received = structs.filter_map(|line| Some(line.trim().split_once(':')?.0));
    let fields: BTreeSet<_> = sent.chain(received).filter(is_word).collect();
    assert!(fields.len() > 15, "{fields:?}");
    let named: BTreeSet<_> = quoted(&page.replace("```", ""))
        .iter()
        .flat_map(|it| it.split(['.', '"']))
        .map(str::to_owned)
        .collect();
    let missing: Vec<_> = fields
        .into_iter()
        .filter(|field| !named.contains(*field))
        .collect();
    assert!(missing.is_empty(), "provider-protocol.md lacks {missing:?}");
}

#[test]
fn the_index_lists_every_page_once() {
    let index = read("deploy/guide/index.md");
    let mut pages = 0;
    for file in std::fs::read_dir(super::root().join("deploy/guide")).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        if name.strip_suffix(".md").is_some_and(|it| it != "index") {
            let links = index.matches(&format!("]({name})")).count();
            assert_eq!(links, 1, "links from index.md to {name}");
            pages += 1;
        }
    }
    assert!(pages > 20, "the manual was not found");
}
