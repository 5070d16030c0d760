//! `quoratectl service apply`: shows what all files would change, then applies them in their order.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::once;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::batches::{self, Queue};
use super::conflicts::Conflicts;
use super::handover::{Successor, in_order_of_handover};
use super::limits::{self, Step};
use super::present::Present;
use super::preview::{self, ask};
use super::removal::Removal;
use super::sources::{self, Previous, Source};
use super::summary;
use crate::verdict::active_verdict;
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::consequences;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Output, Screen, printable, some_of};
use quorate_proto::errors::Violation;
use quorate_proto::v1::{self, ApplyResult, PreviewServiceResponse, ServiceChange};
use quorate_rules::{Record, Service};
use quorate_service_file as service_file;
use quorate_service_file::difference::{self, SettingChange};

const RETRY_DELAY: Duration = Duration::from_millis(200);
/// With more files or removals than this, a person reads only what needs attention, and the summary.
const SHOWN_IN_FULL: usize = 50;

/// What to apply, and how.
#[derive(Debug, Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command"
)]
pub struct Arguments {
    /// A TOML file, or a directory of them; `-` reads stdin
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also remove the services that have no file in the directory
    #[arg(long)]
    prune: bool,
    /// Change nothing. Fails if the real run would be refused, or would leave a changed service not protected
    #[arg(long)]
    dry_run: bool,
    /// With --dry-run: exit code 13 if anything would change
    #[arg(long, requires = "dry_run")]
    exit_code: bool,
    /// Confirm everything that is shown
    #[arg(long, short)]
    yes: bool,
}

/// A file, and what it changes.
#[derive(Serialize)]
struct Applied {
    file: String,
    applied: bool,
    #[serde(flatten)]
    preview: PreviewServiceResponse,
    settings: Vec<SettingChange>,
}

/// All that the command would do.
#[derive(Default)]
struct Plan<'s> {
    files: Vec<(&'s Source, Applied)>,
    removals: Vec<Removal>,
    successors: Vec<(&'s Source, Successor)>,
    /// The records that successors take over.
    taken: Vec<String>,
}

/// A file to apply.
struct Change<'s> {
    source: &'s Source,
    file: Applied,
    answer: Option<v1::ApplyServiceResponse>,
}

impl Change<'_> {
    fn is_applied(&self) -> bool {
        self.answer.is_some() && !self.needs_call()
    }

    /// Counts and shows a file that is applied.
    fn report(self, done: &mut Done, screen: &mut Screen<'_>) -> Result<(), Failure> {
        let Self {
            mut file, answer, ..
        } = self;
        let mut news = String::new();
        // A file that was sent twice is unchanged at the second time.
        if let Some(answer) = answer.filter(|answer| answer.result() != ApplyResult::Unchanged) {
            file.preview.result = answer.result;
            news = consequences::update(&mut file.preview.consequences, answer.consequences);
        }
        file.applied = true;
        done.results.push(file.preview.result());
        screen.event(&file, |Applied { preview, .. }| {
            if done.is_brief && news.is_empty() {
                return String::new();
            }
            format!(
                "{}: {}\n{news}",
                printable(&preview.service),
                preview.result()
            )
        })?;
        Ok(())
    }

    fn needs_call(&self) -> bool {
        match &self.answer {
            Some(answer) => answer.result() == ApplyResult::Unspecified,
            // A pipeline applies its directory at every commit, and must not fill the audit log with files that did not change.
            None => self.source.is_named() || self.file.preview.result() != ApplyResult::Unchanged,
        }
    }
}

/// What the command has done so far.
#[derive(Default)]
struct Done {
    results: Vec<ApplyResult>,
    removed: usize,
    /// Whether a person gets only the summary, and news.
    is_brief: bool,
}

/// One run of the command.
struct Run<'a> {
    arguments: Arguments,
    session: &'a Session,
    present: Present,
    /// The services that lose their files.
    pruned: Vec<String>,
    brevity: Brevity,
    /// The waits that were shown. A service that stays as it is does not repeat one.
    shown_waits: Mutex<BTreeSet<String>>,
}

