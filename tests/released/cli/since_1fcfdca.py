"""The part of the session that needs 1fcfdca or a later release. Never change a line: the fixtures name it."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from world import HOST, REGIONS, SITES, World

if TYPE_CHECKING:
    from session import Answer, Session

STEPS = """
[[gate]]
action = "work"
max_lag = "1m"
[[step]]
name = "fence"
phase = "fence"
action = "work"
outage = "try"
[[step]]
phase = "fence"
wait = "lease"
unless = "fence"
[[step]]
name = "promote"
phase = "promote"
action = "work"
"""
# It keeps what a node tells it. The promotion fails, so that a person has something to retry and to skip.
ACTION = """
if [ "$QUORATE_CALL $QUORATE_STEP" = "run promote" ]; then cat > "$1/question"; env > "$1/variables"; exit 1; fi
echo '{"detail": "fine", "lag_ms": 120}'
"""
# The arguments for `lease run`. Its command prints the names of its variables as JSON.
LEASE_COMMAND = "-- /bin/sh variables.sh"
PRINT_VARIABLES = r"""env | sed -nE 's/^(QUORATE_[A-Z_]+)=.*/{"\1": ""}/p'"""


def node_settings(world: World) -> str:
    Path("action.sh").write_text(ACTION)
    return f"""
