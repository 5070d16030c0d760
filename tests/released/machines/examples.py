"""The cluster files that a release shows to its users, and what each machine would get from them."""

import json
import re
import shutil
import textwrap
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import supplies
from network import HOME, NODES, SHARED, Machine, ctl

HEAD = 'name = "prod"\nprograms = "programs"\n' + "".join(f'\n[machine.{site}]\nssh = "root@{at}"\n' for site, at in NODES.items())
SECTIONS = ("machine", "node", "timing", "control", "probes", "provider", "notify", "action", "dynamodb", "history", "log")
NAMED_TABLE = re.compile(r"^\[(provider|notify|action)\.([\w-]+)", re.MULTILINE)


def is_toml(text: str) -> bool:
    try:
        tomllib.loads(text)
    except tomllib.TOMLDecodeError:
        return False
    return True


def blocks(guide: Path) -> Iterator[str]:
    for _, block in re.findall(r"^( *)```toml\n(.*?)^\1```", guide.read_text(), re.DOTALL | re.MULTILINE):
        yield textwrap.dedent(block)


def collect(sources: Path) -> dict[str, str]:
    """By name. Each file costs a run over all machines, so the tables of the guides share as few files as possible."""
    guides = sources / "deploy/guide"
    files = {"every-key.toml": Path(__file__).with_name("every-key.toml").read_text()}
    files["whole-example.toml"] = next(blocks(guides / "cluster-file.md"))
    packed: list[str] = []
    for guide in sorted(guides.glob("*.md")):
        if "cluster.toml" not in guide.read_text():
            continue
        for number, block in enumerate(blocks(guide), start=1):
            if not re.match(rf"(#.*\n)*\[+({'|'.join(SECTIONS)})\b", block):
                continue
            # Most guides call their provider `main`.
            part = f"\n# From {guide.name}.\n" + NAMED_TABLE.sub(rf"[\1.\2-{guide.stem}-{number}", block)
            # A new machine lacks the programs that other examples name on the nodes.
            if block.startswith("[machine."):
                files["more-machines.toml"] = HEAD + part
            elif (place := next((place for place, text in enumerate(packed) if is_toml(text + part)), None)) is not None:
                packed[place] += part
            else:
                packed.append(HEAD + part)
    return files | {f"guides-{number}.toml": text for number, text in enumerate(packed, start=1)}


def flatten(table: dict[str, Any], outer: str = "") -> Iterator[tuple[str, Any]]:
    for key, value in table.items():
        if isinstance(value, dict):
            yield from flatten(value, f"{outer}{key}.")
        else:
            yield outer + key, value


def settings_in(checked: Path, text: str) -> Iterator[str]:
    """What a machine was asked to check."""
    yield f"programs from {(checked / 'origin of the programs').read_text().strip()}"
    given = {path: (HOME / path.removeprefix("~/")).read_text() for path in supplies.PATHS.findall(text) if path[0] != "/"}
    for key, value in flatten(tomllib.loads((checked / "node.toml").read_text())):
        # The machine checks a copy of its directory.
        if isinstance(value, str) and re.match(r"/etc/quorate[^/]*/", value):
            file = checked / Path(value).name
            yield f"{key} = /etc/quorate/{file.name}"
            is_copied = not key.startswith("tls.") and file.exists()
            yield from (f"{key} has the content of {path}" for path in given if is_copied and given[path] == file.read_text())
        else:
            yield f"{key} = {json.dumps(value, sort_keys=True)}"


def facts(directory: Path, machines: dict[str, Machine]) -> Iterator[str]:
    for example in sorted(directory.iterdir()):
        # The nodes run today's version, and an older one is refused.
        text = re.sub(r'^version = ".*?"', f'version = "{supplies.version()}"', example.read_text(), flags=re.MULTILINE)
        supplies.provide(text, [machines[site] for site in NODES])
        (HOME / example.name).write_text(text)
        for earlier in (SHARED / "checked").iterdir():
            shutil.rmtree(earlier)

        answer = ctl(f"cluster apply {example.name} --dry-run")
        yield f"{example.name}: exit {answer.code}"
        changes = answer.json.get("changes", [])
        yield from (f"{example.name}: {change['effect']} node {change['id']} at {change['site']}" for change in changes)
        gets = {change["site"]: set(settings_in(SHARED / "checked" / machines[change["site"]].address, text)) for change in changes}
        shared = set.intersection(*gets.values()) if gets else set()
        yield from (f"{example.name}: each gets {setting}" for setting in sorted(shared))
        for site, settings in sorted(gets.items()):
            yield from (f"{example.name}: {site} gets {setting}" for setting in sorted(settings - shared))
