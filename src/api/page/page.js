// Arranges what the node sends to /overview. Each event is an object with the parts that changed.

import { begin } from './deeds.js';
import { errand } from './errand.js';

// --- The data, and how old it is. ---

const parts = {};
let receivedAt = null;
const openedAt = performance.now();

// After this time without an event the page says that it has lost the node. Reconnecting takes less.
const LOST_AFTER_MS = 5000;

// The page's address says what it shows: `#service=NAME`, `#like=NAME`, or `#filter=WORDS&skip=50`. The node takes the same as a query.
const wanted = () => new URLSearchParams(location.hash.slice(1));
const addressOf = (view) => `#${new URLSearchParams(Object.entries(view).filter(([, value]) => value))}`;
// The view that `parts` belong to.
let view = wanted();
let source = null;
let connectedAt = openedAt;
let nextConnection = null;

// A stream can die without an error, as when a phone changes its network.
const SILENT_AFTER_MS = 10000;
const PAUSE_MS = 2000;

// A browser opens at most six connections to a node. So only the tab that was used last keeps its stream, and the others take turns.
const otherTabs = new BroadcastChannel('stream');
let keepsStream = true;
otherTabs.onmessage = () => { keepsStream = false; };

function claimStream() {
  keepsStream = true;
  otherTabs.postMessage('claimed');
}

function pause() {
  source.close();
  nextConnection = setTimeout(connect, PAUSE_MS);
}

function connect() {
  source?.close();
  clearTimeout(nextConnection);
  connectedAt = performance.now();
  const asked = wanted();
  let events = [];
  source = new EventSource(`overview?grouped=yes&${asked}`);
  source.onmessage = (event) => {
    // The checks of the other nodes come with the second event.
    if (events.push(JSON.parse(event.data)) === 1 && !keepsStream) return;
    receive(Object.assign({}, ...events), asked);
    events = [];
    if (!keepsStream) pause();
  };
  source.onerror = async () => {
    // The browser reconnects by itself, unless the node refused the request.
    if (source.readyState !== EventSource.CLOSED) return;
    pause();
    // The node is not lost if only the access has ended. Its refusal says what to do.
    const answer = await fetch('./', { method: 'HEAD' }).catch(() => null);
    if ([401, 403].includes(answer?.status)) location.reload();
  };
}

function receive(changed, asked) {
  // A node with a newer release needs the newer page.
  if (changed.cluster && parts.cluster && parts.cluster.release !== changed.cluster.release) location.reload();
  Object.assign(parts, changed);
  view = asked;
  receivedAt = performance.now();
  render();
}

const sinceLastEvent = () => performance.now() - (receivedAt ?? openedAt);
const hasLostNode = () => sinceLastEvent() > LOST_AFTER_MS;

// Times are those of the nodes' wall clocks, so a phone with a wrong clock shows the right ages.
const wallTime = () => parts.now.wall_ms + sinceLastEvent();
const ago = (wallMs) => `${duration(wallTime() - wallMs)} ago`;
// Only the reports of this term are in log time. It stops without a leader, but their ages go on.
const reportAge = (logMs) => duration(parts.now.log_ms + (parts.now.leader_age_ms ?? 0) + sinceLastEvent() - logMs);

function duration(ms) {
  const s = Math.max(0, Math.floor(ms / 1000));
  const [m, h, d] = [Math.floor(s / 60), Math.floor(s / 3600), Math.floor(s / 86400)];
  if (s < 60) return `${s} s`;
  if (m < 60) return `${m} m ${s % 60} s`;
  if (h < 24) return `${h} h ${m % 60} m`;
  return `${d} d ${h % 24} h`;
}

function clock(wallMs) {
  const at = new Date(wallMs);
  const time = at.toLocaleTimeString('en-GB');
  const isToday = at.toDateString() === new Date(wallTime()).toDateString();
  return isToday ? time : `${at.toLocaleDateString('en-CA')} ${time}`;
}

// --- Elements. Data becomes text, never markup. ---

function element(tag, attributes, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value !== null && value !== undefined && value !== false) made.setAttribute(name, value);
  }
  made.append(...present(children));
  return made;
}

// Lists of children may be nested, and contain `null`, `false` or an empty text for what is absent.
const present = (children) => children.flat(Infinity).filter(Boolean);

// Changes `old` into `fresh` and touches only what differs, so that focus, selection and open details stay.
function update(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return undefined;
  }
  for (const { name } of [...old.attributes]) {
    if (!fresh.hasAttribute(name) && name !== 'open') old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  return updateChildren(old, [...fresh.childNodes]);
}

