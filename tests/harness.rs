//! What the other tests rely on: a server is ready only when it answers.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;

use crate::common::daemon::{Daemon, http_status};

#[test]
fn a_port_that_closes_or_stays_silent_is_not_ready() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        drop(listener.accept().unwrap());
        let _silent = listener.accept().unwrap();

        let (mut stream, _) = listener.accept().unwrap();
        let mut head = BufReader::new(&stream).lines();
        while !head.next().unwrap().unwrap().is_empty() {}
        stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").unwrap();
    });
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut server = Daemon::spawn(Command::new("sleep").arg("600"), log.path());

    let mut statuses = vec![];
    server.await_answer(|| {
        let status = http_status(address, "GET /");
        statuses.push(status);
        status.is_some()
    });
    assert_eq!(statuses, [None, None, Some(200)]);
}

#[test]
#[should_panic(expected = "the disk is full")]
fn a_server_that_ends_fails_the_wait_with_its_log() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "echo the disk is full >&2"]);
    Daemon::spawn(&mut command, log.path()).await_answer(|| false);
}
