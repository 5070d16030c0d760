//! What `capture.py` observes of a program: a line `$ COMMAND`, then one line for each fact about that command.

use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Fact {
    command: String,
    /// Such as `exit 3`, `--to takes a value` or `out.verdict.epoch: integer`.
    statement: String,
}

/// The facts of some commands.
#[derive(Debug, Default)]
pub struct Facts(BTreeSet<Fact>);

impl Facts {
    /// Skips empty lines and comments.
    pub fn parse(text: &str) -> Self {
        let mut facts = BTreeSet::new();
        let mut command = "";
        for line in text
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            match line.strip_prefix("$ ") {
                Some(title) => command = title,
                None => drop(facts.insert(Fact {
                    command: command.to_owned(),
                    statement: line.to_owned(),
                })),
            }
        }
        Self(facts)
    }

    pub fn commands(&self) -> BTreeSet<&str> {
        self.0.iter().map(|fact| fact.command.as_str()).collect()
    }

    /// The facts that do not hold in `other`.
    pub fn missing_in(&self, other: &Self) -> Self {
        Self(
            self.0
                .iter()
                .filter(|fact| !other.implies(fact))
                .cloned()
                .collect(),
        )
    }

    /// The facts that `other` does not list.
    pub fn without(&self, other: &Self) -> Self {
        Self(&self.0 - &other.0)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn implies(&self, fact: &Fact) -> bool {
        // `null` says that the key is there, and nothing of its type.
        let Some(key) = fact.statement.strip_suffix(": null") else {
            return self.0.contains(fact);
        };
        let any_type = Fact {
            command: fact.command.clone(),
            statement: format!("{key}: "),
        };
        let next = self.0.range(&any_type..).next();
        next.is_some_and(|next| {
            next.command == fact.command && next.statement.starts_with(&any_type.statement)
        })
    }
}

impl std::fmt::Display for Facts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut command = None;
        for fact in &self.0 {
            if command.replace(&fact.command) != Some(&fact.command) {
                writeln!(f, "\n$ {}", fact.command)?;
            }
            writeln!(f, "{}", fact.statement)?;
        }
        Ok(())
    }
}

#[test]
fn what_is_lost_or_has_another_type_is_missing_and_what_is_new_is_not() {
    let released = Facts::parse(
        "$ a\nexit 0\nout.gone: null\nout.id: integer\nout.why: null\n\n$ b\nout.new: null\n",
    );
    let today = Facts::parse(
        "$ a\nexit 0\nout.gone_by: null\nout.id: string\nout.new: null\nout.why: string\n",
    );
    assert_eq!(
        released.missing_in(&today).to_string(),
        "\n$ a\nout.gone: null\nout.id: integer\n\n$ b\nout.new: null\n"
    );
}