function updateChildren(parent, fresh) {
  const old = [...parent.childNodes];
  fresh.forEach((child, i) => (old[i] ? update(old[i], child) : parent.append(child)));
  old.slice(fresh.length).forEach((child) => child.remove());
}

// Shows these children in a section of the page. Without any, it is hidden.
function show(id, ...children) {
  const fresh = document.createElement('div');
  fresh.append(...present(children));
  const section = document.getElementById(id);
  section.hidden = !fresh.hasChildNodes();
  updateChildren(section, [...fresh.childNodes]);
}

const small = (text) => text && element('small', null, text);
const pill = (level, text) => element('span', { class: `pill is-${level}` }, text);

// Sets what stands in backticks as code. An outsider may have written it, so it gets no button.
const prose = (text) => text && text.split(/`([^`]+)`/).map((piece, i) => (i % 2 ? element('code', null, piece) : piece));

// Columns on a wide screen. On a narrow one, the last cell of each row gets a line of its own.
function list(rows) {
  return element('ul', { class: 'rows' }, rows.map((cells) => element('li', null, cells.map((cell) => element('div', null, cell)))));
}

// The gist is what a reader gets without a click.
function showFold(id, title, gist, ...children) {
  show(id, element('summary', null, element('h2', null, title), small(gist)), children);
}

let copied = null;

// Only for the `command` fields of the node, which quote nobody.
function command(text) {
  return element('span', { class: 'command' },
    // A line must not break inside `--wait`.
    element('code', null, text.split(' ').map((word, i) => [i > 0 && ' ', element('span', null, word)])),
    element('button', { type: 'button', 'aria-label': `Copy: ${text}` }, copied === text ? 'Copied' : 'Copy'));
}

const mayAct = () => Boolean(parts.visitor?.may_act) && hasQuorum() && !hasLostNode();
const hasButton = (offer) => Boolean(offer.deed) && mayAct();
const deedButton = ({ purpose, deed }) => element('button', { type: 'button', class: 'deed', 'data-deed': JSON.stringify(deed) }, purpose);

document.addEventListener('click', async (event) => {
  const button = event.target.closest?.('[data-deed], #sign-out');
  if (button?.dataset.deed) begin(JSON.parse(button.dataset.deed), button.textContent);
  else if (button && (await errand('sign-out')).ok) location.reload();
});

document.addEventListener('click', (event) => {
  const code = event.target.closest?.('.command button')?.previousSibling;
  if (!code) return;
  // Without TLS, browsers allow only this way.
  getSelection().selectAllChildren(code);
  if (document.execCommand('copy')) copied = code.textContent;
  render();
  setTimeout(() => { copied = null; }, 2000);
});

// Each finding and each command stands once. `heading` and the findings `above` are on the screen already.
function findingItems(findings, heading, above = []) {
  const shown = findings.filter((finding) => !finding.explained_by);
  const firstWith = (text) => [...above, ...shown].find((finding) => finding.command === text);
  return shown.map((finding) => {
    const { severity, text, cause, command: next, pointers = [] } = finding;
    const needless = pointers.filter((pointer) => firstWith(pointer.command));
    const withoutPointers = (reason) => needless.reduce((rest, { phrase }) => rest.replaceAll(phrase, ''), reason);
    const [first, second] = present([!(cause && heading.includes(text)) && text, cause]).map(withoutPointers).map(prose);
    return element('li', { class: `finding is-${severity}` }, element('img', { src: icon(severity), alt: severity }),
      element('div', null, element('strong', null, first), small(second)), next && firstWith(next) === finding && command(next));
  });
}

// --- The first screen. ---

const hasQuorum = () => parts.cluster.leader !== null;
const words = (name) => name.replaceAll('-', ' ');

// Each level has a shape of its own, because a tab's icon is too small for colour alone.
const LEVELS = {
  calm: { sign: '✓', colour: '#1a7f37', path: 'M4.5 8.5l2.5 2.5l4.5-5.5' },
  note: { sign: '→', colour: '#0969da', path: 'M4 8h8M9 5l3 3l-3 3' },
  warning: { sign: '!', colour: '#bf7600', path: 'M8 4v4.5M8 12v.1' },
  urgent: { sign: '✗', colour: '#cf222e', path: 'M5 5l6 6M11 5l-6 6' },
};

function icon(level) {
  const { colour, path } = LEVELS[level];
  const drawing = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="8" fill="${colour}"/>`
    + `<path d="${path}" fill="none" stroke="#fff" stroke-width="1.8" stroke-linecap="round" stroke-linejoin="round"/></svg>`;
  return `data:image/svg+xml,${encodeURIComponent(drawing)}`;
}

