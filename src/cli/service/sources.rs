//! The services that a command line names, in files or directories. Every command reads service files through this module.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::conflicts::Conflicts;
use quorate_base::settings::diagnostic::{Diagnostic, Problems};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::files::{cannot, read_text};
use quorate_client::output::some_of;
use quorate_rules::{Service, ServiceName};
use quorate_service_file as service_file;
use quorate_service_file::shared::{Directory, Kind, Resolved, SharedFile};

/// One service as an ordinary file: as it was written, or as shared files resolve it.
pub struct Source {
    /// The name of its file in messages.
    pub file: String,
    pub text: String,
    /// Whether it was found in a directory.
    pub(super) is_found: bool,
    resolved: Option<Resolved>,
}

impl Source {
    /// The service, if it comes from shared files. Then it has no mistakes.
    pub fn shared_service(&self) -> Option<&Service> {
        Some(&self.resolved.as_ref()?.service)
    }

    /// Whether the command line names this very service, and not a directory or a file of many.
    pub(super) fn is_named(&self) -> bool {
        !self.is_found && self.resolved.is_none()
    }

    /// A finding about [`Self::text`] at the place where a person has written it, with the name of that file.
    pub(super) fn locate(&self, finding: &Diagnostic) -> (&str, Diagnostic) {
        match &self.resolved {
            Some(resolved) => resolved.relocate(finding),
            None => (&self.file, finding.clone()),
        }
    }

    /// The same for a warning of a node, which begins with its place.
    pub(super) fn locate_warning(&self, warning: &str) -> String {
        let mut known = self.resolved.iter().flat_map(|resolved| &resolved.warnings);
        let moved = known.find_map(|finding| {
            let rest = warning.strip_prefix(&finding.place())?;
            let (file, finding) = self.locate(finding);
            Some(format!("{} of {file}{rest}", finding.place()))
        });
        moved.unwrap_or_else(|| warning.to_owned())
    }

    /// Moves problems of the service's name or records to the service's own line.
    fn locate_own(&self, problems: Problems) -> Problems {
        let moved = problems.iter().map(|problem| self.locate(problem).1);
        Problems::new(moved.collect(), 0).unwrap_or(problems)
    }
}

/// All that a command line names.
#[derive(Default)]
pub(super) struct Loaded {
    pub sources: Vec<Source>,
    /// Those of shared files. Their directories give no sources.
    pub mistakes: Vec<Problems>,
}

/// The services of these files and directories. Fails if shared files have a mistake.
pub fn read(paths: &[PathBuf]) -> Result<Vec<Source>, Failure> {
    let Loaded { sources, mistakes } = load(paths)?;
    if mistakes.is_empty() {
        Ok(sources)
    } else {
        Err(invalid(&mistakes))
    }
}

/// One service. Among several, it is the one that `is_chosen`, which the user says with `option`.
pub fn read_one(
    path: &Path,
    option: &str,
    is_chosen: Option<impl Fn(&Service) -> bool>,
) -> Result<Source, Failure> {
    let (mut chosen, mut names) = (vec![], vec![]);
    for source in read(&[path.to_owned()])? {
        let service = service_file::parse(&source.text)
            .ok()
            .map(|(service, _)| service);
        names.extend(service.iter().map(|service| service.name.to_string()));
        // The caller reports the mistakes of a file that was named.
        let fits = match (&service, &is_chosen) {
            (Some(service), Some(is_chosen)) => is_chosen(service),
            _ => true,
        };
        chosen.extend(fits.then_some(source));
    }
    let [source] = <[Source; 1]>::try_from(chosen).map_err(|_| {
        usage(format!("{} has {}", path.display(), some_of(&names)))
            .hint(format!("choose one of these services with {option}"))
    })?;
    Ok(source)
}