/// Of what there are too many to show each.
#[derive(Clone, Copy)]
struct Brevity {
    of_files: bool,
    of_removals: bool,
}

impl Brevity {
    fn new(files: usize, removals: usize) -> Self {
        Self {
            of_files: files > SHOWN_IN_FULL,
            of_removals: removals > SHOWN_IN_FULL,
        }
    }

    fn of_results(self) -> bool {
        self.of_files || self.of_removals
    }
}

pub(super) async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    // All files are read first, so that a mistyped name does not leave half of them applied.
    let sources = sources::read(&arguments.files)?;
    if arguments.prune && !sources.iter().any(|source| source.is_found) {
        return Err(
            usage("--prune needs a directory, with the files of all services that stay")
                .hint("`quoratectl service remove NAME` removes one service"),
        );
    }
    let services = read_services(&sources, arguments.prune)?;
    let (sources, services) = last_of_each_service(sources, services);
    let session = &session.keeping_connection();
    let present = Present::read(session, arguments.prune).await?;
    let pruned = if arguments.prune {
        without_file(&present, &services)
    } else {
        vec![]
    };
    let run = Run {
        brevity: Brevity::new(sources.len(), pruned.len()),
        shown_waits: Mutex::default(),
        present,
        pruned,
        arguments,
        session,
    };

    let plan = run.plan(&sources, &services, screen).await?;
    for removal in &plan.removals {
        run.present.require_no_watchdog(&removal.service)?;
    }
    limits::require_room(&run.present, &plan.steps())?;
    let must_confirm = plan.files.iter().any(|(_, file)| run.must_confirm(file))
        || !plan.removals.is_empty() && !run.arguments.yes;
    if run.arguments.dry_run || must_confirm {
        plan.print_for_programs(screen)?;
    }
    let is_long = plan.files.len() + plan.successors.len() + plan.removals.len() > 1;
    let has_summary = is_long && screen.format == Output::Table;
    if run.arguments.dry_run {
        if has_summary {
            writeln!(
                screen.out,
                "in all, a dry run: {}",
                plan.counts(&run.present)
            )?;
        }
        plan.require_protection()?;
        let is_wanted = run.arguments.exit_code && plan.changes_anything();
        return Ok(if is_wanted { Exit::Differs } else { Exit::Done });
    }
    if must_confirm {
        ask(screen)?;
    }
    if must_confirm || is_long && plan.changes_anything() {
        run.present
            .require_unchanged(plan.services(), session)
            .await?;
    }
    let files = plan.files.len() + plan.successors.len();
    let mut done = Done {
        is_brief: run.brevity.of_results(),
        ..Done::default()
    };
    let outcome = run.carry_out(plan, &mut done, screen).await;
    if has_summary {
        writeln!(screen.out, "in all: {}", done.describe(files))?;
    }
    outcome.map(|()| Exit::Done)
}

/// The service in each file; `None` where it has mistakes, which the cluster names. Refuses files that switch the same record.
fn read_services(sources: &[Source], needs_all: bool) -> Result<Vec<Option<Service>>, Failure> {
    let mut earlier = Previous::default();
    let read = |source: &Source| {
        let service = match service_file::parse(&source.text) {
            Ok((service, _)) => service,
            // Its service would be taken for one without a file.
            Err(problems) if needs_all => {
                return Err(Failure::of_problems(
                    Exit::Invalid,
                    &problems.in_file(&source.file),
                ));
            }
            Err(_) => return Ok(None),
        };
        earlier.add(source, &service).map_err(|problems| {
            let lines: Vec<_> = problems
                .iter()
                .map(|problem| format!("line {}: {}", problem.line, problem.message))
                .collect();
            Failure::new(
                Exit::Invalid,
                format!("{}: {}", source.file, lines.join("; ")),
            )
            .hint("put the records into one service, or remove one of them; nothing was applied")
        })?;
        Ok(Some(service))
    };
    sources.iter().map(read).collect()
}

