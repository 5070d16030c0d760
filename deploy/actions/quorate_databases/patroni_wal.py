"""How far a member's write-ahead log goes, and to which history it belongs."""

from __future__ import annotations

import math
from typing import NamedTuple

from .session import Session

# A replica has no function for its timeline, and its control file is late. The names of WAL files begin with it.
QUERY = """
    SELECT system_identifier AS system, timeline,
        md5(coalesce(pg_read_file('pg_wal/' || timeline || '.history', 0, 1000000, true), '')) AS history,
        is_replica,
        EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') AS is_streaming,
        CASE WHEN is_replica THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
            ELSE pg_current_wal_flush_lsn() END - '0/0' AS stored,
        coalesce(pg_last_wal_replay_lsn() - '0/0', 0) AS replayed,
        checkpoint_lsn - '0/0' AS checkpoint,
        extract(epoch FROM CASE WHEN is_replica THEN pg_last_xact_replay_timestamp() ELSE clock_timestamp() END) AS time
    FROM pg_control_system(), pg_control_checkpoint(), pg_is_in_recovery() AS is_replica,
        LATERAL (SELECT left(CASE WHEN is_replica THEN (SELECT max(name COLLATE "C") FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$')
            ELSE pg_walfile_name(pg_current_wal_flush_lsn()) END, 8) AS timeline) AS newest"""


class Wal(NamedTuple):
    system: str
    timeline: int
    # Two clusters that each promote a member give the same number to different timelines. This digest tells them apart.
    history: str
    is_replica: bool
    is_streaming: bool
    stored: int
    replayed: int
    checkpoint: int
    # On the primary's clock: the present for a primary, and the last replayed commit for a replica.
    time: float | None

    @classmethod
    def read(cls, server: Session) -> Wal:
        row = server.rows(QUERY)[0]
        return cls(
            system=row["system"],
            timeline=int(row["timeline"], 16),
            history=row["history"],
            is_replica=row["is_replica"] == "t",
            is_streaming=row["is_streaming"] == "t",
            stored=int(row["stored"]),
            replayed=int(row["replayed"]),
            checkpoint=int(row["checkpoint"]),
            time=float(row["time"]) if row["time"] else None,
        )

    @property
    def end(self) -> int:
        """A demoted primary can answer before it has replayed the checkpoint of its own shutdown."""
        return max(self.stored, self.checkpoint + 1)

    def shares_history(self, other: Wal) -> bool:
        return (self.system, self.timeline, self.history) == (other.system, other.timeline, other.history)

    def has_left(self, primary: Wal) -> bool:
        """An earlier timeline proves nothing: a standby is there for a moment after each local failover."""
        return self.system != primary.system or (self.timeline >= primary.timeline and not self.shares_history(primary))

    def has_stored(self, other: Wal) -> bool:
        return self.shares_history(other) and self.stored >= other.end

    def has_replayed(self, other: Wal) -> bool:
        return self.shares_history(other) and self.replayed >= other.end

    def lag_ms(self, primary: Wal) -> int | None:
        if self.time is None or primary.time is None:
            return None
        return max(0, math.ceil(1000 * (primary.time - self.time)))

    def __str__(self) -> str:
        return f"{self.end >> 32:X}/{self.end & 0xFFFFFFFF:X} on timeline {self.timeline}"
