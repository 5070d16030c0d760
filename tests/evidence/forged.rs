//! Forged evidence with valid hashes: the content was changed, and everything was sealed again. Only the protocol's own rules reveal
//! these forgeries.

use quorate::history::evidence::{Fault, canonical_text, verify};
use quorate::rules::{hash, sums};
use serde_json::{Value, json};

use crate::evidence::real;

pub fn seal(document: &mut Value) {
    let fields = document.as_object_mut().unwrap();
    fields.remove("sums");
    fields.remove("hash");
    let content = Value::Object(fields.clone());
    let sums = sums(&content);
    document["hash"] = json!(hash(&sums));
    document["sums"] = json!(sums);
}

/// Verifies an export whose bundles were changed, and then chained and sealed again.
fn forged(change: impl Fn(&mut [Value])) -> Result<(), Vec<Fault>> {
    verify(canonical_text(&resealed(|bundles| change(bundles))).as_bytes()).map(drop)
}

/// The same switches, but the second one on another day.
pub fn another_history() -> Value {
    resealed(|bundles| bundles[1]["authorised"]["wall"] = json!(1))
}

fn resealed(change: impl Fn(&mut Vec<Value>)) -> Value {
    reseal(real(), change)
}

pub fn reseal(mut document: Value, change: impl Fn(&mut Vec<Value>)) -> Value {
    let app = &mut document["services"]["app"];
    let bundles = app["bundles"].as_array_mut().unwrap();
    change(bundles);
    let mut previous = Value::Null;
    for bundle in bundles.iter_mut() {
        bundle["previous"] = previous;
        seal(bundle);
        previous = bundle["hash"].clone();
    }
    app["head"] = previous;
    seal(&mut document);
    document
}

/// The first vote with this opinion on the region that the failover left.
fn vote<'b>(bundles: &'b mut [Value], opinion: &str) -> &'b mut Value {
    let votes = bundles[1]["evidence"]["regions"]["west"]["votes"]
        .as_array_mut()
        .unwrap();
    votes
        .iter_mut()
        .find(|vote| vote["opinion"] == opinion)
        .expect("the fixture has two votes for down, and one for up")
}

#[test]
fn sealing_unchanged_bundles_again_changes_nothing() {
    assert_eq!(forged(|_| {}), Ok(()));
}

#[test]
#[ignore = "tier: changed"]
fn what_the_protocol_would_never_do_is_a_fault() {
    // The failover is the second bundle.
    type Change = fn(&mut [Value]);
    let table: &[(&str, Change, &str)] = &[
        (
            "a vote turned",
            |b| vote(b, "Down")["opinion"] = json!("Up"),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "a tally raised",
            |b| b[1]["evidence"]["regions"]["west"]["tally"]["down"] = json!(9),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "a quorum lowered",
            |b| b[1]["evidence"]["regions"]["west"]["tally"]["needed"] = json!(1),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "a run of another term",
            |b| vote(b, "Down")["runs"][0]["term"] = json!(0),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "a site renamed",
            |b| b[1]["evidence"]["electorate"]["1"] = json!("rome"),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "a blind node that votes down",
            |b| {
                let node = vote(b, "Down")["node"].to_string();
                b[1]["evidence"]["self_checks"][node]["blind"] = json!("controls fail");
            },
            "epoch 2, /evidence/regions/west",
        ),
        (
            "a rule that does not permit the switch",
            |b| b[1]["evidence"]["rules"][0]["outcome"] = json!("Fail"),
            "epoch 2, /evidence/rules/0",
        ),
        (
            "an override without a right to it",
            |b| b[1]["evidence"]["rules"][1]["overridden"] = json!(true),
            "epoch 2, /evidence/rules/1",
        ),
        (
            "a rule left out",
            |b| drop(b[1]["evidence"]["rules"].as_array_mut().unwrap().remove(0)),
            "epoch 2, /evidence/rules",
        ),
        (
            "an epoch left out",
            |b| b[2]["epoch"] = json!(4),
            "epoch 4, /epoch",
        ),
        (
            "from nowhere",
            |b| b[2]["from"] = json!("west"),
            "epoch 3, /from",
        ),
        (
            "to a region of no file",
            |b| b[2]["to"] = json!("north"),
            "epoch 3, /to",
        ),
        (
            "written before it was authorised",
            |b| b[1]["written"]["index"] = json!(1),
            "epoch 2, /written",
        ),
        (
            "observed and superseded",
            |b| b[1]["superseded"] = b[1]["observed"].clone(),
            "epoch 2, /observed",
        ),
        (
            "observed, never written",
            |b| b[1]["written"] = Value::Null,
            "epoch 2, /written",
        ),
        (
            "before the last was over",
            |b| b[2]["authorised"]["index"] = json!(1),
            "epoch 3, /authorised",
        ),
        (
            "another service's",
            |b| b[2]["service"] = json!("shop"),
            "epoch 3, /service",
        ),
        (
            "another file",
            |b| b[1]["evidence"]["file"] = json!("00"),
            "epoch 2, /evidence/file",
        ),
        (
            "no receipt",
            |b| b[1]["evidence"]["receipts"] = json!({}),
            "epoch 2, /evidence/receipts",
        ),
        ("no switch", |b| b[1]["cause"] = json!("Whim"), "epoch 2, /"),
        (
            "a run of after the switch",
            |b| vote(b, "Down")["runs"][0]["index"] = json!(9_000),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "down without a run",
            |b| vote(b, "Down")["runs"] = json!([]),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "up without a run",
            |b| vote(b, "Up")["runs"] = json!([]),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "up with failures enough to be down",
            |b| vote(b, "Up")["runs"][0]["count"] = json!(2),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "down with successes enough to be up",
            |b| vote(b, "Down")["runs"][0]["outcome"] = json!("p"),
            "epoch 2, /evidence/regions/west",
        ),
        (
            "a verdict that contradicts the votes",
            |b| {
                let turned = vote(b, "Down");
                turned["opinion"] = json!("Up");
                turned["runs"][0]["count"] = json!(1);
                let west = &mut b[1]["evidence"]["regions"]["west"];
                west["tally"]["up"] = json!(2);
                west["tally"]["down"] = json!(1);
            },
            "epoch 2, /evidence/rules/0",
        ),
        (
            "a region left out",
            |b| {
                drop(
                    b[1]["evidence"]["regions"]
                        .as_object_mut()
                        .unwrap()
                        .remove("east"),
                )
            },
            "epoch 2, /evidence/regions",
        ),
        (
            "written in an earlier term",
            |b| b[1]["written"]["term"] = json!(0),
            "epoch 2, /written",
        ),
        (
            "adopted from a region",
            |b| b[2]["cause"] = json!("Adopt"),
            "epoch 3, /from",
        ),
        (
            "the first of all, from somewhere",
            |b| b[0]["from"] = json!("east"),
            "epoch 1, /previous",
        ),
    ];
    for (what, change, at) in table {
        let faults = forged(change).expect_err(what);
        let at = format!("app, {at}");
        assert!(
            faults.iter().any(|of| of.at == at),
            "{what}: {at} is not among {faults:#?}"
        );
    }
}