/// The failure for the first of these files.
pub(super) fn invalid(mistakes: &[Problems]) -> Failure {
    let failure = Failure::of_problems(Exit::Invalid, &mistakes[0]);
    match mistakes.len() {
        1 => failure,
        _ => {
            failure.hint("other files have mistakes too: `quoratectl service check PATH` lists all")
        }
    }
}

/// A shared file is read with the others of its directory, and stands for each service that it has a part in. So the file with a
/// server's address never moves only some of the names on that server.
pub(super) fn load(paths: &[PathBuf]) -> Result<Loaded, Failure> {
    let mut loaded = Loaded::default();
    let mut selections: BTreeMap<PathBuf, Selection> = BTreeMap::new();
    for (path, is_found) in places(paths)? {
        let (file, text) = (name_in_messages(&path), read_text(&path)?);
        if !matches!(Kind::of(&text), Kind::Shared) {
            loaded.sources.push(Source {
                file,
                text,
                is_found,
                resolved: None,
            });
        } else if is_service_file(&path) {
            let directory = path.parent().unwrap_or(Path::new(""));
            let selection = selections.entry(identity_of(directory)?);
            selection
                .or_insert_with(|| Selection::of(directory))
                .add(&path, is_found);
        } else {
            // Such as stdin: it has no directory.
            let files = [SharedFile { name: file, text }];
            loaded.add_shared(&files, |_| true, false);
        }
    }

    for selection in selections.values() {
        let files = DirectoryFiles::read(&selection.directory)?;
        if files.unreadable.is_empty() {
            let is_selected = |resolved: &Resolved| !resolved.parts.is_disjoint(&selection.files);
            loaded.add_shared(&files.shared, is_selected, selection.is_found);
        } else {
            // Such a file may be the one with the policy, and no service may silently lose that.
            let is_reported = |file: &str| {
                files
                    .unreadable
                    .iter()
                    .any(|problems| problems.file() == file)
            };
            loaded.sources.retain(|source| !is_reported(&source.file));
            loaded.mistakes.extend(files.unreadable);
        }
    }
    if loaded.sources.is_empty() && loaded.mistakes.is_empty() && !paths.is_empty() {
        return Err(usage("these files have no service")
            .hint("add a name to a zone, such as service.shop = \"shop\""));
    }
    Ok(loaded)
}

impl Loaded {
    fn add_shared(
        &mut self,
        files: &[SharedFile],
        is_selected: impl Fn(&Resolved) -> bool,
        is_found: bool,
    ) {
        let source = |resolved: Resolved| Source {
            file: resolved.file().to_owned(),
            text: resolved.text.clone(),
            is_found,
            resolved: Some(resolved),
        };
        match Directory::read(files).and_then(|directory| directory.resolve()) {
            Ok(all) => self
                .sources
                .extend(all.into_iter().filter(is_selected).map(source)),
            Err(mistakes) => self.mistakes.extend(mistakes),
        }
    }
}

/// The shared files of one directory that a command line names.
struct Selection {
    directory: PathBuf,
    /// As [`DirectoryFiles`] names them.
    files: BTreeSet<String>,
    /// Whether the directory itself was named.
    is_found: bool,
}

impl Selection {
    fn of(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            files: BTreeSet::new(),
            is_found: false,
        }
    }

    fn add(&mut self, path: &Path, is_found: bool) {
        let path = self.directory.join(path.file_name().unwrap_or_default());
        self.files.insert(name_in_messages(&path));
        self.is_found |= is_found;
    }
}

/// The `*.toml` of one directory, without those below it.
#[derive(Default)]
pub(super) struct DirectoryFiles {
    pub shared: Vec<SharedFile>,
    pub unreadable: Vec<Problems>,
}

impl DirectoryFiles {
    pub fn read(directory: &Path) -> Result<Self, Failure> {
        let mut files = Self::default();
        for path in entries(directory)? {
            if path.is_dir() || !is_service_file(&path) {
                continue;
            }
            let (name, text) = (name_in_messages(&path), read_text(&path)?);
            match Kind::of(&text) {
                Kind::Shared => files.shared.push(SharedFile { name, text }),
                Kind::Unreadable(problems) => files.unreadable.push(problems.in_file(name)),
                Kind::Ordinary => {}
            }
        }
        Ok(files)
    }
}

