//! What a new service file changes in DNS.

use super::*;

fn apply(service: &Service, confirmed: Hash) -> Action {
    let (service, source, by) = (Box::new(service.clone()), String::new(), "bob".to_owned());
    Action::ApplyService {
        service,
        source,
        by,
        confirmed,
    }
}

fn move_region(service: &mut Service, region: usize, last: u8) {
    let values = [RecordValue::A([192, 0, 2, last].into())].into();
    service.regions[region].values.insert(RecordType::A, values);
}

#[test]
fn only_what_users_notice_is_an_effect() {
    let app = service("app", &["eu", "us"]);
    let cluster = Cluster::serving(std::slice::from_ref(&app));
    let edited = |edit: &dyn Fn(&mut Service)| {
        let mut service = app.clone();
        edit(&mut service);
        cluster.state.effect(&service).to_string()
    };
    let nothing = "nothing changes in DNS";
    assert_eq!(edited(&|app| app.policy.fall = 9), nothing);
    assert_eq!(
        edited(&|app| move_region(app, 1, 99)),
        nothing,
        "a region that is not active"
    );
    assert_eq!(
        edited(&|app| app.name = "shop".parse().unwrap()),
        nothing,
        "a new service"
    );
    assert_eq!(
        edited(&|app| move_region(app, 0, 99)),
        "app.example.com A at main: 192.0.2.0 (TTL 60 s) -> 192.0.2.99 (TTL 60 s)"
    );
    assert_eq!(
        edited(&|app| app.records[0].ttl = 30),
        "app.example.com A at main: 192.0.2.0 (TTL 60 s) -> 192.0.2.0 (TTL 30 s)"
    );
    assert_eq!(
        edited(&|app| app.records[0].name = "shop.example.com".parse().unwrap()),
        "shop.example.com A at main: new -> 192.0.2.0 (TTL 60 s); app.example.com A at main is dropped",
        "a copied file that kept its name"
    );
    assert_eq!(
        edited(&|app| app.policy.failback = Failback::Automatic),
        nothing,
        "the preferred region is active"
    );
    let prefer_us = |app: &mut Service| {
        app.policy.failback = Failback::Automatic;
        app.regions.reverse();
    };
    assert_eq!(edited(&prefer_us), "traffic returns to us");
}

#[test]
fn an_effect_that_was_not_confirmed_is_refused() {
    let mut app = service("app", &["eu", "us"]);
    let mut cluster = Cluster::serving(std::slice::from_ref(&app));
    move_region(&mut app, 0, 99);
    let effect = cluster.state.effect(&app);
    let before = cluster.state.services().clone();
    let refused = Response::Refused(Refusal::Unconfirmed(effect.clone()));
    assert_eq!(cluster.apply(apply(&app, Hash::new())), refused);
    assert_eq!(cluster.apply(apply(&app, "another".into())), refused);
    assert_eq!(*cluster.state.services(), before);

    // The confirmed effect is gone once the other region is active.
    cluster.pass_time(Duration::from_secs(3_600));
    cluster.apply(cluster.manual("app", "us", &[]));
    cluster.settle("app");
    let vanished = Response::Refused(Refusal::Unconfirmed(Effect::default()));
    assert_eq!(cluster.apply(apply(&app, effect.digest())), vanished);
    assert_eq!(cluster.apply(apply(&app, Hash::new())), Response::Done);
    move_region(&mut app, 1, 98);
    let effect = cluster.state.effect(&app);
    assert_eq!(cluster.apply(apply(&app, effect.digest())), Response::Done);
}
