"""The watchdog's agent beside one member of a Patroni cluster."""

from __future__ import annotations

import time
from contextlib import suppress

from . import patroni_brake as brake
from .agent import Agent, Answer
from .epochs import Mark, Stage
from .outcome import Failed, NotYet
from .patroni_api import Api
from .patroni_config import NO_CHANGE, Config
from .postgresql import PostgreSQL

API_TIMEOUT = 1


def grants(config: Config, epoch: int) -> bool:
    return not config.is_standby and config.mark.stage == Stage.WRITER and config.mark.epoch <= epoch


class PatroniAgent(Agent):
    def __init__(self, api: Api, host: str) -> None:
        self._api = api
        self._host = host
        self._session: PostgreSQL | None = None
        self._last_config: Config | None = None

    @property
    def _server(self) -> PostgreSQL:
        assert self._session
        return self._session

    def connect(self, deadline: float) -> None:
        if self._session:
            self._session.deadline = deadline
            if self._session.answers():
                return
        self.disconnect()
        self._session = PostgreSQL("the server", None, deadline)

    def disconnect(self) -> None:
        if self._session:
            self._session.close()
        self._session = None

    def why_no_sessions(self) -> str | None:
        return PostgreSQL.why_no_sessions()

    def end_sessions(self) -> None:
        PostgreSQL.end_sessions(own=None)

    def port(self) -> int:
        return int(self._server.value("SHOW port"))

    def write(self, epoch: int) -> Answer:
        config = self._config()
        if not grants(config, epoch):
            # A member hears of a promotion only in Patroni's next cycle.
            config = Config(self._api.patch_config(self._host, NO_CHANGE, self._server.deadline))
        if not grants(config, epoch):
            kind = "standby cluster" if config.is_standby else "cluster"
            raise Failed(f"the {kind} refuses the lease of epoch {epoch}: it is at {config.mark}")

        state = self._server.state()
        brake.release(self._server, state)
        if state.is_replica():
            return Answer.PASSIVE
        if state.needs_opening():
            brake.resume_writers(self._server)
            state = self._server.state()
        self._server.test_commit(state)
        return Answer.COMMITTED

    def stop(self, epoch: int) -> Answer:
        state = self._server.state()
        if not state.is_replica():
            # A primary must stop also if its Patroni is dead.
            with suppress(Failed, NotYet):
                self._last_config = self._last_config or self._config()
            brake.apply(self._server, state, self._last_config)
            brake.stop_writers(self._server)
            return Answer.PRIMARY

        config = self._config()
        if not config.is_standby:
            # Patroni may promote this member at any moment.
            brake.apply(self._server, state, config)
            return Answer.PRIMARY

        # Backups are often taken here, and must not inherit the brake.
        brake.release(self._server, state)
        fenced = Mark(epoch, Stage.FENCED)
        if config.mark < fenced:
            self._api.patch_config(self._host, config.raising(fenced), self._server.deadline)
        return Answer.REPLICA

    def look(self, epoch: int) -> Answer:
        return Answer.REPLICA if self._server.is_replica() and self._config().is_standby else Answer.PRIMARY

    def _config(self) -> Config:
        """The server can outlive Patroni and its store. Without them nothing is promoted, so the last answer stays good."""
        try:
            self._last_config = Config(self._api.get(self._host, "/config", time.monotonic() + API_TIMEOUT))
        except (Failed, NotYet):
            if not self._last_config:
                raise
        return self._last_config
