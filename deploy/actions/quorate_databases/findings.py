"""What a check has found, and what that means for a switch."""

import os
from collections.abc import Iterable, Iterator
from enum import IntEnum
from typing import NamedTuple

from .outcome import Failed

NAMES_SHOWN = 3
# A node looks for these words.
HOLDS_PLANNED = "a planned switch would be held, because "


class Weight(IntEnum):
    # The server could not do its part in any switch.
    UNFIT = 1
    # The same, but a restart nearby may be the cause. So the gate must not forget the last lag.
    UNFIT_FOR_NOW = 2
    # A planned switch can wait until this is mended. In an outage, switching is still the lesser harm.
    HOLDS_PLANNED = 3
    WARNING = 4


class Finding(NamedTuple):
    weight: Weight
    text: str


def naming(weight: Weight, text: str, names: Iterable[str]) -> Iterator[Finding]:
    """One finding with the names in place of {}, unless there are none. A detail has room for only a few."""
    if ordered := sorted(set(names)):
        rest = len(ordered) - NAMES_SHOWN
        listed = ", ".join(ordered[:NAMES_SHOWN]) + (f" and {rest} more" if rest > 0 else "")
        yield Finding(weight, text.replace("{}", listed))


def not_harmless(names: Iterable[str]) -> list[str]:
    """Leaves out what a person has declared not to write anything of value."""
    harmless = [name.strip() for name in os.environ.get("HARMLESS_WRITERS", "").split(",")]
    return [name for name in names if name not in harmless]


def judge(findings: Iterable[Finding], is_planned: bool) -> str:
    """Fails with all that refuses this switch. Otherwise it returns the warnings, as the end of a detail."""
    ordered = sorted(findings)
    lightest_refusal = Weight.HOLDS_PLANNED if is_planned else Weight.UNFIT_FOR_NOW
    if refusals := [finding.text for finding in ordered if finding.weight <= lightest_refusal]:
        raise Failed("; ".join(refusals))
    texts = [HOLDS_PLANNED + text if weight == Weight.HOLDS_PLANNED else text for weight, text in ordered]
    return "; warning: " + "; ".join(texts) if texts else ""