/// The cluster's services that are not among these.
fn without_file(present: &Present, services: &[Option<Service>]) -> Vec<String> {
    let names = services
        .iter()
        .flatten()
        .map(|service| service.name.as_str());
    let with_file: BTreeSet<_> = names.collect();
    let all = present.0.keys();
    all.filter(|name| !with_file.contains(name.as_str()))
        .cloned()
        .collect()
}

/// Of two named files of one service, the later one counts. Its preview would not hold after the earlier one.
fn last_of_each_service(
    sources: Vec<Source>,
    services: Vec<Option<Service>>,
) -> (Vec<Source>, Vec<Option<Service>>) {
    let places = services.iter().enumerate();
    let last: BTreeMap<_, _> = places
        .filter_map(|(place, service)| Some((service.as_ref()?.name.clone(), place)))
        .collect();
    let files = sources.into_iter().zip(services).enumerate();
    files
        .filter(|(place, (_, service))| {
            service
                .as_ref()
                .is_none_or(|service| last[&service.name] == *place)
        })
        .map(|(_, file)| file)
        .unzip()
}

impl Done {
    fn describe(&self, files: usize) -> String {
        let counts = summary::counts(&self.results, self.removed);
        match files - self.results.len() {
            0 => counts,
            left if counts.is_empty() => format!("{left} of {files} files left"),
            left => format!("{counts}; {left} of {files} files left"),
        }
    }
}

impl Plan<'_> {
    fn counts(&self, present: &Present) -> String {
        let files = self.files.iter().map(|(_, file)| file.preview.result());
        let successors = self.successors.iter().map(|(_, successor)| {
            if present.file_of(&successor.service).is_some() {
                ApplyResult::Changed
            } else {
                ApplyResult::Created
            }
        });
        let results: Vec<_> = files.chain(successors).collect();
        summary::counts(&results, self.removals.len())
    }

    fn services(&self) -> Vec<&str> {
        let files = self.files.iter().map(|(_, file)| &file.preview.service);
        let successors = self
            .successors
            .iter()
            .map(|(_, successor)| &successor.service);
        let removals = self.removals.iter().map(|removal| &removal.service);
        files
            .chain(successors)
            .chain(removals)
            .map(String::as_str)
            .collect()
    }

    fn changes_anything(&self) -> bool {
        let is_changed = |(_, file): &(_, Applied)| file.preview.result() != ApplyResult::Unchanged;
        self.files.iter().any(is_changed) || !self.removals.is_empty()
    }

    /// The changes up to the last one that can make the cluster's services larger, in their order.
    fn steps(&self) -> Vec<Step<'_>> {
        let mut steps = vec![];
        for (source, Applied { preview, .. }) in &self.files {
            if preview.result() != ApplyResult::Unchanged {
                steps.push((preview.service.as_str(), Some(source.text.as_str())));
            }
        }
        let mut removed = BTreeSet::new();
        for (source, successor) in &self.successors {
            let replaced = successor
                .replaces
                .iter()
                .filter(|name| removed.insert(*name));
            steps.extend(replaced.map(|name| (name.as_str(), None)));
            steps.push((&successor.service, Some(&source.text)));
        }
        steps
    }

    /// Fails if a file would leave its service not protected.
    fn require_protection(&self) -> Result<(), Failure> {
        let files = self.files.iter();
        let files = files.map(|(_, file)| (&file.preview.service, &file.preview.unprotected));
        let successors = self.successors.iter();
        let successors = successors.map(|(_, file)| (&file.service, &file.unprotected));

        let (mut services, mut violations) = (vec![], vec![]);
        for (service, reasons) in files.chain(successors) {
            services.extend(reasons.first().map(|_| service.clone()));
            violations.extend(reasons.iter().map(|reason| Violation {
                field: service.clone(),
                description: reason.clone(),
            }));
        }
        if services.is_empty() {
            return Ok(());
        }
        let why = format!("{} would not be protected", some_of(&services));
        let mut failure = Failure::new(Exit::Refused, why).reason("NOT_PROTECTED");
        failure.more.violations = violations;
        Err(failure.hint("correct the files, or repair what they name"))
    }

    /// A person has seen it already.
    fn print_for_programs(&self, screen: &mut Screen<'_>) -> Result<(), Failure> {
        for (_, file) in &self.files {
            screen.event(file, |_| String::new())?;
        }
        for removal in &self.removals {
            screen.event(removal, |_| String::new())?;
        }
        for (_, successor) in &self.successors {
            screen.event(successor, |_| String::new())?;
        }
        Ok(())
    }
}

