//! A real Prometheus that scrapes nodes, and evaluates the rules of `deploy/monitoring`.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;

use serde_json::{Value, json};

use super::daemon::{Daemon, http_status};
use super::ports::free_port;

pub struct Prometheus {
    _daemon: Daemon,
    address: SocketAddr,
    _dir: tempfile::TempDir,
}

impl Prometheus {
    pub fn start(targets: &[SocketAddr]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": [fs::canonicalize("deploy/monitoring/alerts.yml").unwrap()],
            "scrape_configs": [{ "job_name": "quorate", "static_configs": [{ "targets": targets }] }],
        });
        fs::write(dir.path().join("prometheus.yml"), config.to_string()).unwrap();

        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let mut command = Command::new("prometheus");
        command
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(&dir);
        let mut daemon = Daemon::spawn(&mut command, &dir.path().join("log"));
        daemon.await_answer(|| http_status(address, "GET /-/ready") == Some(200));
        Self {
            _daemon: daemon,
            address,
            _dir: dir,
        }
    }

    fn get(&self, route: &str, parameters: &[(&str, &str)]) -> Option<Value> {
        let url = format!("http://{}/api/v1/{route}", self.address);
        let url = reqwest::Url::parse_with_params(&url, parameters).unwrap();
        let mut stream = TcpStream::connect(self.address).ok()?;
        write!(stream, "GET {url} HTTP/1.0\r\n\r\n").ok()?;

        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        let answer: Value = serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()?;
        assert_eq!(answer["status"], "success", "{parameters:?}: {answer}");
        Some(answer["data"].clone())
    }

    /// Labels and value of each series of a query, without those that are no number.
    pub fn query(&self, query: &str) -> Vec<(Value, f64)> {
        let data = self.get("query", &[("query", query)]).expect("an answer");
        let series = data["result"].as_array().unwrap().iter().map(|series| {
            let value: f64 = series["value"][1].as_str().unwrap().parse().unwrap();
            (series["metric"].clone(), value)
        });
        series.filter(|(_, value)| !value.is_nan()).collect()
    }

    /// The alert rules, with the result of their last evaluation.
    pub fn rules(&self) -> Vec<Value> {
        let data = self.get("rules", &[]).expect("an answer");
        let groups = data["groups"].as_array().unwrap().iter();
        groups
            .flat_map(|group| group["rules"].as_array().unwrap().clone())
            .collect()
    }

    /// The alerts of a severity whose condition holds. They fire when it has held for their `for`.
    pub fn alerts(&self, severity: &str) -> BTreeSet<String> {
        let mut alerts = BTreeSet::new();
        for rule in self.rules() {
            assert_ne!(rule["health"], "err", "{rule}");
            if rule["state"] != "inactive" && rule["labels"]["severity"] == severity {
                alerts.insert(rule["name"].as_str().unwrap().to_owned());
            }
        }
        alerts
    }
}
