"""Step 56: terminals, their conversations, and the marks of sandboxed work."""

import json
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from glob import escape, glob
from typing import Any

from sot_tui.agents import arguments, catalog
from sot_tui.base import jsonline, paths, text_encoding, toml_file
from sot_tui.base.disk import read_first_bytes
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.comm.names import is_file_safe_handle
from sot_tui.migrations.files import DAMAGE, BackedUpFiles

_FIRST_PROMPT = b"/sot-session-start"
"""The first release began every conversation with this."""
_HEAD_BYTES = 1 << 17
"""A transcript's working directory and first prompt are within this many bytes of its start."""


class TerminalFile(Record):
    path: str
    text: str
    fields: dict[str, Any]
    id: str
    root: str

    @property
    def agent(self) -> object:
        return self.fields.get("agent") or ("claude" if self.fields.get("autostart_claude") is True else "none")


def read_terminals(files: BackedUpFiles, environ: Mapping[str, str]) -> list[TerminalFile]:
    """Return the readable definitions of terminals, under every name that this machine has had."""
    terminals = []
    for path in sorted(glob(f"{escape(paths.config_folder(environ))}/workspaces-*/*.toml")):
        with suppress(*DAMAGE):
            text = text_encoding.decode_text(files.read(path) or b"")
            fields = toml_file.parse_toml(text)
            if fields.get("tui", {}).get("format", 1) == 1 and is_file_safe_handle(fields["workspace_id"]):
                terminals.append(TerminalFile(path, text, fields, fields["workspace_id"], fields["project_root"]))
    return terminals


def convert_terminals(files: BackedUpFiles, environ: Mapping[str, str]) -> None:
    for terminal in read_terminals(files, environ):
        with suppress(*DAMAGE):
            if terminal.agent == "none":
                _turn_command_into_agent(files, terminal)
            elif terminal.agent == "claude":
                _store_missing_conversation(files, environ, terminal)
    _mark_worktrees_with_caches(files, paths.tui_state_folder(environ))


def _turn_command_into_agent(files: BackedUpFiles, terminal: TerminalFile) -> None:
    """The first releases stored `claude --model opus` as a plain command."""
    command = terminal.fields["tui"]["command"]
    definition = arguments.find_interactive_agent_in_command(command, catalog.BUILT_IN)
    if definition is None:
        return
    lines = {
        "agent": f'agent = "{definition.key}"',
        "autostart_claude": f"autostart_claude = {json.dumps(definition.key == 'claude')}",
        "command": f"arguments = {_format_toml(command[1:])}\nprogram = {_format_toml(command[0])}",
    }
    # We wrote one key on each line, ahead of other programs' tables.
    text = "\n".join(lines.pop(line.partition(" = ")[0], line) for line in terminal.text.split("\n"))
    converted = toml_file.parse_toml(text)
    if converted["agent"] == definition.key and converted["tui"]["program"] == command[0]:
        files.write(terminal.path, text.encode())


def _format_toml(value: object) -> str:
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")


def _store_missing_conversation(files: BackedUpFiles, environ: Mapping[str, str], terminal: TerminalFile) -> None:
    """The first release stored no id. Take the newest conversation that it may have begun in that terminal."""
    folder = paths.row_folder(environ, terminal.id)
    if not os.path.isdir(f"{folder}/voyages") or glob(f"{escape(folder)}/conversation.*"):
        return
    claude = catalog.BUILT_IN["claude"]
    account = catalog.list_account_folders(claude, environ).get(terminal.fields.get("account", ""))
    roots = (terminal.root, os.path.realpath(terminal.root))
    cwd_fields = [f'"cwd":{jsonline.encode_strict_json(root).rstrip()}'.encode() for root in roots]
    candidates = []
    for path in glob(f"{escape(account or claude.config_folder(environ))}/projects/*/*.jsonl"):
        with suppress(OSError):
            match = re.search(r"([0-9a-f-]{36})\.jsonl$", path)
            written = os.stat(path).st_mtime
            if match and written >= terminal.fields.get("created", 0):
                head = read_first_bytes(files.disk, path, _HEAD_BYTES)
                if _FIRST_PROMPT in head and any(field in head for field in cwd_fields):
                    candidates.append((written, match[1]))
    if candidates:
        files.write(f"{folder}/conversation.claude", f"{max(candidates)[1]}\n".encode())


def _mark_worktrees_with_caches(files: BackedUpFiles, state: str) -> None:
    """Up to release 0.8, only its folder in `caches/` showed that a worktree has held a sandboxed task's work."""
    for folder in files.list_folder(f"{state}/caches"):
        link = f"{folder}/repository"
        if os.path.islink(link):
            mark = f"{state}/sandboxed/{short_hash(os.path.realpath(link))}"
            if not os.path.lexists(mark):
                files.write(mark, b"")
