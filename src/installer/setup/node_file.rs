//! Writes a node's first `node.toml`, for `quorated setup` and `quoratectl cluster create`.

use std::fmt::Write as _;
use std::net::Ipv6Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use serde_json::Value;

use super::provider::{self, Setting, Settings};
use quorate_base::secret::Secret;
use quorate_base::settings::Document;
use quorate_config::ConfigError;
use quorate_rules::{ClusterId, NodeId, Site, file_duration};

/// The port on which nodes listen, unless their address has another.
const PORT: u16 = 7700;
const PROVIDER: &str = "provider.main";
const CHANNEL: &str = "notify.chat";

/// The options for what all nodes have alike.
#[derive(Debug, Args)]
pub struct SharedOptions {
    /// The DNS provider's type, then KEY=VALUE as in node.toml, or KEY=@FILE for a secret. Write it last
    #[arg(long, num_args = 1.., value_name = "WORD")]
    provider: Vec<String>,
    /// What a node connects to, to see that its own network works
    #[arg(long = "control", value_name = "HOST:PORT", default_values = ["1.1.1.1:53", "8.8.8.8:53"])]
    controls: Vec<String>,
    /// A private network that probes may reach, such as 10.0.0.0/8
    #[arg(long, value_name = "NETWORK")]
    allow: Vec<String>,
}

/// What all nodes have alike.
pub struct Shared {
    provider: Settings,
    /// Those of `[notify.chat]`; empty without a channel.
    channel: Settings,
    /// The file from which a secret was read, by its key in the node file.
    pub sources: Vec<(String, String)>,
    pub controls: Vec<String>,
    allow: Vec<String>,
}

impl SharedOptions {
    /// Reads the secrets, and asks for what is missing.
    pub fn complete(self) -> Result<Shared> {
        let (provider, words) = if self.provider.is_empty() {
            provider::ask()?
        } else {
            (provider::given(&self.provider)?, self.provider)
        };
        Ok(Shared {
            provider,
            channel: vec![],
            sources: sources(PROVIDER, &words),
            controls: self.controls,
            allow: self.allow,
        })
    }
}

fn sources(table: &str, words: &[String]) -> Vec<(String, String)> {
    let source = |word: &String| {
        let (key, value) = word.split_once('=')?;
        Some((
            format!("{table}.{key}_file"),
            value.strip_prefix('@')?.to_owned(),
        ))
    };
    words.iter().filter_map(source).collect()
}

impl Shared {
    /// Adds a channel from words such as `slack url=@FILE`, if there are any.
    pub fn with_channel(mut self, words: &[String]) -> Result<Self> {
        let Some(kind) = words.first() else {
            return Ok(self);
        };
        for (key, value) in words.iter().filter_map(|word| word.split_once('=')) {
            let is_secret = matches!(key, "routing_key" | "password" | "secret")
                || key == "url" && kind != "webhook";
            ensure!(
                !is_secret || value.starts_with('@'),
                "{key} is a secret, which a command line shows to others: write it into a file, and say {key}=@FILE"
            );
        }
        self.channel = provider::given(words)
            .map_err(|error| anyhow!(format!("{error:#}").replace("--provider", "--notify")))?;
        self.sources.extend(sources(CHANNEL, words));
        Ok(self)
    }

    fn tables(&self) -> impl Iterator<Item = (&'static str, &Settings)> {
        [(PROVIDER, &self.provider), (CHANNEL, &self.channel)]
            .into_iter()
            .filter(|(_, settings)| !settings.is_empty())
    }

    /// The files that belong beside `node.toml`, by name.
    pub fn secrets(&self) -> impl Iterator<Item = (String, &Secret)> {
        let mut secrets = vec![];
        for (table, settings) in self.tables() {
            for (key, setting) in settings {
                if let Setting::Secret(secret) = setting {
                    secrets.push((file_name(table, key), secret));
                }
            }
        }
        secrets.into_iter()
    }
}

/// As `quoratectl cluster apply` names the file too.
fn file_name(table: &str, key: &str) -> String {
    if table == PROVIDER {
        secret_file(key)
    } else {
        format!("{table}.{}", key.replace('/', "-"))
    }
}

/// The name of the file for a secret of the provider `main`.
pub fn secret_file(key: &str) -> String {
    key.replace(|c: char| !c.is_ascii_alphanumeric(), "-")
}

/// One node's settings.
pub struct NodeFile<'a> {
    pub cluster: &'a ClusterId,
    pub id: NodeId,
    pub site: &'a Site,
    /// With or without a port.
    pub address: &'a str,
    pub data: &'a Path,
    pub round_trip: Option<Duration>,
    pub shared: &'a Shared,
}

