"""What a server remembers of switches, so that it can refuse what comes late."""

from enum import IntEnum
from typing import NamedTuple

from .outcome import Failed


class Stage(IntEnum):
    """In the order in which they can follow each other within one epoch."""

    FENCED = 1
    PROMOTING = 2
    WRITER = 3


class Mark(NamedTuple):
    """The last thing that a switch did to a server. Marks are ordered, and a server's mark only rises."""

    epoch: int
    stage: Stage

    @classmethod
    def parse(cls, epoch: str, stage: str) -> "Mark":
        return cls(int(epoch), Stage[stage.upper()])

    def refuse_older(self, wanted: "Mark", server: str) -> None:
        if wanted < self:
            raise Failed(f"{server} refuses epoch {wanted.epoch}: it is already at {self}")

    def admit_lease(self, epoch: int) -> None:
        if self.stage != Stage.WRITER or epoch < self.epoch:
            raise Failed(f"the server refuses the lease of epoch {epoch}: it is at {self}")

    def __str__(self) -> str:
        return f"epoch {self.epoch} ({self.stage.name.lower()})"
