//! `quoratectl service apply`: shows what all files would change, then applies them in their order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::once;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::batches::{self, Queue};
use super::conflicts::Conflicts;
use super::present::Present;
use super::preview::{self, ask};
use super::removal::Removal;
use super::sources::{self, Previous, Source};
use super::summary;
use crate::verdict::active_verdict;
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::consequences;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Output, Screen, printable};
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
    /// Show what changes, and change nothing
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

/// A file that has a record of another service. The cluster can preview it only once that service has lost the record.
#[derive(Serialize)]
struct Successor {
    file: String,
    service: String,
    applied: bool,
    /// The services that are pruned, as after a new name.
    replaces: Vec<String>,
    /// The services that stay, and whose new files lack the record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    takes_from: Vec<String>,
}

impl Successor {
    fn predecessors(&self) -> String {
        [&self.replaces[..], &self.takes_from]
            .concat()
            .join(" and ")
    }
}

/// Puts each file after those that give it a record.
fn in_order_of_handover(
    mut waiting: Vec<(&Source, Successor)>,
) -> Result<Vec<(&Source, Successor)>, Failure> {
    let mut ordered = vec![];
    while !waiting.is_empty() {
        let names: Vec<_> = waiting
            .iter()
            .map(|(_, file)| file.service.clone())
            .collect();
        let is_free = |file: &Successor| !file.takes_from.iter().any(|giver| names.contains(giver));
        ordered.extend(waiting.extract_if(.., |(_, file)| is_free(file)));
        if waiting.len() == names.len() {
            let why = format!(
                "nothing was changed: {} wait for each other's records",
                names.join(" and ")
            );
            return Err(
                Failure::new(Exit::Refused, why).hint("move one record in each run of the command")
            );
        }
    }
    Ok(ordered)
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
            None => !(self.source.is_found && self.file.preview.result() == ApplyResult::Unchanged),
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
    /// Whether there are too many files to show each.
    is_brief: bool,
}

pub(super) async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    // All files are read first, so that a mistyped name does not leave half of them applied.
    let places = sources::places(&arguments.files)?;
    let sources: Vec<_> = places
        .iter()
        .map(sources::Place::read)
        .collect::<Result<_, _>>()?;
    if arguments.prune && !sources.iter().any(|source| source.is_found) {
        return Err(
            usage("--prune needs a directory, with the files of all services that stay")
                .hint("`quoratectl service remove NAME` removes one service"),
        );
    }
    let services = read_services(&sources, arguments.prune)?;
    let (sources, services) = last_of_each_service(sources, services);
    let session = &session.keeping_connection();
    let run = Run {
        present: Present::read(session, arguments.prune).await?,
        is_brief: sources.len() > SHOWN_IN_FULL,
        arguments,
        session,
    };

    let plan = run.plan(&sources, &services, screen).await?;
    for removal in &plan.removals {
        run.present.require_no_watchdog(&removal.service)?;
    }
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
        is_brief: run.is_brief || plan.removals.len() > SHOWN_IN_FULL,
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
        let with_file: BTreeSet<_> = services
            .iter()
            .flatten()
            .map(|service| service.name.as_str())
            .collect();
        let pruned = self
            .present
            .0
            .iter()
            .filter(|(name, _)| self.arguments.prune && !with_file.contains(name.as_str()));
        let pruned: Vec<_> = pruned
            .map(|(name, old)| (name, service_file::parse_stored(&old.toml).ok()))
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
        for (_, successor) in plan
            .successors
            .iter()
            .filter(|_| screen.format == Output::Table)
        {
            let (service, old) = (&successor.service, printable(&successor.predecessors()));
            let which = if successor.takes_from.is_empty() {
                "the records"
            } else {
                "records"
            };
            writeln!(
                screen.out,
                "{service} would then take over {which} of {old}; its changes are shown once those are free"
            )?;
        }
        Ok(plan)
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
        let is_brief = pruned.len() > SHOWN_IN_FULL;
        let names = pruned.iter().map(|(name, _)| (*name).clone()).collect();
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
            let taken: Vec<_> = old
                .into_iter()
                .flat_map(|old| old.records)
                .filter(is_taken)
                .collect();
            removal.hand_over(&taken);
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
        let mut queue = Queue::new(files, "files are compared");
        while let Some(first) = queue.next(screen)? {
            let texts = queue.files.iter().map(|source| source.text.as_str());
            let mut answer = self
                .preview(first, batches::following(texts).collect())
                .await?;
            let following = std::mem::take(&mut answer.following).into_iter();
            let following = following.map_while(|it| Some((queue.files.pop_front()?, it)));
            for (source, answer) in once((first, answer)).chain(following) {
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
            || preview.failover_time.is_some();
        let is_shown = if self.is_brief {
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
                let old = successor.predecessors();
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
    failure.message = format!("{}: {}", source.file, failure.message);
    failure
}
