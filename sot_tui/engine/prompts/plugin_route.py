"""Delivers prompts to Claude Code through sot-tui's plugin (`agents/files/bridge.ts`).

The plugin connects to the engine, and prompts travel only from the engine to the plugin. The engine sends a connection
only the prompts addressed to the parent of the connecting process. So a command that an agent runs cannot use such a
connection to send a prompt, or to receive another agent's prompts.
"""

import asyncio
import json
import os
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.prompts import syntax
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_json_object
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.hooks.plugin import is_plugin_installed
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.fleet.queue_file import StoredPrompt

ATTEMPT_PREFIX = "plugin:"
RESULT_SECS = 60.0
"""Generous, because the user's own hooks run before a turn begins and may be slow."""
COMMANDS_SECS = 5.0

_WORD_JOINER = "\u2060"
"""Invisible. Claude Code refuses a plugin's prompt that begins with a slash, even after a space."""
_STOPS = {"aborted": route.ESC, "error": route.ERROR, "refusal": route.ERROR}
_AFTER_ESC = "after Esc, Claude Code takes the next prompt only in its own terminal"
_NO_PLUGIN = "this Claude Code runs without the sot-tui plugin: run sot-tui setup, then restart it"
_PLUGIN_NOT_LOADED = "this Claude Code has not loaded the installed sot-tui plugin: restart it"
_DISCONNECTED = DeliveryResult(DeliveryStatus.UNKNOWN, "Claude Code went away before it confirmed it")
_STATUSES = {status.name.lower(): status for status in DeliveryStatus}


class PluginRoute:
    """Delivers prompts to one Claude Code session over its plugin's connection."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        self._writer = writer
        self.state: dict[str, Any] = {}
        """The plugin's latest state report; empty before the first."""
        self._commands: dict[str, str] = {}
        self._results: dict[str, asyncio.Future[DeliveryResult]] = {}
        """The replies that are awaited from the plugin, by message id."""

    @property
    def route_id(self) -> str:
        """An id that changes each time Claude Code loads the sot-tui plugin.

        It is saved before a prompt is sent, because a reloaded plugin no longer knows whether the prompt arrived.
        """
        return ATTEMPT_PREFIX + get_nested_text(self.state, "instance")

    @property
    def is_refusing_prompts(self) -> bool:
        """Whether Claude Code currently rejects prompts from the plugin.

        It does so after the user presses Esc, until they submit a prompt in its terminal.
        """
        return self.state.get("refusing") is True

    async def interrupt(self) -> bool:
        """Stop the running turn, and return whether there was one. Raises RefusedError."""
        result = await self._send_to_plugin_and_await_result({"type": "interrupt", "id": os.urandom(8).hex()})
        if result.status is DeliveryStatus.FAILED:
            raise RefusedError("Claude Code refused, and sot-tui doctor says why; press Esc in its terminal")
        return result.status is DeliveryStatus.DELIVERED

    async def stop_task(self, task_id: str) -> None:
        """End a sub-agent or a background command."""
        await self._send_to_plugin_and_await_result({"type": "stop", "id": os.urandom(8).hex(), "text": task_id})

    async def take_restored_prompt(self) -> str:
        """Empty the input box if it holds just the prompt that Esc put back there, and return that prompt."""
        if not get_nested_text(self.state, "interrupted"):
            return ""
        text = self.state["interrupted"]  # whole, and before the plugin's next report clears it
        result = await self._send_to_plugin_and_await_result({"type": "clear", "id": os.urandom(8).hex()})
        return str(text) if result.status is DeliveryStatus.DELIVERED else ""

    async def check_readiness(self) -> PromptReadiness:
        """Return whether the agent can accept a prompt, according to the plugin's latest report."""
        status = get_nested_text(self.state, "status")
        if status == "waiting":
            return PromptReadiness(obstacle="a dialog is open in its terminal")
        if status != "idle":
            return PromptReadiness(busy=True)
        turns = (
            (
                f"{self.route_id}:{get_nested_value(turn, 'number')}",
                _STOPS.get(get_nested_text(turn, "reason"), ""),
                get_nested_text(turn, "ending"),
            )
            for turn in list_or_empty(self.state.get("turns"))
        )
        return route.check_idle_agent_readiness(turns).replace(
            obstacle=_AFTER_ESC if self.is_refusing_prompts else "",
            needs_typing=self.is_refusing_prompts,
        )

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:
        """Send a prompt or slash command to Claude Code's plugin, and wait for the result of the delivery."""
        text = prompt.text
        if syntax.begins_with_literal_slash(text) and not await self._may_be_command(text.split()[0]):
            text = _WORD_JOINER + text
        return await self._send_to_plugin_and_await_result({"type": "prompt", "id": prompt.id, "text": text})

    async def list_commands(self) -> dict[str, str]:
        """Return the session's slash commands and skills, with their descriptions."""
        with suppress(TimeoutError):
            async with asyncio.timeout(COMMANDS_SECS):
                await self._send_to_plugin_and_await_result({"type": "commands", "id": os.urandom(8).hex()})
        return self._commands

    async def _may_be_command(self, word: str) -> bool:
        """Return whether a word such as `/dev` may be a slash command and not a path.

        The user may have named a skill after a folder, so the session's own list of commands decides.
        """
        if not word[1:].isalpha():
            return False
        commands = await self.list_commands()
        return not commands or word in commands

    async def recover_delivery_result(self, prompt: StoredPrompt) -> DeliveryResult | None:
        """Ask the plugin for the result of an earlier delivery attempt. Return None if it disconnects first."""
        result = await self._send_to_plugin_and_await_result({"type": "result", "id": prompt.id})
        return None if result == _DISCONNECTED else result

    async def _send_to_plugin_and_await_result(self, message: dict[str, str]) -> DeliveryResult:
        result: asyncio.Future[DeliveryResult] = asyncio.get_running_loop().create_future()
        self._results[message["id"]] = result
        try:
            self._writer.write(json.dumps(message).encode() + b"\n")
            async with asyncio.timeout(RESULT_SECS):
                return await result
        except TimeoutError:
            return DeliveryResult(DeliveryStatus.UNKNOWN, "Claude Code did not confirm it")
        finally:
            del self._results[message["id"]]

    async def read_plugin_messages(self, reader: asyncio.StreamReader, changed: Callable[[], None]) -> None:
        """Read the plugin's messages until the connection ends."""
        try:
            with suppress(OSError, ValueError):
                while line := await reader.readline():
                    message = parse_json_object(line)
                    if get_nested_text(message, "type") == "state":
                        self.state = message
                        changed()
                    elif get_nested_text(message, "type") == "commands":
                        self._commands = {
                            f"/{get_nested_text(command, 'name')}": get_nested_text(command, "description")
                            for command in list_or_empty(message.get("commands"))
                        }
                    else:
                        status = _STATUSES.get(get_nested_text(message, "result"), DeliveryStatus.UNKNOWN)
                        self._set_delivery_result(
                            get_nested_text(message, "id"),
                            DeliveryResult(status, _strip_plugin_error_prefix(get_nested_text(message, "reason"))),
                        )
        finally:
            self.state = {}
            for prompt_id in self._results:
                self._set_delivery_result(prompt_id, _DISCONNECTED)

    def _set_delivery_result(self, prompt_id: str, delivery: DeliveryResult) -> None:
        result = self._results.get(prompt_id)
        if result and not result.done():
            result.set_result(delivery)