[action.work]
program = "/bin/sh"
arguments = ["{Path.cwd()}/action.sh", "{Path.cwd()}"]
[provider.testable]
type = "exec"
grade = "B"
testable = true
program = "{sys.executable}"
arguments = ["{Path(__file__).with_name("exec_provider.py")}", "{HOST}:{world.port}"]
nameservers = ["{HOST}:{world.dns_port}"]
"""


def exits(code: int) -> Callable[[Answer], bool]:
    return lambda answer: answer.code == code


def await_verdict(session: Session, service: str, condition: Callable[[dict[str, Any]], object]) -> None:
    session.run(f"verdict get {service}", lambda answer: answer.code == 0 and condition(answer.json["verdict"]))


def is_at_rest(verdict: dict[str, Any]) -> bool:
    return verdict["phase"] == "serving" and all(region["sites_up"] == 3 for region in verdict["regions"])


def has_regions_up(answer: Answer) -> bool:
    return answer.code == 0 and all(region["verdict"] == "up" for region in answer.json["verdict"]["regions"])


def create_service(session: Session, name: str, ending: str, west_keys: str = "", west_network: str = "192.0.2") -> None:
    """Its regions are west and east, with two servers each."""
    text = f'name = "{name}"\n[[record]]\nprovider = "main"\nzone = "example.test"\nname = "{name}"\ntype = "A"\nttl = 60\n'
    for region, network, keys in (("west", west_network, west_keys), ("east", "198.51.100", "")):
        addresses = [f"{network}.1", f"{network}.2"]
        text += f'[[region]]\nname = "{region}"\nvalues.A = {json.dumps(addresses)}\n{keys}\n'
        for address in addresses:
            text += f'[[region.probe]]\nhttp = "http://{HOST}:{session.world.port}/{name}/{address}"\n'
            text += f'address = "{address}"\ninterval = "1s"\ntimeout = "900ms"\n'
    text += '[policy]\nrise = 1\nsteady = "0s"\nopinion_ttl = "1m"\nask_nameservers = false\n'
    Path("services").mkdir(exist_ok=True)
    Path(f"services/{name}.toml").write_text(text + ending)
    session.note(f"service apply services/{name}.toml --yes", until=exits(0))
    await_verdict(session, name, is_at_rest)


def write_files(session: Session) -> None:
    world = session.world
    urls = {region: f"http://{host}:{world.region_ports[region]}/{region}" for region, host in REGIONS.items()}
    session.variables |= {f"${region}": url for region, url in urls.items()}
    session.variables["$dns"] = f"{HOST}:{world.dns_port}"
    session.variables["$page"] = str(world.reserve_port())
    session.variables["$probe"] = f"http://app.example.test:{world.region_ports['eu']}/eu"
    session.note(
        f"service init app.example.test --primary {REGIONS['eu']} --standby {REGIONS['us']} --probe $probe "
        "--zone example.test --nameserver $dns --file init.toml"
    )

    # Only the keys are a promise, and not where the schema has them.
    schema = session.run("service schema")
    parts: list[dict[str, Any]] = []
    json.loads(schema.text, object_hook=lambda part: parts.append(part) or part)
    keys = {f"describes {key}" for part in parts for key in part.get("properties", {})}
    session.keep(session.spell("service schema"), {f"exit {schema.code}", *keys})

    # These addresses are only printed.
    text = 'name = "asked"\nmode = "answer"\n'
    for region, address in (("eu", "203.0.113.10"), ("us", "198.51.100.20")):
        text += f'[[region]]\nname = "{region}"\nprobe.http = "http://{address}/health"\n'
    Path("asked.toml").write_text(text)
    for provider in ("route53", "powerdns"):
        session.note(
            f"service health-checks asked.toml --for {provider} --zone example.test --name asked.example.test "
            "--value eu=203.0.113.10 --value us=198.51.100.20 --ask 192.0.2.1:7702,192.0.2.2:7702,192.0.2.3:7702"
        )

    line = "quorated try $eu $us --port $page"
    trial = session.start(line)
    prints_file = any(printed.startswith("[[region]]") for printed in trial.stdout)
    trial.terminate()
    session.keep(line, {f"exit {session.finish(trial).code}", f"prints a service file = {prints_file}"}, "until SIGTERM")


def use_several_regions(session: Session) -> None:
    create_service(session, "wide", 'active = "all"\nlease = "3s"\n', west_keys="min_up = 1")
    await_verdict(session, "wide", lambda verdict: len(verdict["active_regions"]) == 2 and is_at_rest(verdict))
    session.world.dead_regions.add("wide/192.0.2.2")
    await_verdict(session, "wide", lambda verdict: verdict["regions"][0]["dropped_addresses"] and is_at_rest(verdict))
    session.note("verdict get wide", "a server is dead")

    session.note("region drain east --reason test --dry-run")
    session.note("freeze wide --reason test --for 1h")
    session.note("region drain east --reason test --for 1h --wait 1s", "a service is frozen")
    session.note("region list", "a service is frozen")
    session.run("unfreeze wide", exits(0))
    line = "region drain east --reason test"
    # The leader may act before it answers with the plan.
    session.keep(session.spell(line), {fact for fact in session.run(line).facts() if not fact.startswith("out.plan[]")})
    session.note("verdict get wide", "a region is drained")
    session.note("switch start wide --to east", "it is drained")
    session.note("switch list wide")
    session.note("region undrain east")
    session.note("region drain nowhere --reason test")


def hold_leases(session: Session) -> None:
    Path("variables.sh").write_text(PRINT_VARIABLES)
    session.note("pki issue pki --person db --role watchdog")
    session.note(f"lease run wide west --margin 500ms --on-loss true {LEASE_COMMAND}")
    session.note(f"lease run wide east --no-wait {LEASE_COMMAND}", until=exits(3))
    session.note(f"lease run nobody west {LEASE_COMMAND}")


def take_steps(session: Session) -> None:
    create_service(session, "db", f'promotion = "always-ask"\nlease = "3s"\n{STEPS}')
    session.note("switch approve db", "no switch waits")
    session.note("switch start db --to east --wait", "it needs approval", lambda answer: answer.code != 3)
    session.note("verdict get db --exit-code", "it needs approval")
    session.note("switch approve db --expected-epoch 2 --wait", "a step fails")
    # After an election, the verdicts are undecided for a moment.
    session.note("explain db", "a step has failed", has_regions_up)
    session.note("switch abort db", "a step has failed")
    session.note("switch retry db --wait")
    session.note("switch skip db promote --reason test --wait")
    session.note("switch show db")
    session.note("switch list db")
    session.note("explain db --to west", until=lambda answer: '"unknown"' not in answer.text)

    question = json.loads(Path("question").read_text())
    names = [line.partition("=")[0] for line in Path("variables").read_text().splitlines()]
    facts = {f"in.{key}: {type(value).__name__}" for key, value in question.items()}
    session.keep("the program of an action", facts | {f"gets ${name}" for name in names if name.startswith("QUORATE_")})


def apply_directory(session: Session) -> None:
    file = Path("services/wide.toml")
    file.write_text(file.read_text() + "fall = 5\n")
    session.note("pki issue pki --person deploy --role pipeline --for 1h --out job")
    session.note("service check services")
    session.note("service apply services --prune --dry-run --exit-code")


def manage_machines(session: Session) -> None:
    """Only what ends before ssh starts. `hosts.json` is the list that `cluster create` leaves beside the CA."""
    session.note("cluster create paris=paris.invalid", "too few machines")
    session.note("cluster replace rome madrid=madrid.invalid", "there is no list of machines")
    nodes = [
        {"id": node, "site": site, "ssh": f"{site}.invalid", "address": session.world.grpc[node], "may_have_voted": True}
        for node, site in SITES.items()
        if node in (1, 2, 5)
    ]
    machines = Path("pki/hosts.json")
    machines.write_text(json.dumps({"cluster": "prod", "person": "ada", "round_trip_ms": 50, "nodes": nodes, "replacement": None}))
    session.note("cluster replace rome madrid=madrid.invalid", "it is replaced already")
    machines.unlink()
    session.note("cluster upgrade --programs missing")


def use_commands(session: Session) -> None:
    session.note("history incidents --since 1h --limit 5")
    session.note("history incidents 1 --service app")
    session.note("history incidents 99")
    session.note("provider test testable --zone example.test")
    session.note("provider test testable --zone example.test --max-wait 20s --yes")
    for part in (write_files, use_several_regions, hold_leases, take_steps, apply_directory, manage_machines):
        part(session)
    session.note("history audit", "with drains and steps")