function showHeader() {
  const { name, node, members } = parts.cluster;
  const site = members.find((member) => member.id === node)?.site;
  const from = `node ${node}${site ? ` in ${site}` : ''}`;
  const state = hasLostNode()
    ? `No connection to ${from}. Last data: ${duration(sinceLastEvent())} ago`
    : `Live from ${from}, ${clock(wallTime())}`;
  show('header', element('h1', null, element('span', { class: 'cluster' }, name), ' Quorate'),
    element('p', { class: hasLostNode() ? 'warning' : null }, state));
  // Each cluster has a colour of its own, so that nobody takes one for another.
  const hue = [...name].reduce((hash, letter) => (hash * 31 + letter.codePointAt(0)) % 360, 7);
  document.documentElement.style.setProperty('--hue', hue);
}

// More findings of the cluster than this would push the services off a phone's screen.
const UNFOLDED_NOTES = 2;
const narrowScreen = matchMedia('(max-width: 40rem)');

// In an emergency, a phone has no room for lesser notes, nor for what the answer says about the quorum.
function unfoldedNotes() {
  const notes = parts.cluster.findings.filter((finding) => !finding.explained_by).slice(0, UNFOLDED_NOTES);
  if (!narrowScreen.matches || parts.summary.level !== 'urgent') return notes;
  const lesser = notes.findIndex(({ severity, kind }) => severity !== 'urgent' || kind === 'no-leader');
  return lesser < 0 ? notes : notes.slice(0, lesser);
}

// Screen readers read each change of the sentence aloud. The notes may have a running time, so they stand apart.
function showStatus({ level, sentence }, notes, unfolded = notes.length) {
  const others = notes.slice(unfolded);
  const gist = unfolded > 0 ? `${others.length} more` : `About the cluster (${others.length})`;
  Object.assign(document.getElementById('status'), { hidden: false, className: `banner is-${level}` });
  show('sentence', element('img', { src: icon(level), alt: level }), element('h2', null, sentence));
  show('notes', unfolded > 0 && element('ul', null, notes.slice(0, unfolded)),
    others.length > 0 && element('details', null, element('summary', null, gist), element('ul', null, others)));
}

// What users get, until when, and what to do. A service that is open has its own buttons.
function showAnswer({ users, outlook: until, next_step: next }) {
  const buttons = parts.service ? [] : parts.remedies.filter(hasButton);
  show('answer', element('p', null, element('strong', null, users), until && [' ', prose(until)]), element('p', { id: 'next-step' }, next),
    buttons.length > 0 && element('div', { class: 'buttons' }, buttons.map(deedButton)));
}

function healthOf({ health, site, write_errors: errors }) {
  if (health !== 'ok') return health;
  if (Object.hasOwn(parts.cluster.blind, site)) return 'blind';
  return errors.length > 0 ? 'cannot write' : health;
}

function showNodes() {
  const node = (member) => (healthOf(member) === 'ok' ? element('span', null, `✓ ${member.site}`) : pill('warning', `${member.site}: ${healthOf(member)}`));
  show('nodes', element('span', null, 'Nodes:'), parts.cluster.members.map(node));
}

function showVisitor() {
  const { visitor } = parts;
  if (!visitor) return show('visitor', 'To act here, sign in: ', element('code', null, 'quoratectl page sign-in'));
  return show('visitor', `Signed in as ${visitor.name} (${visitor.role}) until ${new Date(visitor.until).toLocaleDateString('en-CA')}. `,
    element('button', { type: 'button', id: 'sign-out' }, 'Sign out'));
}

function showTab(level, text) {
  document.title = present([`${LEVELS[level].sign} ${text}`, view.get('service'), parts.cluster?.name, 'Quorate']).join(' – ');
  const link = document.getElementById('icon');
  if (link.href !== icon(level)) link.href = icon(level);
}

// What fits on a tab.
function shortSummary() {
  const { level, conditions: [worst] } = parts.summary;
  if (!hasQuorum()) return 'no quorum';
  if (level !== (worst?.level ?? 'calm')) return parts.cluster.findings[0].text.split(':')[0];
  return worst ? `${worst.services} ${words(worst.condition)}` : 'no service';
}

function showConditions() {
  const link = ({ condition, level, services }) => {
    const filter = `is:${condition}`;
    const isChosen = view.get('filter') === filter;
    const attributes = { class: `pill is-${level}`, href: addressOf(isChosen ? {} : { filter }), 'aria-current': isChosen && 'true' };
    return element('a', attributes, `${services} ${words(condition)}`);
  };
  show('conditions', parts.summary.conditions.map(link));
}

