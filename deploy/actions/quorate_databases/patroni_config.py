"""A cluster's dynamic configuration, which also holds its mark."""

import re
from typing import NamedTuple

from .epochs import Mark, Stage
from .patroni_api import Json

# Removes a key that does not exist. That needs the password, and returns what the store has instead of the member's copy.
NO_CHANGE: Json = {"quorate_check": None}
# A standby cluster that follows nobody. With a source, Patroni would rewind writes that exist nowhere else.
NO_SOURCE: Json = {"restore_command": "false"}


def is_on(value: object) -> bool:
    return str(value).lower() in ("on", "true", "yes", "1")


def hosts_of(standby_section: Json) -> set[str]:
    return set(str(standby_section.get("host") or "").replace(",", " ").split())


class Config(NamedTuple):
    values: Json

    def section(self, *path: str) -> Json:
        section = self.values
        for key in path:
            inner = section.get(key)
            section = inner if isinstance(inner, dict) else {}
        return section

    @property
    def is_paused(self) -> bool:
        return is_on(self.values.get("pause"))

    @property
    def is_standby(self) -> bool:
        return any(self.section("standby_cluster").get(key) for key in ("host", "port", "restore_command"))

    @property
    def sources(self) -> set[str]:
        return hosts_of(self.section("standby_cluster"))

    @property
    def uses_quorum_commit(self) -> bool:
        return str(self.values.get("synchronous_mode")).lower() == "quorum"

    @property
    def needs_synchronous_replica(self) -> bool:
        is_synchronous = is_on(self.values.get("synchronous_mode")) or self.uses_quorum_commit
        return is_synchronous and is_on(self.values.get("synchronous_mode_strict"))

    @property
    def mark(self) -> Mark:
        return max(self._marks().values(), default=Mark(0, Stage.FENCED if self.is_standby else Stage.WRITER))

    def raising(self, mark: Mark) -> Json:
        """The change that raises the mark.

        Patroni has no conditional change. So each mark has a key of its own and the highest counts: a late change cannot lower it.
        """
        marks: Json = {key: None for key, older in self._marks().items() if older < mark}
        marks[f"{mark.epoch}_{mark.stage.name.lower()}"] = True
        return {"quorate": {"marks": marks}}

    def _marks(self) -> dict[str, Mark]:
        matches = (re.fullmatch(r"([0-9]+)_(fenced|writer)", str(key)) for key in self.section("quorate", "marks"))
        return {found[0]: Mark.parse(found[1], found[2]) for found in matches if found}