#[test]
fn every_missing_rule_is_a_fault() {
    for bundle in [1, 2] {
        let asked = real()["services"]["app"]["bundles"][bundle]["evidence"]["rules"].clone();
        for (i, reading) in asked.as_array().unwrap().iter().enumerate() {
            let faults = forged(|b| {
                drop(
                    b[bundle]["evidence"]["rules"]
                        .as_array_mut()
                        .unwrap()
                        .remove(i),
                )
            });
            let what = format!("`{}` was not checked", reading["rule"].as_str().unwrap());
            assert!(
                faults.unwrap_err().iter().any(|of| of.what == what),
                "{what}"
            );
        }
    }
}

#[test]
fn a_chain_without_its_beginning_is_a_fault() {
    // The adoption is removed, and the rest is sealed as if it were the beginning.
    let document = resealed(|bundles| drop(bundles.remove(0)));
    let faults = verify(canonical_text(&document).as_bytes()).unwrap_err();
    assert_eq!(
        faults.iter().map(|of| of.at.as_str()).collect::<Vec<_>>(),
        ["app, epoch 2, /previous"]
    );
}

#[test]
fn a_return_to_a_region_that_has_just_failed_is_a_fault() {
    let at_once = |cause: &str| {
        let faults = forged(|bundles| {
            bundles[2]["cause"] = json!(cause);
            bundles[2]["authorised"]["at"] = bundles[1]["authorised"]["at"].clone();
        });
        faults
            .unwrap_err()
            .iter()
            .any(|of| of.what == "west had failed less than `steady` ago")
    };
    assert!(at_once("Failover") && at_once("Failback"));
    assert!(!at_once("Outside"), "a person may return at once");
}

#[test]
fn a_changed_policy_does_not_match_its_hash() {
    let mut document = real();
    let files = document["files"].as_object_mut().unwrap();
    let (_, file) = files.iter_mut().next().unwrap();
    let changed = file.as_str().unwrap().replace("steady = '", "steady = '1");
    assert_ne!(*file, changed);
    *file = json!(changed);
    seal(&mut document);
    let faults = verify(canonical_text(&document).as_bytes()).unwrap_err();
    assert!(
        faults
            .iter()
            .any(|of| of.at.starts_with("/files/") && of.what.contains("does not have this hash")),
        "{faults:#?}"
    );
}