const HEALTH = { up: ['calm', '✓'], degraded: ['warning', '!'], down: ['urgent', '✗'], undecided: ['unknown', '?'] };

function ownProbes({ passed, failed }) {
  if (failed === 0) return small(`here: ${passed > 0 ? 'passes' : 'no result'}`);
  return element('small', { class: 'tinted is-urgent' }, `here: ${passed > 0 ? `${failed} of ${passed + failed} fail` : 'fails'}`);
}

// A region that DNS answers is filled.
function regionTile({ name, health, role, percent, dropped, is_drained: isDrained, own }) {
  const [level, sign] = HEALTH[own ? 'undecided' : health];
  const isActive = role === 'active';
  const state = own ? `was ${health}` : health !== 'up' && health;
  const text = present([role !== 'standby' && (isActive && percent ? `${percent}%` : role), state, isDrained && 'drained']).join(', ') || role;
  return element('div', { class: 'region' },
    element('span', { class: `tile ${role} is-${isDrained && level === 'calm' ? 'note' : level}` },
      `${sign} ${name} ${text}`),
    small(dropped && `without ${dropped}`), own && ownProbes(own));
}

function percentage(label, hundredths) {
  const text = hundredths === null ? '–' : `${hundredths === 10000 ? 100 : (hundredths / 100).toFixed(2)}%`;
  return [element('span', { class: 'label' }, `${label} `), element(hundredths === 10000 ? 'span' : 'strong', null, text)];
}

// From this many seconds of outage, a day is red.
const BAD_DAY_SECONDS = 300;

// One bar for each 24 hours, the newest on the right.
function weekBars(days) {
  const bar = (age) => {
    const seconds = days[age];
    const when = age === 0 ? 'Last 24 hours' : `${age} to ${age + 1} days ago`;
    if (seconds === undefined) return element('i', { title: `${when}: not watched yet` });
    if (seconds === 0) return element('i', { class: 'is-calm', title: `${when}: no outage` });
    const level = seconds < BAD_DAY_SECONDS ? 'warning' : 'urgent';
    return element('i', { class: `is-${level}`, title: `${when}: users were affected for ${duration(seconds * 1000)}` });
  };
  return element('span', { class: 'days', 'aria-hidden': 'true' }, [6, 5, 4, 3, 2, 1, 0].map(bar));
}

const DAY_MS = 86400000;

const levelOf = (condition) => parts.summary.conditions.find((count) => count.condition === condition).level;
const recordOf = ({ record, address }) => small(present([record, address]).join(' → ') || 'no records');

function lastMove({ condition, moved_ms: moved }, standsAlone) {
  const age = moved === null ? null : wallTime() - moved;
  const isAway = ['moved', 'failed-over'].includes(condition);
  // Traffic that is back where it belongs is news for a day.
  const isNews = age !== null && (age < DAY_MS || isAway);
  return isNews && element('time', null, ` ${isAway && !standsAlone ? '' : 'traffic moved '}${duration(age)} ago`);
}

const serviceLink = (name) => element('a', { href: addressOf({ service: name }) }, name);

// Services in the same state. Their addresses and figures are behind the first link.
function groupHead({ name, group: { size, names } }) {
  const more = size > names.length && `, and ${size - names.length} more`;
  return [element('a', { href: addressOf({ like: name }) }, `${size} services`),
    element('small', { class: 'names' }, names.map((each, i) => [i > 0 && ', ', serviceLink(each)]), more)];
}

function serviceRow(row, columns) {
  const { name, group, condition, note, readiness, regions, availability: { day, week, days } } = row;
  const level = levelOf(condition);
  const cell = (kind, ...children) => element('td', { class: kind }, children);
  const places = columns?.map((column) => regions.filter((region) => region.name === column)) ?? [regions];
  return element('tr', { class: `is-${level}` },
    element('th', { scope: 'row' }, group ? groupHead(row) : [serviceLink(name), recordOf(row)]),
    cell('condition', pill(level, words(condition)), !group && lastMove(row), small(prose(group && note ? `${name}: ${note}` : note))),
    places.map((place) => cell('regions', place.map(regionTile))),
    cell(`readiness ${readiness}`, words(readiness)),
    cell('number', !group && percentage('day', day)),
    cell('number', !group && [percentage('week', week), weekBars(days)]));
}

// With more regions than this, each row lists its own.
const MOST_COLUMNS = 5;

