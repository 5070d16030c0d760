//! Ended switches are packed: nothing is lost, they are small, and no hash depends on how.

use ciborium::Value;
use serde::Serialize;

use super::*;

fn cbor(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![];
    ciborium::into_writer(value, &mut bytes).unwrap();
    bytes
}

fn read(bytes: &[u8]) -> Result<ClusterState, String> {
    ciborium::from_reader(&mut &*bytes).map_err(|error| error.to_string())
}

fn serving(count: usize) -> Cluster {
    let services = (0..count).map(|i| service(&format!("app-{i}"), &["eu", "us"]));
    let mut cluster = Cluster::serving(&services.collect::<Vec<_>>());
    cluster.apply(Action::RaiseVersion(ClusterVersion::proposed()));
    cluster
}

/// Moves every service to its other region, so many times.
fn switch_all(cluster: &mut Cluster, rounds: usize) {
    for _ in 0..rounds {
        cluster.pass_time(Duration::from_secs(700));
        for (name, service) in &cluster.state.services().clone() {
            let to = service.others().next().unwrap();
            let action = cluster.manual(name.as_str(), to.as_str(), &[]);
            assert!(matches!(cluster.apply(action), Response::Authorised(_)));
            cluster.settle(name.as_str());
        }
    }
}

fn field<'v>(map: &'v mut Value, name: &str) -> &'v mut Value {
    let mut fields = map.as_map_mut().unwrap().iter_mut();
    &mut fields
        .find(|(key, _)| key.as_text() == Some(name))
        .unwrap()
        .1
}

fn first_service<'v>(state: &'v mut Value, name: &str) -> &'v mut Value {
    field(field(field(state, "services"), "app-0"), name)
}

#[test]
fn packing_changes_no_switch_and_no_hash() {
    let [mut packed, mut whole] = [serving(3), serving(3)];
    whole.state.rules.suppose_unpacked();
    switch_all(&mut packed, 3);
    switch_all(&mut whole, 3);
    assert!(!whole.service("app-0").history().are_packed());

    let forms = [
        cbor(&packed.state.stored()),
        cbor(&whole.state.stored()),
        cbor(&packed.state),
    ];
    let copies = forms.map(|bytes| read(&bytes).unwrap());
    for state in copies.iter().chain([&packed.state]) {
        assert!(
            state
                .services()
                .values()
                .all(|it| it.history().are_packed())
        );
        assert_eq!(*state, whole.state);
        assert_eq!(cbor(state), cbor(&whole.state));
        assert_eq!(cbor(&state.hashed()), cbor(&whole.state.hashed()));
    }

    whole
        .state
        .rules
        .suppose_history("app-1", |ended| ended[1].evidence.to_mut().revision += 1);
    assert_ne!(whole.state, packed.state);
    assert_ne!(cbor(&whole.state.hashed()), cbor(&packed.state.hashed()));
}

#[test]
fn cluster_version_0_has_only_the_plain_form() {
    let mut state = serving(1).state.clone();
    assert_ne!(cbor(&state.stored()), cbor(&state));
    state.rules.suppose_version(ClusterVersion::default());
    assert_eq!(cbor(&state.stored()), cbor(&state));
    assert_eq!(cbor(&state.hashed()), cbor(&state));
}

/// Nodes of different releases compare it, and read each other's bytes.
#[test]
fn the_digest_of_a_history_is_pinned() {
    let mut hashed = Value::serialized(&serving(1).state.hashed()).unwrap();
    assert_eq!(
        first_service(&mut hashed, "history_digest").as_text(),
        Some("95b0962b6729d11e7bd572f30f6a7550e03e5a3ab38d8479288371a9932a4a47")
    );
}

#[test]
fn a_stored_switch_is_small() {
    let (services, rounds) = (40, 4);
    let mut cluster = serving(services);
    let before = cbor(&cluster.state.stored()).len();
    switch_all(&mut cluster, rounds);
    let each = (cbor(&cluster.state.stored()).len() - before) / (services * rounds);
    assert!(each < 500, "{each} bytes");
}

#[test]
fn a_damaged_packed_switch_is_refused() {
    let state = serving(1).state.clone();
    let damages = [
        (0, Value::from(1)),
        (1, Value::Null),
        (1, Value::Bytes(vec![0xff; 9_000])),
        (2, Value::from(10)),
        (2, Value::from(u32::MAX)),
        (3, Value::Bytes(vec![0xff; 100])),
    ];
    for (item, damage) in damages {
        let mut stored = Value::serialized(&state.stored()).unwrap();
        let switches = first_service(&mut stored, "packed_history")
            .as_array_mut()
            .unwrap();
        switches[0].as_array_mut().unwrap()[item] = damage;
        let error = read(&cbor(&stored)).unwrap_err();
        assert!(error.contains("the history of app-0 is damaged"), "{error}");
    }
    assert!(read(&cbor(&state.hashed())).is_err());
}

#[test]
fn a_copy_seals_ahead_for_the_state() {
    let mut cluster = serving(1);
    assert_eq!(cluster.state.seal_ahead(100), 0);
    switch_all(&mut cluster, HISTORY - 1);
    assert_eq!(cluster.state.clone().seal_ahead(100), 4);
    assert_eq!(cluster.state.seal_ahead(100), 0);

    let second = cluster.service("app-0").chain().nth(1).unwrap().hash;
    switch_all(&mut cluster, 2);
    assert_eq!(cluster.service("app-0").anchor(), Some(&second));
    assert_eq!(cluster.state.seal_ahead(100), 2);
}

#[test]
fn switches_change_only_their_services_and_share_equal_evidence() {
    let mut cluster = serving(3);
    let before = cluster.state.services().clone();
    let names = ["app-0", "app-2"];
    let [first, second] = names.map(|name| {
        cluster.apply(cluster.manual(name, "us", &[]));
        cluster.service(name).open().unwrap().evidence.get()
    });
    let changed = cluster.state.services().changed_since(&before);
    assert!(changed.iter().map(ServiceName::as_str).eq(names));
    assert!(before["app-0"].open().is_none());
    assert!(Shared::is_same(&first.rules, &second.rules));
}