fn name_in_messages(path: &Path) -> String {
    if path == Path::new("-") {
        "stdin".to_owned()
    } else {
        path.display().to_string()
    }
}

fn is_hidden(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(b".")
}

fn is_service_file(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default();
    ending.eq_ignore_ascii_case("toml") && !is_hidden(path)
}

/// The named files, and all `*.toml` in and below the named directories, each with whether it was found there. Hidden files and
/// directories are left out.
fn places(paths: &[PathBuf]) -> Result<Vec<(PathBuf, bool)>, Failure> {
    let mut places = vec![];
    for path in paths {
        let is_found = path.is_dir();
        let files = if is_found {
            files_below(path)?
        } else {
            vec![path.clone()]
        };
        // With --prune, a checkout that failed would remove every service.
        if files.is_empty() {
            return Err(usage(format!("{} has no file *.toml", path.display())));
        }
        places.extend(files.into_iter().map(|path| (path, is_found)));
    }
    Ok(places)
}

pub(super) fn files_below(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut files = vec![];
    find(directory, &mut BTreeSet::new(), &mut files)?;
    Ok(files)
}

/// `seen` ends circles of links.
fn find(
    directory: &Path,
    seen: &mut BTreeSet<PathBuf>,
    files: &mut Vec<PathBuf>,
) -> Result<(), Failure> {
    if !seen.insert(identity_of(directory)?) {
        return Ok(());
    }
    for path in entries(directory)? {
        if path.is_dir() && !is_hidden(&path) {
            find(&path, seen, files)?;
        } else if is_service_file(&path) {
            files.push(path);
        }
    }
    Ok(())
}

/// The same for all spellings of a directory. The empty path is the working directory.
fn identity_of(directory: &Path) -> Result<PathBuf, Failure> {
    let identity = directory.join(".").canonicalize();
    identity.map_err(|error| cannot("read", directory, error))
}

/// In the order of their names.
fn entries(directory: &Path) -> Result<BTreeSet<PathBuf>, Failure> {
    let failed = |error| cannot("read", directory, error);
    let entries = fs::read_dir(directory.join(".")).map_err(failed)?;
    let paths = entries.map(|entry| Ok(directory.join(entry?.file_name())));
    paths.collect::<Result<_, _>>().map_err(failed)
}

/// The services of the files that were read so far.
#[derive(Default)]
pub(super) struct Previous {
    files: Vec<(String, Service)>,
    /// The place of the first file with each name.
    names: BTreeMap<ServiceName, usize>,
    fences: Conflicts,
}

impl Previous {
    /// Refuses a service with a record of an earlier one. In a directory, nobody chose which of two files with one name wins.
    pub fn add(&mut self, source: &Source, service: &Service) -> Result<(), Problems> {
        let mut suspects = self.fences.shared_with(service);
        suspects.extend(self.names.get(&service.name));
        for place in suspects {
            let (theirs, other) = &self.files[place];
            if !source.is_named() && other.name == service.name {
                return Err(source.locate_own(service_file::name_taken(&source.text, theirs)));
            }
            service_file::check_apart(&source.text, service, other, theirs)
                .map_err(|problems| source.locate_own(problems))?;
        }
        let place = self.files.len();
        self.names.entry(service.name.clone()).or_insert(place);
        self.fences.add(place, service);
        self.files.push((source.file.clone(), service.clone()));
        Ok(())
    }
}

/// The records of these files, as a node names them.
pub(super) fn records_of(sources: &[&Source]) -> BTreeSet<String> {
    let services = sources
        .iter()
        .flat_map(|source| service_file::parse_stored(&source.text));
    let records = services.flat_map(|service| service.records);
    records.map(|record| record.to_string()).collect()
}