function gridTable(rows) {
  const names = [...new Set(rows.flatMap((row) => row.regions.map((region) => region.name)))];
  // The order must not depend on which service has trouble.
  const totals = new Map(Object.entries(parts.summary.regions));
  const size = (name) => totals.get(name)?.services ?? 0;
  names.sort((a, b) => size(b) - size(a) || a.localeCompare(b));
  const columns = names.length <= MOST_COLUMNS ? names : null;

  const head = (text, more, kind) => element('th', { scope: 'col', class: kind }, text, more);
  const regionHead = (name) => {
    if (!hasQuorum() || !totals.has(name)) return head(name);
    const { active, down } = totals.get(name);
    return head(name, element('small', { class: down > 0 && 'tinted is-urgent' }, down > 0 ? `${down} down` : `${active} active`));
  };
  return element('table', { class: columns && 'columns' },
    element('thead', null, element('tr', null, head('Service'), head('Condition'), columns?.map(regionHead) ?? head('Regions'),
      head('Readiness'), head('Day', null, 'number'), head('Week', null, 'number'))),
    element('tbody', null, rows.map((row) => serviceRow(row, columns))));
}

function pager({ matches, skipped, rows }) {
  const end = skipped + rows.length;
  const link = (text, skip) => element('a', { href: addressOf({ filter: view.get('filter'), like: view.get('like'), skip }) }, text);
  return rows.length < matches && element('nav', { 'aria-label': 'More services' },
    `${skipped + 1} to ${end} of ${matches}, problems first`, skipped > 0 && link('First', 0), end < matches && link('Next', end));
}

function whyEmpty() {
  if (view.has('service')) return `There is no service “${view.get('service')}”.`;
  if (parts.summary.conditions.length > 0) return 'No service matches the filter.';
  return ['Add a service: ', command('quoratectl service apply FILE')];
}

const backLink = () => (view.has('service') || view.has('like')) && element('p', { class: 'back' }, element('a', { href: '#' }, '← All services'));

function verdictAge() {
  const age = parts.now.leader_age_ms;
  return age === null ? '' : `The verdicts are ${duration(age + sinceLastEvent())} old. `;
}

function showGrid() {
  const { rows } = parts.grid;
  show('grid', backLink(),
    !hasQuorum() && rows.length > 0 && element('p', { class: 'warning' }, `${verdictAge()}“Here” is this node’s last probe.`),
    rows.length > 0 ? gridTable(rows) : element('p', null, whyEmpty()), pager(parts.grid));
}

// --- The details of a service, from the most urgent question to the least. ---

const isMet = (rule) => rule.outcome === 'pass' || rule.overridden;

// When a rule that blocks the switch lets it pass.
function forecast({ clears_in_ms: clears, earliest_in_ms: earliest }) {
  if (clears !== null) return `Will be met in ${duration(clears)}.`;
  if (earliest !== null) return `Could be met in ${duration(earliest)}, if the sites see it so from now on.`;
  return 'Waits for a person or an event.';
}

// What comes next, or what would if the active region failed.
function outlook({ status, failover, findings, explanation: { due, due_in_ms: dueIn, placement, rules, verdict } }) {
  if (parts.cluster.findings.some(({ kind }) => kind === 'retired')) return null;
  if (!hasQuorum()) return `${verdictAge()}If the active region is down and no node has a leader, change the record at your DNS provider.`;
  if (placement && (due || dueIn !== null)) {
    return `A switch to ${placement} ${verdict.phase === 'observing' ? 'would be' : 'is'} due ${due ? 'now' : `in ${duration(dueIn)}`}.`;
  }
  // A rule such as `frozen` has a finding of its name.
  const isTold = [...findings, ...parts.cluster.findings].some(({ kind }) => kind === verdict.blocked_by);
  const blocking = !isTold && rules.find(({ rule }) => rule === verdict.blocked_by);
  if (blocking) return `${blocking.rule}: ${blocking.detail}. ${forecast(blocking)}`;
  return status === 'up' && failover;
}

function showService(row, service) {
  const { name, condition, readiness, availability: { day, week, days } } = row;
  // Readiness is about the next failure, and must not soothe during this one.
  const hasReadiness = readiness === 'protected' ? levelOf(condition) !== 'urgent' : !['at-risk', 'unprotected'].includes(condition);
  const remedy = ({ purpose, command: text }) => element('li', { class: 'finding' },
    element('img', { src: icon('note'), alt: 'option' }), element('div', null, purpose), command(text));
  const above = unfoldedNotes();
  const offers = service.commands.filter(isOffered);
  const isAdvised = (offer) => service.findings.some((finding) => !finding.explained_by && finding.command === offer.command);
  const items = [...findingItems(service.findings, words(readiness), above), ...offers.filter((it) => !hasButton(it) && !isAdvised(it)).map(remedy)];
  const next = outlook(service);
  show('service', backLink(),
    element('div', { class: 'title' }, element('h2', { id: 'service-title' }, name), pill(levelOf(condition), words(condition)),
      hasReadiness && pill(readiness === 'protected' ? 'calm' : 'warning', words(readiness))),
    offers.some(hasButton) && element('div', { class: 'buttons' }, offers.filter(hasButton).map(deedButton)),
    element('div', { class: 'facts' }, recordOf(row), lastMove(row, true),
      element('small', null, percentage('day', day), ' · ', percentage('week', week), weekBars(days))),
    items.length > 0 && element('ul', null, items), next && element('p', { class: 'outlook' }, prose(next)));
}

