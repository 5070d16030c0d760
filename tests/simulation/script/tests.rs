//! A script with a mistake is refused, because it could pass without testing anything.

use super::Script;

#[test]
fn a_mistake_is_named_with_its_line() {
    for (line, words) in [
        ("cluster voters=one", "a number from 1 to 6"),
        ("cluster servers=2", "a cluster has no setting `servers`"),
        ("service shop voters=5", "a service has no setting `voters`"),
        ("service shop regions=5", "a number from 1 to 4"),
        ("service shop jobs=no", "is left out, or is yes"),
        ("service shop steps=databse", "database, or plain"),
        ("service shop steady=5", "a time such as"),
        ("service shop ttl=5 ttl=6", "set twice"),
        ("service app servers=2", "an earlier line"),
        ("apply app providers=b", "no later file can change"),
        ("broken no-fense", "no-fence"),
        ("down shop eu", "no line `service shop`"),
        ("freeze shop", "no line `service shop`"),
        ("down app ap", "are eu1+us1"),
        ("down all eu2", "are eu1+us1"),
        ("power-off 4", "no node `4`"),
        ("provider-down b", "provider b has no record"),
        ("restore", "no line saves a backup"),
        ("heal app", "ends all faults"),
        ("switch app ap", "are eu1+us1"),
        ("refused drain sa", "are eu1+us1"),
        (
            "rollout app us 100",
            "write `rollout SERVICE TO STEPS EVERY`",
        ),
        ("backup now", "write `backup`"),
        ("down app eu for 0", "does nothing"),
        ("down app eu", "before that has any effect"),
        ("== second", "A file has one script"),
        ("expect dns app lacks eu2", "are eu1+us1"),
        ("wait", "no number of seconds"),
        ("4 down app eu", "has the time 5"),
        ("expect dns app lacks ue", "`ue` is none of eu"),
        ("expect dns app b is none", "provider b has no record"),
        ("expect causes app lacks failovre", "none of adopt"),
        ("expect notices bloked is none", "none of the topics"),
        ("expect loss app below five", "no number of seconds"),
        ("expect dsn app is eu", "no fact has these words"),
    ] {
        let script = format!("== first\nservice app\n5 wait 0\n{line}").parse::<Script>();
        let error = format!("{:#}", script.expect_err(line));
        assert!(error.contains(line) && error.contains(words), "{error}");
    }
}

#[test]
fn comments_and_blanks_mean_nothing() {
    let typed =
        "\u{feff}== name\r\nservice  app # one\r\n\r\n\tduring 5 dns app  lacks\tus # stays\r";
    let plain = "service app\nduring 5 dns app lacks us";
    assert_eq!(typed.parse::<Script>().unwrap(), plain.parse().unwrap());
}

#[test]
fn a_line_may_aim_at_what_the_script_adds() {
    let text = "service app\napply app servers=2 ttl=\nadd-member\nshut-out app eu2 4\nwait 1";
    assert_eq!(text.parse::<Script>().unwrap().lines.len(), 4);
}
