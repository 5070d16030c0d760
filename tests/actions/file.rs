//! Mistakes in `[action.NAME]`, and the files that we ship.

use super::{parse, snippet};

#[test]
fn each_mistake_is_named_and_shows_no_secret() {
    let program = |more| format!("program = '/bin/sh'\n{more}");
    let url = |url| format!("check.url = '{url}'");
    let http = |more| format!("check.url = 'https://a.test/hunter2'\n{more}");
    for (text, message) in [
        (String::new(), "needs `program`, or `check`"),
        ("programm = '/bin/sh'".to_owned(), "did you mean `program`"),
        ("program = '/etc/passwd'".to_owned(), "no executable file"),
        (
            "check = 'https://a.test/hunter2'".to_owned(),
            "write check = {",
        ),
        ("check = []".to_owned(), "write check = {"),
        (
            "check = [{ url = 'https://a.test' }, 'https://a.test/hunter2']".to_owned(),
            "write check = {",
        ),
        (program("run.url = 'https://a.test'"), "is for HTTP"),
        (program("secrets.A = 'hunter2'"), "does not belong"),
        (program("secrets = 'hunter2'"), "not a table"),
        (program("secrets.A_env = 'UNSET'"), "UNSET is not set"),
        (
            program("secrets.A_env = 'WEST'\nenvironment.A = 'hunter2'"),
            "sets this variable too",
        ),
        (program("environment.QUORATE_TO = 'a'"), "the node sets"),
        (program("environment.A-B = 'hunter2'"), "name of a variable"),
        (url("https://${to}.a.test/"), "choose the host"),
        (url("https://a.test${service}"), "choose the host"),
        (url("${to.url}${to}/"), "choose the host"),
        (url("${to.url}/"), "no `url` under region.NAME"),
        (url("http://a.test/hunter2"), "clear text"),
        (url("https://ada:hunter2@a.test/"), "no user or password"),
        (url("https://a.test/${epoc}"), "`epoc` is no placeholder"),
        (url("https://a.test/${epoch"), "has no `}`"),
        (http("arguments = []"), "needs `program`"),
        (http("done.url = 'https://a.test'"), "`run` is missing"),
        (http("check.body = '[${to}]'"), "not JSON"),
        (
            http("check.body = '1'\ncheck.method = 'get'"),
            "send no body",
        ),
        (
            http("check.body = '${to.n}'\nregion.a.values.n = 1\nregion.b = {}"),
            "no `n` under region.b",
        ),
        (http("check.status = ['6xx']"), "no status"),
        (http("check.json.ready = true"), "no JSON pointer"),
        (http("check.json.'/a'.min = 'few'"), "not a number"),
        (
            http("check.headers.Authorization = 'hunter2'"),
            "looks like a secret",
        ),
        (http("check.headers.Host = '${to}'"), "may send"),
        (http("region.a.secrets.A_env = 'WEST'"), "`url` is missing"),
        (http("ca = '/nowhere'"), "cannot read /nowhere"),
    ] {
        let problems = parse(&format!("[action.a]\n{text}")).expect_err(&text);
        assert!(
            problems.contains(message) && !problems.contains("hunter2"),
            "{text}\n{problems}"
        );
    }
}

#[test]
fn the_steps_of_each_example_make_a_service() {
    let service = "name = 'app'\n[[record]]\nprovider = 'main'\nzone = 'a.test'\nname = 'app'\ntype = 'A'\nttl = 30\n\
                   [[region]]\nname = 'west'\nvalues.A = ['192.0.2.1']\nprobe.tcp = '192.0.2.1:80'\n\
                   [[region]]\nname = 'east'\nvalues.A = ['192.0.2.2']\nprobe.tcp = '192.0.2.2:80'\n";
    for (name, steps) in [
        ("patroni.toml", 4),
        ("kubernetes.toml", 1),
        ("rds", 2),
        ("auto-scaling", 1),
    ] {
        let text = format!("{service}{}", snippet(name, "In the service file:"));
        let (service, _) =
            quorate::service_file::parse(&text).unwrap_or_else(|why| panic!("{name}: {why}"));
        assert_eq!(service.steps.len(), steps, "{name}");
    }
}