// Nobody needs to make a switch that Quorate is about to make.
const isOffered = (offer) => (offer.is_remedy || refusesApproval(offer)) && hasQuorum() && !parts.service.explanation.due;

// Who is asked to approve must be able to say no.
const refusesApproval = (offer) => hasButton(offer) && offer.deed.abort && parts.service.commands.some(({ deed }) => deed?.approve);

// How many checks a node remembers.
const RECENT_CHECKS = 20;

// The last checks of one probe, the newest on the right. Each is the time that it took in ms, negative if it failed.
function recentChecks(checks) {
  const bar = (ms) => element('i', ms > 0 ? { class: 'passed', title: `passed in ${ms} ms` } : { class: 'failed', title: `failed after ${-ms} ms` });
  const unused = Array.from({ length: RECENT_CHECKS - checks.length }, () => element('i'));
  const label = `${checks.filter((ms) => ms > 0).length} of ${checks.length} checks passed`;
  const last = checks.at(-1);
  return [element('span', { class: 'checks', role: 'img', 'aria-label': label }, unused, checks.map(bar)),
    last < 0 ? element('small', { class: 'tinted is-urgent' }, 'failed') : small(last ? `${last} ms` : '–')];
}

// Why sites do not report a region up, unless a finding says it. Sites with one reason share a line.
function siteReasons(opinions, causes) {
  const isTold = ({ site, reason }) => Object.hasOwn(parts.cluster.blind, site) || causes.some((cause) => reason.endsWith(cause));
  const untold = opinions.filter((it) => it.opinion !== 'up' && it.reason && !isTold(it));
  const sitesWith = (reason) => untold.filter((it) => it.reason === reason).map((it) => it.site).join(', ');
  return [...new Set(untold.map((it) => it.reason))].map((reason) => small(`${sitesWith(reason)}: ${reason}`));
}

function regionCard({ name, health, role, percent, is_drained: isDrained }, { explanation, health_since: since, endpoints, findings }) {
  const opinions = explanation.verdict.regions.find(({ region }) => region === name)?.opinions ?? [];
  const [level, sign] = HEALTH[hasQuorum() ? health : 'undecided'];
  const siteRow = ({ site, opinion }, probe) => {
    const [tint, mark] = HEALTH[opinion] ?? HEALTH.undecided;
    // The opinion is about the whole region, so it would mislead beside one endpoint of several.
    return [element('span', { title: `${site} reports ${name} ${opinion}` },
      endpoints[name].length === 1 && element('span', { class: `mark tinted is-${tint}`, role: 'img', 'aria-label': opinion }, mark), site),
    recentChecks(parts.checks?.[name]?.[site]?.[probe] ?? [])];
  };
  const probeRows = (endpoint, probe) => [element('small', { class: 'endpoint' }, endpoint), opinions.map((it) => siteRow(it, probe))];
  const causes = present(findings.filter(({ subject }) => subject === name).map(({ cause }) => cause));
  const age = hasQuorum() && ['up', 'down'].includes(health) && since[name] !== undefined && `for ${duration(wallTime() - since[name])}`;
  return element('article', { class: `${role} is-${level}` },
    element('div', { class: 'title' }, element('h3', null, name), element('span', { class: 'role' }, percent ? `${percent}%` : role),
      isDrained && pill('note', 'drained'),
      element('span', { class: 'verdict' }, pill(level, `${sign} ${hasQuorum() ? '' : 'was '}${health}`), age && element('time', null, age))),
    element('div', { class: 'probes' }, endpoints[name]?.map(probeRows)), hasQuorum() && siteReasons(opinions, causes));
}

const STEP_LEVELS = { done: 'calm', running: 'note', failed: 'urgent', skipped: 'warning' };

// Many steps take less than a second.
function exactDuration(ms) {
  if (ms < 1000) return `${ms} ms`;
  return ms < 60000 ? `${Math.ceil(ms / 100) / 10} s` : duration(ms + 999);
}

