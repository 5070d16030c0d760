//! The settings of a DNS provider, from the command line or from a person.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use dialoguer::{Input, Password, Select};

use super::read;
use quorate_base::secret::Secret;
use quorate_client::files::expand_home;
use quorate_client::terminal::{is_person, note};
use quorate_providers::KINDS;

pub(super) enum Setting {
    Plain(String),
    Secret(Secret),
}

pub(super) type Settings = Vec<(String, Setting)>;

/// `rfc2136 server=192.0.2.53 key.name=quorate-key key.secret=@tsig`
pub(super) fn given(words: &[String]) -> Result<Settings> {
    let [kind, settings @ ..] = words else {
        bail!("--provider needs a type")
    };
    let mut provider = vec![("type".to_owned(), Setting::Plain(kind.clone()))];
    for setting in settings {
        let (name, value) = setting
            .split_once('=')
            .context("a setting of --provider is NAME=VALUE")?;
        let questions = KINDS
            .iter()
            .filter_map(|kind| kind.setup)
            .flat_map(|setup| setup.questions);
        let mut secrets = questions
            .filter(|question| question.is_secret)
            .map(|question| question.key);
        let is_secret = secrets.clone().any(|key| key == name);
        if let Some(key) = secrets
            .find(|key| key.strip_suffix(".secret") == Some(name) || name == format!("{key}_file"))
        {
            bail!("write {key}=@FILE in place of {name}");
        }
        ensure!(
            !is_secret || value.starts_with('@'),
            "{name} is a secret, which a command line shows to others: write it into a file, and say {name}=@FILE"
        );
        let value = match value.strip_prefix('@') {
            Some(file) => Setting::Secret(from_file(file)?),
            None => Setting::Plain(value.to_owned()),
        };
        provider.push((name.to_owned(), value));
    }
    Ok(provider)
}

/// Also returns `KEY=@FILE` for each secret that was read from a file.
pub(super) fn ask() -> Result<(Settings, Vec<String>)> {
    ensure!(
        is_person(),
        "--provider is missing, and each run needs it, for example: --provider cloudflare token=@FILE"
    );
    let offered: Vec<_> = KINDS
        .iter()
        .filter_map(|kind| Some((kind.name, kind.setup?)))
        .collect();
    let types: Vec<_> = offered.iter().map(|(_, setup)| setup.description).collect();
    let chosen = Select::new()
        .with_prompt("Who serves your DNS")
        .items(&types)
        .default(0)
        .interact()?;
    let (kind, setup) = offered[chosen];
    let mut provider = vec![("type".to_owned(), Setting::Plain(kind.to_owned()))];
    let mut files = vec![];
    for question in setup.questions {
        let setting = if question.is_secret {
            let (secret, file) = ask_secret(question.prompt)?;
            files.extend(file.map(|file| format!("{}=@{file}", question.key)));
            Setting::Secret(secret)
        } else {
            Setting::Plain(Input::new().with_prompt(question.prompt).interact_text()?)
        };
        provider.push((question.key.to_owned(), setting));
    }
    Ok((provider, files))
}

/// Asks until the answer is a secret, or a file that can be read. Also returns that file.
fn ask_secret(prompt: &str) -> Result<(Secret, Option<String>)> {
    let prompt = format!("{prompt}, or its file as @FILE (not shown)");
    loop {
        let typed = Password::new().with_prompt(&prompt).interact()?;
        let is_file = expand_home(Path::new(&typed)).is_file();
        let file = typed.strip_prefix('@').or(is_file.then_some(&typed));
        match file.map(from_file) {
            None => return Ok((typed.into(), None)),
            Some(Ok(secret)) => return Ok((secret, file.map(str::to_owned))),
            // What was typed may be a secret that begins with @, so it is not repeated.
            Some(Err(error)) => note(format!("this file cannot be read: {}", error.root_cause())),
        }
    }
}

fn from_file(name: &str) -> Result<Secret> {
    read(&expand_home(Path::new(name))).map(Secret::from)
}
