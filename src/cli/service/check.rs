//! `quoratectl service check`: the mistakes in service files, without a cluster.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Serialize;

use super::sources::{self, Loaded, Previous, Source};
use quorate_base::settings::diagnostic::{Diagnostic, Problems};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{LISTED_SERVICES, Output, Screen};
use quorate_rules::printable_lines;
use quorate_service_file as service_file;

#[derive(Serialize)]
struct Checked {
    file: String,
    /// `null` when the file is not valid.
    service: Option<String>,
    errors: Vec<Diagnostic>,
    warnings: Vec<Warning>,
}

#[derive(Serialize)]
struct Warning {
    /// Set if the line is in another shared file than the service.
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    #[serde(flatten)]
    finding: Diagnostic,
}

/// Checks every file, also after one with errors. Findings for people go to stderr, as a compiler's do.
pub(super) fn run(files: &[PathBuf], screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let Loaded { sources, mistakes } = sources::load(files)?;
    let mut earlier = Previous::default();
    let results = sources.iter().map(|source| check(source, &mut earlier));

    let mut exit = Exit::Done;
    let mut valid = 0;
    // A warning about a shared value comes with each of its services.
    let mut shown = BTreeSet::new();
    for (checked, findings) in results.chain(mistakes.iter().map(refused)) {
        if checked.service.is_none() {
            exit = Exit::Invalid;
        }
        for finding in findings {
            if screen.format == Output::Table && shown.insert(finding.clone()) {
                screen.err.write_all(printable_lines(&finding).as_bytes())?;
            }
        }
        valid += usize::from(checked.service.is_some());
        screen.event(&checked, |checked| match &checked.service {
            Some(service) if valid <= LISTED_SERVICES => {
                format!("{}: service `{service}` is valid\n", checked.file)
            }
            _ => String::new(),
        })?;
    }
    if valid > LISTED_SERVICES && screen.format == Output::Table {
        writeln!(screen.out, "in all, {valid} services are valid")?;
    }
    Ok(exit)
}

/// The result for programs, and the findings for people.
fn check(source: &Source, earlier: &mut Previous) -> (Checked, Vec<String>) {
    let name = &source.file;
    let parsed = service_file::parse(&source.text).and_then(|(service, warnings)| {
        earlier.add(source, &service).map(|()| (service, warnings))
    });
    let (service, warnings) = match parsed {
        Ok(valid) => valid,
        Err(problems) => return refused(&problems.in_file(name)),
    };

    let warnings: Vec<_> = warnings
        .iter()
        .map(|warning| source.locate(warning))
        .collect();
    let skipped = service.database_probe().map(|action| {
        format!("{name}: `database_probe` was not tried: only the nodes have the action `{action}`, and `service apply` asks them\n")
    });
    let described = warnings
        .iter()
        .map(|(file, warning)| warning.as_warning(file).to_string());
    let findings = described.chain(skipped).collect();
    let for_programs = |(file, finding): (&str, Diagnostic)| Warning {
        file: (file != name).then(|| file.to_owned()),
        finding,
    };
    let checked = Checked {
        file: name.clone(),
        service: Some(service.name.to_string()),
        errors: vec![],
        warnings: warnings.into_iter().map(for_programs).collect(),
    };
    (checked, findings)
}

fn refused(problems: &Problems) -> (Checked, Vec<String>) {
    let checked = Checked {
        file: problems.file().to_owned(),
        service: None,
        errors: problems.iter().cloned().collect(),
        warnings: vec![],
    };
    (checked, vec![format!("{problems}\n")])
}
