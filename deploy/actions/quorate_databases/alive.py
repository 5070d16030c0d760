"""The probe that tells a dead database from one that a node merely cannot ask."""

from .call import Call
from .database import Database
from .outcome import Done, Down, NotYet, Silent
from .steps import connect

# A share of the call's timeout. A probe that the node has to end counts as unknown.
PATIENCE = 0.8


def alive(kind: type[Database], call: Call) -> Done:
    """Raises `Down` for a dead server, and `NotYet` for all that must not cause a failover."""
    try:
        with connect(kind, call.new, call.after(PATIENCE)) as server:
            if not server.can_flush(PATIENCE * call.timeout):
                raise Down(f"{server.name} still waits for its disk")
    except (Down, Silent) as error:
        raise Down(error) from error
    except Exception as error:
        raise NotYet(error) from error
    return Done(f"{server.name} answers")