impl Run<'_> {
    async fn plan<'s>(
        &self,
        sources: &'s [Source],
        services: &[Option<Service>],
        screen: &mut Screen<'_>,
    ) -> Result<Plan<'s>, Failure> {
        let stored = |name: &str| service_file::parse_stored(self.present.file_of(name)?).ok();
        let pruned: Vec<_> = self
            .pruned
            .iter()
            .map(|name| (name, stored(name)))
            .collect();

        let mut plan = Plan::default();
        let mut files = vec![];
        let old_fences = Conflicts::of(pruned.iter().map(|(_, old)| old.as_ref()));
        let revised = self.revised(sources, services);
        let revised_fences = Conflicts::of(revised.iter().map(Some));
        for (source, service) in sources.iter().zip(services) {
            let mut takes_from = vec![];
            if let Some(new) = service {
                let sharing = revised_fences.shared_with(new).into_iter();
                for giver in sharing
                    .map(|place| &revised[place])
                    .filter(|old| old.name != new.name)
                {
                    takes_from.push(giver.name.to_string());
                    let is_taken =
                        |old: &&Record| new.records.iter().any(|record| record.is_same(old));
                    plan.taken.extend(
                        giver
                            .records
                            .iter()
                            .filter(is_taken)
                            .map(ToString::to_string),
                    );
                }
            }
            let sharing = service.iter().flat_map(|new| old_fences.shared_with(new));
            let replaces: Vec<_> = sharing.map(|place| pruned[place].0.clone()).collect();
            match service
                .as_ref()
                .filter(|_| !replaces.is_empty() || !takes_from.is_empty())
            {
                None => files.push(source),
                Some(service) => plan.successors.push((
                    source,
                    Successor {
                        file: source.file.clone(),
                        service: service.name.to_string(),
                        applied: false,
                        replaces,
                        takes_from,
                        unprotected: vec![],
                    },
                )),
            }
        }
        plan.successors = in_order_of_handover(plan.successors)?;
        plan.files = self.preview_all(files, screen).await?;
        for (_, successor) in &plan.successors {
            let is_new = self.present.file_of(&successor.service).is_none();
            let givers = successor.takes_from.iter().filter(|_| is_new);
            for name in successor.replaces.iter().chain(givers) {
                self.require_calm(name).await?;
            }
        }
        self.plan_removals(&mut plan, pruned, services, screen)
            .await?;
        for (source, successor) in &mut plan.successors {
            self.plan_successor(source, successor, &plan.taken, screen)
                .await?;
        }
        Ok(plan)
    }

    /// The real run shows the changes when it makes them. A dry run has only this preview.
    async fn plan_successor(
        &self,
        source: &Source,
        successor: &mut Successor,
        taken: &[String],
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let preview = successor.preview(source, &self.present, self.session).await;
        let preview = preview.map_err(|failure| in_file(source, failure))?;
        let preview = preview.filter(|_| self.arguments.dry_run);
        if screen.format == Output::Table {
            let (service, old) = (
                &successor.service,
                printable(&successor.predecessors().join(" and ")),
            );
            let which = if successor.takes_from.is_empty() {
                "the records"
            } else {
                "records"
            };
            let later = match preview {
                Some(_) => "",
                None => "; its changes are shown once those are free",
            };
            writeln!(
                screen.out,
                "{service} would then take over {which} of {old}{later}"
            )?;
        }
        if let Some(preview) = preview {
            let file = self.show(source, preview, taken, true, screen)?;
            successor.unprotected = file.preview.unprotected;
        }
        Ok(())
    }

    /// `pruned` has each service without a file, and what its stored file says.
    async fn plan_removals(
        &self,
        plan: &mut Plan<'_>,
        pruned: Vec<(&String, Option<Service>)>,
        services: &[Option<Service>],
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let new_fences = Conflicts::of(services.iter().map(Option::as_ref));
        let is_brief = self.brevity.of_removals;
        let names = self.pruned.clone();
        let previews = Removal::preview_all(names, is_brief, self.session, screen).await?;
        for ((_, old), mut removal) in pruned.into_iter().zip(previews) {
            let heirs: Vec<_> = old
                .iter()
                .flat_map(|old| new_fences.shared_with(old))
                .collect();
            let is_taken = |record: &Record| {
                heirs
                    .iter()
                    .flat_map(|place| &services[*place])
                    .flat_map(|it| &it.records)
                    .any(|new| new.is_same(record))
            };
            let records = old.map(|old| old.records).unwrap_or_default();
            let count = records.len();
            let taken: Vec<_> = records.into_iter().filter(is_taken).collect();
            removal.hand_over(&taken, count);
            if !is_brief || removal.needs_attention() {
                removal.show(screen)?;
            }
            plan.removals.push(removal);
            plan.taken.extend(taken.iter().map(ToString::to_string));
        }
        if is_brief {
            Removal::show_all(&plan.removals, screen)?;
        }
        Ok(())
    }

    /// The services that these files change, as the cluster has them.
    fn revised(&self, sources: &[Source], services: &[Option<Service>]) -> Vec<Service> {
        let old = |(source, service): (&Source, &Option<Service>)| {
            let text = self.present.file_of(service.as_ref()?.name.as_str());
            service_file::parse_stored(text.filter(|text| *text != source.text)?).ok()
        };
        sources.iter().zip(services).filter_map(old).collect()
    }

    /// Refuses to hand a service's records to another in an outage. The new one has never seen its probes pass, so it would not fail over.
    async fn require_calm(&self, service: &str) -> Result<(), Failure> {
        let request = v1::GetVerdictRequest {
            service: service.to_owned(),
            consistency: v1::Consistency::Linearizable.into(),
        };
        let answer = self
            .session
            .call(Kind::Read, request, Verdicts::get_verdict)
            .await?;
        if active_verdict(&answer.verdict.unwrap_or_default()) == v1::Verdict::Up {
            return Ok(());
        }
        let why = format!(
            "nothing was changed: {service} keeps its records while DNS does not answer a region that is up"
        );
        Err(Failure::new(Exit::Refused, why).hint(format!(
            "a new service could not fail over now: see `quoratectl explain {service}`, and wait, or remove it with `quoratectl service remove {service}`"
        )))
    }

    /// Previews files, and shows them in their order.
    async fn preview_all<'s>(
        &self,
        files: Vec<&'s Source>,
        screen: &mut Screen<'_>,
    ) -> Result<Vec<(&'s Source, Applied)>, Failure> {
        let is_alone = files.len() == 1;
        let mut previews = vec![];
        let all = files.clone();
        let records = LazyCell::new(|| sources::records_of(&all));
        let mut queue = Queue::new(files, "files are compared");
        while let Some(first) = queue.next(screen)? {
            let texts = queue.files.iter().map(|source| source.text.as_str());
            let mut answer = self
                .preview(first, batches::following(texts).collect())
                .await?;
            let following = std::mem::take(&mut answer.following).into_iter();
            let following = following.map_while(|it| Some((queue.files.pop_front()?, it)));
            for (source, mut answer) in once((first, answer)).chain(following) {
                // A node takes a `www` for forgotten although another file of this run has it.
                answer.changes.retain(|change| {
                    let sibling = change.record.as_ref().filter(|_| change.subject == "setup");
                    sibling.is_none_or(|sibling| !records.contains(sibling))
                });
                previews.push((source, self.show(source, answer, &[], is_alone, screen)?));
            }
        }
        if !is_alone && screen.format == Output::Table {
            let warnings = summary::warnings(previews.iter().map(|(_, file)| &file.preview));
            screen.out.write_all(warnings.as_bytes())?;
        }
        Ok(previews)
    }

    /// Asks what a file would change, and perhaps those that follow it.
    async fn preview(
        &self,
        source: &Source,
        following: Vec<String>,
    ) -> Result<PreviewServiceResponse, Failure> {
        let request = v1::PreviewServiceRequest {
            toml: source.text.clone(),
            following,
            ..Default::default()
        };
        let preview = self
            .session
            .call(Kind::Read, request, Admin::preview_service)
            .await;
        preview.map_err(|failure| in_file(source, failure))
    }

    /// Shows a preview to a person. The fences of the records in `taken` are this cluster's own.
    fn show(
        &self,
        source: &Source,
        mut preview: PreviewServiceResponse,
        taken: &[String],
        with_warnings: bool,
        screen: &mut Screen<'_>,
    ) -> Result<Applied, Failure> {
        let is_taken = |change: &ServiceChange| {
            change
                .record
                .as_ref()
                .is_some_and(|record| taken.contains(record))
        };
        preview
            .changes
            .retain(|change| !(change.subject == "fence" && is_taken(change)));
        for warning in &mut preview.warnings {
            *warning = source.locate_warning(warning);
        }
        let old = self
            .present
            .file_of(&preview.service)
            .filter(|_| preview.result() == ApplyResult::Changed);
        let settings = old
            .map(|old| difference::between(old, &source.text))
            .unwrap_or_default();

        let warnings = if with_warnings {
            &preview.warnings[..]
        } else {
            &[]
        };
        let has_news = !(preview.changes.is_empty() && warnings.is_empty() && settings.is_empty())
            || preview.consequences.is_some()
            || self.has_new_wait(&preview);
        let is_shown = if self.brevity.of_files {
            preview::needs_attention(&preview) || !settings.is_empty()
        } else {
            has_news || self.arguments.dry_run
        };
        if screen.format == Output::Table && is_shown {
            screen
                .out
                .write_all(preview::describe(&preview, &settings, warnings).as_bytes())?;
        }
        Ok(Applied {
            file: source.file.clone(),
            applied: false,
            preview,
            settings,
        })
    }

    fn has_new_wait(&self, preview: &PreviewServiceResponse) -> bool {
        let mut shown = self
            .shown_waits
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let mut wait = preview.failover_time.iter();
        wait.any(|wait| {
            shown.insert(wait.detail.clone()) || preview.result() != ApplyResult::Unchanged
        })
    }

    fn must_confirm(&self, file: &Applied) -> bool {
        !self.arguments.yes && file.preview.changes.iter().any(|change| change.confirm)
    }

    /// Stops at the first refusal. Removals come late, so that a refusal leaves as much protected as it can.
    async fn carry_out(
        &self,
        plan: Plan<'_>,
        done: &mut Done,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        self.apply(plan.files, done, screen).await?;
        let mut removals = plan.removals;
        for (source, successor) in plan.successors {
            let replaced =
                removals.extract_if(.., |removal| successor.replaces.contains(&removal.service));
            self.remove(replaced.collect(), done, screen).await?;
            let take_over = async {
                let preview = self.preview(source, vec![]).await?;
                let file = self.show(source, preview, &plan.taken, true, screen)?;
                if self.must_confirm(&file) {
                    ask(screen)?;
                }
                self.present
                    .require_unchanged(vec![&successor.service], self.session)
                    .await?;
                self.apply(vec![(source, file)], done, screen).await
            };
            take_over.await.map_err(|failure| {
                let old = successor.predecessors().join(" and ");
                failure.hint(format!(
                    "the records that {old} has lost have NO FAILOVER until {} is applied",
                    source.file
                ))
            })?;
        }
        self.remove(removals, done, screen).await
    }

    async fn apply(
        &self,
        files: Vec<(&Source, Applied)>,
        done: &mut Done,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let change = |(source, file)| Change {
            source,
            file,
            answer: None,
        };
        let mut queue = Queue::new(files.into_iter().map(change).collect(), "files are applied");
        while let Some(mut change) = queue.next(screen)? {
            if change.needs_call()
                && let Err(failure) = self.send(&mut change, &mut queue.files).await
            {
                // The last call may have met a race, and applied files beyond this one.
                let beyond = queue.files.into_iter().filter(Change::is_applied);
                for change in beyond {
                    change.report(done, screen)?;
                }
                return Err(failure);
            }
            change.report(done, screen)?;
        }
        Ok(())
    }

    /// Applies a file, and perhaps some of the `later` ones. Gives each its answer.
    async fn send(
        &self,
        first: &mut Change<'_>,
        later: &mut VecDeque<Change<'_>>,
    ) -> Result<(), Failure> {
        // The last call has met a race, and tried files beyond this one.
        let has_gap = later.iter().any(|change| change.answer.is_some());
        let has_unknown = later
            .iter()
            .any(|change| change.answer.is_some() && change.needs_call());
        let following = later.iter_mut().filter(|it| !has_gap && it.needs_call());
        let mut following: Vec<_> = following.take(batches::FOLLOWING).collect();
        let texts = batches::following(following.iter().map(|it| it.source.text.as_str()));
        let confirmed = |(toml, change): (String, &&mut Change<'_>)| v1::ConfirmedFile {
            toml,
            confirmed: change.file.preview.confirmation.clone(),
        };
        let mut request =
            v1::ApplyServiceRequest::confirming(first.source.text.clone(), &first.file.preview);
        request.following = texts.zip(&following).map(confirmed).collect();

        let mut answer = self
            .call_through_election(request)
            .await
            .map_err(|mut failure| {
                if has_unknown || !following.is_empty() && failure.exit == Exit::OutcomeUnknown {
                    failure.message += "; files after it may be applied too";
                }
                in_file(first.source, failure)
            })?;
        for (change, answer) in following.iter_mut().zip(answer.following.drain(..)) {
            change.answer = Some(answer);
        }
        first.answer = Some(answer);
        Ok(())
    }

    /// Sends a request again while its outcome is unknown. The leader takes it only for a service that is as previewed, or as wanted.
    async fn call_through_election(
        &self,
        request: v1::ApplyServiceRequest,
    ) -> Result<v1::ApplyServiceResponse, Failure> {
        let call = || {
            self.session
                .call(Kind::Write, request.clone(), Admin::apply_service)
        };
        let unknown = match call().await {
            Err(failure) if failure.exit == Exit::OutcomeUnknown => failure,
            answer => return answer,
        };
        let give_up_at = Instant::now() + self.session.timeout();
        loop {
            match call().await {
                Ok(answer) => return Ok(answer),
                Err(failure)
                    if matches!(failure.exit, Exit::OutcomeUnknown | Exit::Unreachable)
                        && Instant::now() < give_up_at =>
                {
                    sleep(RETRY_DELAY).await
                }
                // A later refusal says nothing of the first attempt.
                Err(_) => return Err(unknown),
            }
        }
    }

    async fn remove(
        &self,
        removals: Vec<Removal>,
        done: &mut Done,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let mut queue = Queue::new(removals, "services are removed");
        while let Some(mut removal) = queue.next(screen)? {
            removal
                .carry_out(queue.files.make_contiguous(), self.session)
                .await?;
            done.removed += 1;
            screen.event(&removal, |removal| {
                if done.is_brief && !removal.has_news() {
                    String::new()
                } else {
                    removal.done()
                }
            })?;
        }
        Ok(())
    }
}

fn in_file(source: &Source, mut failure: Failure) -> Failure {
    let Source { file, .. } = source;
    failure.message = match source.shared_service() {
        Some(service) => format!("{file}, service {}: {}", service.name, failure.message),
        None => format!("{file}: {}", failure.message),
    };
    failure
}
