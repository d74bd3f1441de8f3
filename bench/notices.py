"""The time from `sot-tui send` until the model of a real agent has the message.

The stand-in model answers at once, and polls when it is told to. The peer is the same agent when it needs no notice:
an idle one gets a prompt that asks for a poll, and a busy one polls unasked at its next step.
"""

import json
import os
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from bench.claude import PINNED_AGENTS, private_machine
from bench.shared.measure import Figure, chain_independent_figures
from sot_tui.agents.transcripts.events import MAIL_NOTICE_TAG
from sot_tui.wake.policy import USER_TYPING_SECS
from tests.support.polling import until
from tests.system.live import agent_setup
from tests.system.live.fake_api import REPLY, FakeModelApi, ToolCall

_NAMES = {"claude": "Claude Code", "codex": "Codex"}
_STEP_SECS = 1.0
_CODEX_STEP = ToolCall("exec_command", {"cmd": f"sleep {_STEP_SECS}"})
_REST_SECS = USER_TYPING_SECS + 0.5
"""The pause before a round with an idle agent, after which the last round's keys no longer hold back a notice."""
_PASTE_SECS = 0.5
"""Agents take an earlier Enter for part of a paste."""
_ROUNDS = 7


def figures(folder: Path) -> Iterator[Figure]:
    yield from chain_independent_figures(
        {f"a message to {name}": _measure_agent(folder / agent, agent) for agent, name in _NAMES.items()}
    )


def _measure_agent(folder: Path, agent: str) -> Iterator[Figure]:
    search_path = os.pathsep.join([os.path.dirname(sys.executable), str(PINNED_AGENTS), os.environ["PATH"]])
    if not shutil.which(agent, path=search_path):
        raise FileNotFoundError(f"{agent} is not installed")
    with FakeModelApi() as api, private_machine(folder, api, search_path, getattr(agent_setup, agent)) as machine:
        model = _PollingModel(agent_setup.call_tool(agent, "poll"))
        api.choose_call = model.choose_call
        recipient = _Recipient(machine, agent, model)
        build_figure = partial(Figure, units=1, target="", rounds=_ROUNDS)
        try:
            name = f"a message to the model, idle {_NAMES[agent]}"
            yield build_figure(name, recipient.time_idle_message, recipient.time_prompt, peer="a prompt to poll")
            if agent == "codex":
                recipient.start_long_turn(_CODEX_STEP)
                name = "a message to the model, Codex in a turn of 1 s commands"
                yield build_figure(name, recipient.time_busy_message, recipient.time_own_poll, peer="it polls unasked")
        finally:
            machine.stop()


class _PollingModel:
    """Polls after each notice, and otherwise runs `step` if there is one."""

    def __init__(self, poll: ToolCall) -> None:
        self._poll = poll
        self._notices: int | None = None
        self._is_polling = False
        self.step: ToolCall | None = None
        self.steps = 0
        self.wants_poll = False
        self.polled_at: float | None = None
        """When the output of the last poll arrived."""
        self.conversation = ""

    def choose_call(self, turns: list[dict[str, Any]]) -> ToolCall | None:
        now = time.monotonic()
        self.conversation = json.dumps(turns)
        notices = self.conversation.count(MAIL_NOTICE_TAG)
        has_new_notice = self._notices is not None and notices > self._notices
        self._notices = notices
        if self._is_polling:
            self._is_polling = False
            self.polled_at = now
        elif has_new_notice or self.wants_poll:
            self.wants_poll = False
            self._is_polling = True
            return self._poll
        self.steps += 1
        return self.step


class _Recipient:
    """An agent in one of our terminals, and a neighbour that writes to it."""

    def __init__(self, machine: Any, agent: str, model: _PollingModel) -> None:
        self._machine = machine
        self._model = model
        self._messages = 0
        self._row = machine.start_row(agent, task="hello")
        self._row.wait_for_text(REPLY)
        self._address = until(lambda: self._row.line()["handle"])
        self._neighbour = machine.folder / "neighbour"
        self._neighbour.mkdir()
        machine.run("join", "--name", "neighbour", cwd=self._neighbour)

    def time_idle_message(self) -> float:
        time.sleep(_REST_SECS)
        return self._time_message()

    def time_prompt(self) -> float:
        time.sleep(_REST_SECS)
        self._row.type("please read your mail")
        time.sleep(_PASTE_SECS)
        self._model.wants_poll = True
        return self._time_until_polled(lambda: self._row.type("\r"))

    def start_long_turn(self, step: ToolCall) -> None:
        time.sleep(_REST_SECS)
        self._model.step = step
        self._row.submit_prompt("keep working")

    def time_busy_message(self) -> float:
        self._wait_for_middle_of_step()
        return self._time_message()

    def time_own_poll(self) -> float:
        self._wait_for_middle_of_step()
        self._model.wants_poll = True
        return self._time_until_polled(lambda: None)

    def _wait_for_middle_of_step(self) -> None:
        steps = self._model.steps
        until(lambda: self._model.steps > steps, self._row.text)
        time.sleep(_STEP_SECS / 2)

    def _time_message(self) -> float:
        self._messages += 1
        text = f"message number {self._messages}."
        secs = self._time_until_polled(
            lambda: self._machine.run("send", f"@{self._address}", text, cwd=self._neighbour)
        )
        if text not in self._model.conversation:
            raise RuntimeError("its poll did not show the message")
        return secs

    def _time_until_polled(self, begin: Callable[[], object]) -> float:
        self._model.polled_at = None
        began = time.monotonic()
        begin()
        return float(until(lambda: self._model.polled_at, self._row.text) - began)
