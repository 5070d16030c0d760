"""The part of the session that needs 0dd6d86f or a later release. Never change a line: the fixtures name it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from since_1fcfdca import await_verdict, create_service, exits, is_at_rest

if TYPE_CHECKING:
    from session import Session

PIPELINE = "--cert job/pipeline-deploy.crt --key job/pipeline-deploy.key"


def deploy(session: Session) -> None:
    create_service(session, "deployed", 'fall = "3 of 5"\n')
    session.note("switch drill deployed --all", until=exits(0))
    session.note("freeze deployed --reason deploy --for 15m -- /bin/true")
    session.note("freeze deployed --reason deploy --for 15m -- /bin/false")
    session.note("freeze deployed --reason deploy -- /bin/true")
    session.note(f"freeze deployed --reason deploy --for 15m {PIPELINE} -- /bin/true")
    session.note(f"freeze deployed --reason deploy --for 2h {PIPELINE} -- /bin/true")

    session.run("freeze deployed --reason migration --for 10m", exits(0))
    session.note(f"freeze deployed --reason deploy --for 5m {PIPELINE} -- /bin/true", "another freeze ends later")
    session.note(f"freeze deployed --reason deploy --for 15m {PIPELINE} -- /bin/true", "another freeze ends sooner")
    session.note(f"unfreeze deployed {PIPELINE}", "the freeze is another's")

    session.world.dead_regions |= {"deployed/192.0.2.1", "deployed/192.0.2.2"}
    await_verdict(session, "deployed", lambda verdict: verdict["regions"][0]["verdict"] == "down")
    # The freeze of the migration holds the failover until the deploy does.
    line = "freeze deployed --reason deploy --for 15m -- /bin/true"
    running = session.start(line)
    await_verdict(session, "deployed", lambda verdict: any(found["kind"] == "deploy" for found in verdict["findings"]))
    # Only once, even if its answer is lost: a second one would end the deploy's freeze.
    session.run("unfreeze deployed")
    session.keep(session.spell(line), session.finish(running).facts(), "the application stays down")
    await_verdict(session, "deployed", lambda verdict: verdict["active_region"] == "east")
    session.world.dead_regions -= {"deployed/192.0.2.1", "deployed/192.0.2.2"}
    await_verdict(session, "deployed", is_at_rest)


def manage_cluster(session: Session) -> None:
    """Only what ends before ssh starts. `tests/released/machines` has the rest."""
    session.note("cluster restore --file wrong.toml")
    session.note("cluster restore prod.backup --file missing.toml --reason test --yes")
    session.note("cluster apply missing.toml --replace-ca --without db")
    session.note("watchdog run guarded east --port 5432 --follow 127.0.0.2 -- ./missing")


def use_commands(session: Session) -> None:
    for part in (deploy, manage_cluster):
        part(session)
    session.note("history audit deployed", "with deploys")