impl NodeFile<'_> {
    /// The text, for certificates and secrets in `directory`.
    pub fn text(&self, directory: &Path) -> String {
        let Self {
            cluster,
            id,
            site,
            shared,
            ..
        } = self;
        let file = |name: &str| Value::from(directory.join(name).display().to_string());
        let advertise = with_port(self.address);
        let mut text = format!(
            "# The settings of this node. node-file.md in Quorate's manual explains every key.\n\n\
             [node]\ncluster = \"{cluster}\"\nid = {id}\nsite = \"{site}\"\ndata = {}\nlisten = {}\nadvertise = {}\n\n\
             [tls]\nca = {}\ncertificate = {}\nkey = {}\n",
            Value::from(self.data.display().to_string()),
            Value::from(listen(&advertise)),
            Value::from(advertise),
            file("ca.crt"),
            file(&format!("node-{id}.crt")),
            file(&format!("node-{id}.key")),
        );
        if let Some(round_trip) = self.round_trip {
            let _ = write!(
                text,
                "\n[timing]\nround_trip = \"{}\"\n",
                file_duration(round_trip)
            );
        }
        if !shared.allow.is_empty() {
            let allow: Value = ["public"]
                .into_iter()
                .chain(shared.allow.iter().map(String::as_str))
                .collect();
            let _ = write!(text, "\n[probes]\nallow = {allow}\n");
        }
        text += "\n# While most of these fail, this site calls itself blind, and its opinions do not count.\n";
        for control in &shared.controls {
            let _ = write!(
                text,
                "[[control]]\ntcp = {}\n\n",
                Value::from(control.as_str())
            );
        }

        for (table, settings) in shared.tables() {
            text = format!("{}\n\n[{table}]\n", text.trim_end());
            for (key, setting) in settings {
                let _ = match setting {
                    Setting::Secret(_) => {
                        writeln!(text, "{key}_file = {}", file(&file_name(table, key)))
                    }
                    Setting::Plain(value) => writeln!(text, "{key} = {}", typed(key, value)),
                };
            }
        }
        text
    }
}

/// A setting of the command line as TOML. Digits are mostly text, as in `account_id`.
fn typed(key: &str, text: &str) -> String {
    let is_within_limits = Document::parse(&format!("value = {text}"), None).is_ok();
    let as_toml = if is_within_limits {
        text.parse().ok()
    } else {
        None
    };
    match (text.parse(), as_toml) {
        (Ok(value @ (Value::Bool(_) | Value::Array(_))), _) => value.to_string(),
        (_, Some(toml::Value::Table(_) | toml::Value::Array(_))) => text.to_owned(),
        (_, Some(toml::Value::Integer(_))) if matches!(key, "max_runs" | "call_limit.calls") => {
            text.to_owned()
        }
        _ => Value::from(text).to_string(),
    }
}

/// `HOST:PORT`, with the usual port if the address has none.
pub fn with_port(address: &str) -> String {
    if address.parse::<Ipv6Addr>().is_ok() {
        format!("[{address}]:{PORT}")
    } else if address.contains(':') && !address.ends_with(']') {
        address.to_owned()
    } else {
        format!("{address}:{PORT}")
    }
}

/// Where a node listens that is reached at `HOST:PORT`.
pub fn listen(advertise: &str) -> String {
    let all = if advertise.starts_with('[') {
        "[::]"
    } else {
        "0.0.0.0"
    };
    format!("{all}:{}", advertise.rsplit(':').next().unwrap_or_default())
}

/// The mistakes without their lines, because nobody sees the file.
pub fn explain(error: &ConfigError) -> String {
    let ConfigError::Wrong(problems) = error else {
        return error.to_string();
    };
    let texts = problems
        .iter()
        .map(|problem| format!("{}: {}", problem.path, problem.description()));
    texts.collect::<Vec<_>>().join("\n  ")
}

#[cfg(test)]
mod tests {
    use super::typed;

    #[test]
    fn settings_have_the_types_of_their_keys() {
        for (key, text) in [
            ("atomic", "false"),
            ("max_runs", "4"),
            ("arguments", "['a']"),
            ("managed_zones", "{ 'example.com' = 'a' }"),
        ] {
            assert_eq!(typed(key, text), text);
        }
        assert_eq!(typed("account_id", "123456789012"), r#""123456789012""#);
        let level = format!("{{{}a=", "a.".repeat(70));
        let deep = format!("{}1{}", level.repeat(70), "}".repeat(70));
        assert_eq!(typed("key", &deep), format!("\"{deep}\""));
    }
}