function stepRow({ name, phase, status, attempts, started_at: started, took_ms: took, may_fail: mayFail, detail }) {
  const time = status === 'running' ? `${duration(wallTime() - Date.parse(started))} so far` : took !== null && exactDuration(took);
  const facts = [phase, mayFail && 'may fail', started && `from ${clock(Date.parse(started))}`, time, attempts > 1 && `${attempts} attempts`];
  return [name, pill(STEP_LEVELS[status] ?? 'unknown', status), [detail, small(present(facts).join(' · '))]];
}

function lostWrites({ bound_ms: bound, detail, late, estimate }) {
  let span = 'not known';
  if (estimate) span = `an estimate: those of ${exactDuration(bound)}`;
  else if (bound !== null) span = bound === 0 ? 'none' : `at most those of ${exactDuration(bound)}`;
  return element('p', null, `Lost writes: ${span}${late ? `, and ${late.detail}` : ''}.`, small(detail));
}

function showSteps({ switch: { epoch, summary, steps, approval }, gates, lost_writes: lost }) {
  const done = steps.filter(({ status }) => status === 'done').length;
  showFold('steps', 'Steps', `${done} of ${steps.length} done in switch ${epoch}`, element('p', null, summary), list(steps.map(stepRow)),
    approval && element('p', null, `Approved by ${approval.by} at ${clock(Date.parse(approval.at))}.`),
    gates.map(({ outcome, detail }) => element('p', { class: outcome === 'pass' ? null : 'warning' }, `Gate: ${outcome}.`, small(detail))),
    lost && lostWrites(lost));
}

function showRules({ conclusion, candidate, rules }) {
  const outcome = { pass: 'met', fail: 'not met', unknown: 'unknown' };
  const row = (rule) => [rule.rule, pill(isMet(rule) ? 'calm' : 'unknown', rule.overridden ? 'not needed' : outcome[rule.outcome]),
    [prose(rule.detail), !isMet(rule) && small(forecast(rule))]];
  showFold('rules', 'Rules', rules.length > 0 && `for a switch to ${candidate}`,
    rules.length > 0 ? list(rules.map(row)) : element('p', null, prose(conclusion)));
}

function showNameservers({ epoch, at, answers }) {
  const row = ({ record, server, answer, agrees }) => [server, agrees ? pill('calm', 'as written') : pill('warning', 'not as written'), `${record} ${answer}`];
  showFold('nameservers', 'Nameservers', `${answers.filter(({ agrees }) => agrees).length} of ${answers.length} as written`,
    element('p', null, `Their answers after switch ${epoch}, ${ago(at.wall_ms)}`), list(answers.map(row)));
}

function showDetails(row, service) {
  showService(row, service);
  show('sites', row.regions.map((region) => regionCard(region, service)));
  if (service.steps) showSteps(service.steps); else show('steps');
  if (hasQuorum()) showRules(service.explanation); else show('rules');
  if (service.nameservers) showNameservers(service.nameservers); else show('nameservers');
}

// --- Below both. ---

function incidentRow({ id, region, servers, services, began, is_over: isOver, down_ms: down, waves, affected_ms: affected, affects_users: goesOn, cause }) {
  const length = `${isOver ? 'down for' : 'still down, for'} ${duration(down)}${waves > 1 ? ` in ${waves} waves` : ''}`;
  const users = affected > 0 || goesOn ? `users affected for ${duration(affected + 999)}${goesOn ? ' so far' : ''}` : 'no users affected';
  return [element('time', null, clock(began)), element('strong', null, servers ? `${servers} in ${region}` : region),
    [`${length}, ${users}`, small(present([`no. ${id}`, services, cause]).join(' · '))]];
}

function showIncidents() {
  const { total, shown } = parts.incidents;
  const all = addressOf({ service: view.get('service'), incidents: 'all' });
  if (total === 0) return show('incidents');
  return showFold('incidents', 'Incidents', `${total}, the last began ${ago(shown[0].began)}`, list(shown.map(incidentRow)),
    total > shown.length && element('p', null, element('a', { href: all }, `All ${total}`)));
}

function showTimeline() {
  const item = ({ at, text, by, command: more }) => element('li', null,
    element('time', null, clock(at.wall_ms)),
    element('div', null, text, by && ` – by ${by}`), parts.service && more && command(more));
  const [last] = parts.timeline;
  showFold('timeline', 'What happened', last ? ago(last.at.wall_ms) : 'nothing yet', element('ol', null, parts.timeline.map(item)));
}