class MissingPluginRoute(Record):
    """The prompt delivery method for a Claude Code session that runs outside sot-tui and has no plugin.

    Every delivery fails, with a message that says whether the plugin is not installed or just not loaded.
    """

    config_folder: str
    work: ThreadRunner
    route_id: str = "none"

    async def check_readiness(self) -> PromptReadiness:
        return PromptReadiness()

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult:  # noqa: ARG002
        is_set_up = await self.work(lambda: is_plugin_installed(self.config_folder))
        return DeliveryResult(DeliveryStatus.FAILED, _PLUGIN_NOT_LOADED if is_set_up else _NO_PLUGIN)


def _strip_plugin_error_prefix(message: str) -> str:
    """Shorten a plugin's error message to one line for the user, who knows nothing of the plugin's API."""
    reason = " ".join(message.split()).rpartition("$.command.run: ")[2]
    return "Claude Code takes this prompt only in its own terminal" if re.search(r"\$\.\w+\.", reason) else reason[:200]


class ClaudePluginConnections:
    """The plugin connections of Claude Code sessions, by the session's pid."""

    def __init__(self, changed: Callable[[], None]) -> None:
        self._changed = changed
        self._routes: dict[int, PluginRoute] = {}

    def get_route_for_pid(self, pid: int) -> PluginRoute | None:
        """Return the plugin connection of a Claude Code process, or None until the plugin has reported its state."""
        plugin = self._routes.get(pid)
        return plugin if plugin and plugin.state else None

    async def serve_plugin_connection(
        self, parent: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Serve a plugin connection until it ends. Only the first connection of each process is accepted."""
        if not parent or parent in self._routes:
            return
        self._routes[parent] = PluginRoute(writer)
        try:
            await self._routes[parent].read_plugin_messages(reader, self._changed)
        finally:
            del self._routes[parent]
            self._changed()
