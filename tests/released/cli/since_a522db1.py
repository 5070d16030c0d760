"""The part of the session that needs a522db1 or a later release. Never change a line: the fixtures name it.

Of `cluster` and `watchdog`, it has what needs neither ssh nor a firewall. `tests/released/machines` has the rest.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from since_1fcfdca import (
    LEASE_COMMAND,
    STEPS,
    await_verdict,
    create_service,
    exits,
    is_at_rest,
)

if TYPE_CHECKING:
    from session import Answer, Session

# This promotion succeeds, because the action fails only for a step with the name `promote`.
WORKING_STEPS = STEPS.replace('name = "promote"', 'name = "take-over"')


def note_without(session: Session, line: str, *fleeting: str) -> None:
    """Leaves out the facts that begin with one of `fleeting`."""
    session.keep(session.spell(line), {fact for fact in session.run(line).facts() if not fact.startswith(fleeting)})


def show_findings(session: Session) -> None:
    session.note("freeze wide --reason test")
    session.note("freeze wide --reason again --for 1h", "it replaces a freeze")
    session.note_finding("status", "frozen", lambda out: [of for service in out["services"] for of in service["findings"]])
    session.note_finding("verdict get wide", "frozen", lambda out: out["verdict"]["findings"])
    session.note("unfreeze wide")
    session.run("freeze --reason test", exits(0))
    session.note_finding("status --consistency stale", "frozen", lambda out: out["findings"])
    session.run("unfreeze", exits(0))


def drain_server(session: Session) -> None:
    # A drain reaches every service with the address, so this one has addresses of its own.
    create_service(session, "shop", "", west_keys="min_up = 1", west_network="203.0.113")
    session.note("server drain 192.0.2.9 --reason test")
    session.note("server drain 203.0.113.2 --reason test --dry-run")
    # The leader may act before it answers with the plan.
    note_without(session, "server drain 203.0.113.2 --reason test --for 1h --wait 1m", "out.plan[]", "out.consequences")
    session.note("server list")
    session.note("verdict get shop", "a server is drained")
    note_without(session, "server undrain 203.0.113.2", "out.consequences.moves[]")
    await_verdict(session, "shop", lambda verdict: not verdict["regions"][0]["dropped_addresses"] and is_at_rest(verdict))


def go_home(session: Session) -> None:
    session.run("switch start shop --to east --wait", exits(0))
    await_verdict(session, "shop", is_at_rest)
    session.note("explain shop --to west --automatic", until=lambda answer: '"unknown"' not in answer.text)
    session.note("switch home shop --dry-run", until=lambda answer: '"ready"' in answer.text)
    session.note("switch home shop")
    session.note("switch home shop --reason test --yes --wait 1m")
    session.note("switch home nobody --yes")


def keep_watchdogs(session: Session) -> None:
    def has_reported(answer: Answer) -> bool:
        return [of["is_up_to_date"] for of in answer.json.get("watchdogs", [])] == [True]

    create_service(session, "guarded", f'lease = "3s"\n{WORKING_STEPS}')
    session.note("watchdog pause guarded --reason test", "no watchdog runs")
    session.note("switch start guarded --to east --outage --reason test --wait", until=lambda answer: answer.code != 3)

    Path("variables.sh").write_text("exec sleep 600")
    watchdog = session.start(f"lease run guarded east --watchdog --on-loss true {LEASE_COMMAND}")
    try:
        await_verdict(session, "guarded", is_at_rest)
        listed = session.note("watchdog list guarded", until=lambda answer: has_reported(answer) and '"writer"' in answer.text)
        session.variables["$name"] = listed.json["watchdogs"][0]["name"]
        session.note("watchdog pause guarded --reason test")
        session.note("watchdog resume guarded")
        session.note("watchdog forget guarded east $name --yes", "it runs")
    finally:
        watchdog.terminate()
        watchdog.communicate()
    session.note("watchdog list nobody")
    session.note("watchdog run guarded east --port 5432 -- ./missing")
    session.note("watchdog disarm not/a/name --yes")


def manage_cluster(session: Session) -> None:
    session.note("cluster version")
    session.note("cluster version --take --yes", "it is taken")
    session.note("cluster version --hold --reason test", "it is taken")
    session.note("cluster apply wrong.toml --dry-run")
    session.note("cluster apply missing.toml --overwrite --yes")
    session.note("cluster export", "there is no list of machines")
    session.note("cluster destroy other --without-backup", "it has another name")


def use_commands(session: Session) -> None:
    for part in (show_findings, drain_server, go_home, keep_watchdogs, manage_cluster):
        part(session)
    session.note("history audit --limit 20", "with servers and fences")
