//! The requests of a browser, without the browser.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use serde_json::{Value, json};

use crate::common::cluster::{Node, SOON, until};

/// What a browser says about a request of the page's own script.
pub const OWN_PAGE: &str = "Content-Type: application/json\r\nSec-Fetch-Site: same-origin\r\n";

#[derive(Clone)]
pub struct Visitor {
    node: SocketAddr,
    /// `NAME=TOKEN`.
    pub cookie: String,
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub head: String,
    pub body: Value,
}

impl Visitor {
    pub fn at(node: &Node) -> Self {
        Self {
            node: node.http,
            cookie: String::new(),
        }
    }

    #[track_caller]
    pub fn signed_in(node: &Node, link: &str) -> Self {
        let mut visitor = Self::at(node);
        let reply = visitor.open(link);
        let mut lines = reply.head.lines();
        let cookie = lines.find_map(|line| line.strip_prefix("set-cookie: "));
        let (cookie, attributes) = cookie
            .and_then(|it| it.split_once(';'))
            .unwrap_or_else(|| panic!("{reply:?}"));
        assert!(
            attributes.ends_with("Secure; HttpOnly; SameSite=Lax"),
            "{attributes}"
        );
        cookie.clone_into(&mut visitor.cookie);
        visitor
    }

    pub fn open(&self, link: &str) -> Reply {
        let (_, token) = link.split_once("/sign-in#").expect("a link");
        self.ask(&json!({ "sign-in": token }))
    }

    /// Asks for the events under a name, as through a proxy. That needs a sign-in.
    pub fn events(&self) -> TcpStream {
        self.send("GET /overview", "", "")
    }

    pub fn ask(&self, wish: &Value) -> Reply {
        self.ask_with(OWN_PAGE, wish)
    }

    pub fn ask_with(&self, headers: &str, wish: &Value) -> Reply {
        let mut answer = String::new();
        let mut stream = self.send("POST /errand", headers, &wish.to_string());
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        Reply {
            status: head.split(' ').nth(1).unwrap().parse().unwrap(),
            head: head.to_owned(),
            body: serde_json::from_str(body).unwrap_or_else(|_| body.into()),
        }
    }

    fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let (cookie, length) = (&self.cookie, body.len());
        let request = format!(
            "{request} HTTP/1.0\r\nHost: page.example.test\r\nCookie: {cookie}\r\nContent-Length: {length}\r\n{headers}\r\n{body}"
        );
        let mut stream = TcpStream::connect(self.node).unwrap();
        stream.set_read_timeout(Some(SOON * 2)).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    /// Waits until the preview allows the deed. Returns the wish that confirms it.
    #[track_caller]
    pub fn preview(&self, deed: &Value) -> Value {
        until(&format!("the preview allows {deed}"), SOON, || {
            let Reply { body, .. } = self.ask(&json!({ "preview": deed }));
            println!("the preview of {deed}: {body}");
            let confirmation = body.get("confirmation").filter(|it| it.is_object())?;
            Some(
                json!({ "confirm": { "deed": deed, "confirmation": confirmation, "reason": "from the phone" } }),
            )
        })
    }

    /// Confirms the preview, and also a newer one if the situation has changed meanwhile.
    #[track_caller]
    pub fn act(&self, deed: &Value) {
        until(&format!("{deed} is done"), SOON, || {
            let reply = self.ask(&self.preview(deed));
            assert!([200, 409].contains(&reply.status), "{deed}: {reply:?}");
            (reply.status == 200).then_some(())
        });
    }
}