// What is wrong with a node stands at the top of the page, if there is a quorum.
function showMembers() {
  const { members, leader } = parts.cluster;
  const row = (member) => {
    const { id, site, role, release, problem, certificate_expires: expires, write_errors: errors } = member;
    const reported = parts.now.reported[site];
    const facts = [id === leader ? 'leader' : role, release && `release ${release}`, reported === undefined ? 'no report' : `reported ${reportAge(reported)} ago`,
      expires && `certificate expires ${clock(Date.parse(expires))}`];
    return [`${id} ${site}`, pill(healthOf(member) === 'ok' ? 'calm' : 'warning', healthOf(member)),
      [present(facts).join(' · '), !hasQuorum() && small(prose(problem)), errors.map(small)]];
  };
  showFold('members', 'Nodes', `${members.filter((member) => healthOf(member) === 'ok').length} of ${members.length} ok`, list(members.map(row)));
}

// Those that do not stand further up.
function showCommands(service) {
  const findings = [...(service?.findings ?? []), ...parts.cluster.findings];
  const isAdvised = (offer) => findings.some((finding) => !finding.explained_by && finding.command === offer.command);
  const isAbove = (offer) => isOffered(offer) || (!hasButton(offer) && isAdvised(offer));
  const offers = [...(service?.commands ?? []), ...parts.cluster.commands].filter((offer) => !isAbove(offer));
  const item = (offer) => element('li', null, hasButton(offer) ? deedButton(offer) : [element('div', null, offer.purpose), command(offer.command)]);
  if (offers.length === 0) show('commands');
  else showFold('commands', mayAct() ? 'Actions' : 'Commands', !mayAct() && `${offers.length} to copy`, element('ul', null, offers.map(item)));
}

const foldDefaults = new Map();

// A reader's own choice lasts until the default changes.
function openByDefault(id, isOpen) {
  if (foldDefaults.get(id) !== isOpen) document.getElementById(id).open = isOpen;
  foldDefaults.set(id, isOpen);
}

function showLoss() {
  const note = parts.now ? `It shows how things were at ${clock(parts.now.wall_ms)}.` : 'The node sends no data.';
  showStatus({ level: 'urgent', sentence: 'This page has lost its node.' }, [element('li', null, `${note} Open the page of another node.`)]);
  showTab('urgent', 'no connection');
  show('answer');
  show('nodes');
}

function render() {
  const isLost = hasLostNode();
  document.body.classList.toggle('lost', isLost);
  if (isLost) showLoss();
  if (!parts.now) return;

  const { summary, cluster, service } = parts;
  if (!isLost) {
    showStatus(summary, findingItems(cluster.findings, summary.sentence), unfoldedNotes().length);
    showAnswer(summary);
    showNodes();
    showTab(summary.level, shortSummary());
  }
  showHeader();
  showConditions();
  const row = service && parts.grid.rows[0];
  const hasTools = !view.has('service') && (!service || view.has('filter'));
  document.getElementById('tools').hidden = !hasTools;
  document.getElementById('services').hidden = Boolean(row) && !hasTools;
  if (row) {
    show('grid');
    showDetails(row, service);
  } else {
    showGrid();
    for (const id of ['service', 'sites', 'steps', 'rules', 'nameservers']) show(id);
  }

  document.getElementById('folds').hidden = false;
  for (const id of ['timeline', 'members', 'commands']) openByDefault(id, !row);
  openByDefault('incidents', view.has('incidents') || (!row && parts.incidents.total > 0));
  openByDefault('steps', service?.status === 'switching');
  showIncidents();
  showVisitor();
  showTimeline();
  showMembers();
  showCommands(service);
}

// --- What the reader does. ---

const filterField = document.getElementById('filter');
const TYPING_PAUSE_MS = 150;
let typing = null;

filterField.addEventListener('input', () => {
  history.replaceState(null, '', addressOf({ filter: filterField.value }));
  clearTimeout(typing);
  typing = setTimeout(connect, TYPING_PAUSE_MS);
});

addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.target instanceof HTMLInputElement) return;
  event.preventDefault();
  filterField.focus();
});

function followAddress() {
  filterField.value = wanted().get('filter') ?? '';
  if (!wanted().has('incidents')) scrollTo(0, 0);
  claimStream();
  connect();
}

addEventListener('hashchange', followAddress);
addEventListener('focus', claimStream);
narrowScreen.addEventListener('change', render);
setInterval(() => {
  // Each event draws the page. Without events, the ages must go on.
  if (sinceLastEvent() > 1500) render();
  if (hasLostNode() && performance.now() - connectedAt > SILENT_AFTER_MS) connect();
}, 1000);
followAddress();
