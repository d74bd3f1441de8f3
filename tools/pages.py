#!/usr/bin/env python3
"""Generate the pages in docs/reference/ that come from tables in the code, so that the two never disagree.

settings.md comes from sot_tui/base/config.py, keys.md from sot_tui/keys/table.py, and commands.md from each
command's --help. In socket.md, only the tables of window commands are generated, and in agents.md the first table.

tools/pages.py            write the pages
tools/pages.py --check    write nothing; fail if a page is out of date
"""

import argparse
import re
import sys
from pathlib import Path

from msgspec.structs import fields

from sot_tui import sotd
from sot_tui.agents import abilities, custom_agents
from sot_tui.base.config import KEYS, SettingSpec, SettingType
from sot_tui.base.disk import Disk
from sot_tui.cli import dispatch
from sot_tui.client.command import AccessLevel
from sot_tui.engine.client import COMMANDS
from sot_tui.keys.settings import get_section_name_for_key_context
from sot_tui.screens import actions

DOCS = Path(__file__).resolve().parents[1] / "docs" / "reference"

_SETTINGS_HEAD = """\
# Settings

`$XDG_CONFIG_HOME/sot/tui.toml`, or `~/.config/sot/tui.toml` when the variable is not set. The file is optional.
`,` opens it in your editor, and first creates it with examples if it is missing.
Otherwise sot-tui never writes it. `sot-tui info` prints every setting with its value and source.

An unknown key, a value of the wrong type or an unreadable file causes one warning, in `sot-tui doctor` and on the
dashboard's message line, and the default is used. The exceptions are `recordings` and `auto_approve_messages`, which
count as off if they cannot be read.

Changes apply within a few seconds of saving, also in a running daemon. Only `operator`, `agent_folders`, `ascii` and
`mouse` need a restart. The table `[keys]` [rebinds keys](keys.md#changing-keys); put it last in the file.

| Key | Default | What it does |
|---|---|---|
"""
_SETTINGS_FOOT = """
An example:

```toml
operator = "anna-desk"
theme = "sot-light"
doubt_secs = 600
quiet_hours = "22:00-07:00"
```

`make docs` generates this page from `sot_tui/base/config.py`.
"""


_KEYS_HEAD = """\
# Keys

`?` shows the keys of the screen you are on, and `^p` (Ctrl+P) finds any action by its name. The keys that
also work in a terminal, `F9`, `F12` and `^]`, are [settings](settings.md).

## Changing keys

Name the action in the `[keys]` table of your [settings](settings.md). The tables below list the names.

```toml
[keys]                      # on every screen that has the action
snooze = "s"
new_agent = ["n", "ctrl+n"] # several keys; hints show the first
broadcast = []              # no key; it stays in the palette

[keys.in_prompt]            # only here; this wins over [keys]
send = "ctrl+s"
new_line = "enter"
```

- Your keys replace the action's default keys, which become free for other actions. If you repeat a default key that
  another screen uses otherwise, the action keeps its own default there.
- A key is a character (`x` and `X` differ), `f1` to `f20`, `enter`, `esc`, `tab`, `space`, `backspace`, `delete`,
  `insert`, `home`, `end`, `pageup`, `pagedown`, `up`, `down`, `left` or `right`, after any of `ctrl+`, `alt+` and
  `shift+`. `^x`, `C-x` and `<c-x>` work too. Not every terminal sends every combination.
- An entry with an unknown action or key, or with a key that another action has on the same screen, is not used. The
  dashboard and `sot-tui doctor` report it with its line, and the action keeps its keys. After a syntax error, an open
  dashboard keeps the keys that it had.
- Where you type text, keys that type or edit cannot be bound. There, `open_editor = "i"` leaves `^o` in place.
- `answer` takes ten keys: for No, and then for answers 1 to 9. `back` and `command_palette` cannot be unbound.
- The editing keys of text fields, and the keys inside the palette, are fixed.

## Keyboard layouts

Text arrives as you type it, on any layout. On a Latin layout, such as French or Dvorak, a key is the
character that it types.

On other layouts, such as Russian or Greek, it depends on your terminal:

| Terminal | Letter keys, such as `j` | Keys with Ctrl |
|---|---|---|
| kitty, Ghostty and others that report a key's position | work where a US keyboard has them | work |
| tmux, xterm, Apple's Terminal | need a Latin layout, and the dashboard says so | work |
| WezTerm by default, iTerm2 up to 3.6 | need a Latin layout | work on standard Russian, Ukrainian and Greek |

You can also bind your own letters, as in `down = ["down", "j", "о"]`.
"""
_MAIN_CONTEXTS = tuple(actions.KeyContext[name] for name in ("EVERYWHERE", "LISTS", "AGENTS", "CHANGES", "MERGE"))
_OTHER_KEYS_HEAD = """
## Other screens

The help on each screen, and `sot-tui info --keys`, say what these actions do.

| Where | Table | Actions and keys |
|---|---|---|
"""
_KEYS_FOOT = """
`make docs` generates this page from `sot_tui/keys/table.py`.
"""

_COMMANDS_HEAD = """\
# Commands

The `--help` text of every command. `sot-tui` without a command opens the [dashboard](../guide/dashboard.md).

| Exit code | Meaning |
|---|---|
| 0 | success, or nothing to do |
| 1 | failure; a message gives the reason |
| 2 | invalid arguments; `send` or `relay` without a recipient exits with 1 instead |
| 3 | this session's identity file belongs to a different project |
| 75 | the inbox is being written: try again |
| 130, 141 | interrupted by Ctrl+C; the output pipe was closed |

| Variable | Meaning |
|---|---|
| `SOT_COMM_HOME` | the folder that holds addresses and messages (default `~/.sot-comm`) |
| `SOT_COMM_NAME` | this session's address, instead of the one derived from its project |
| `SOT_COMM_SELF_FILE` | this session's own identity file, instead of the one that all shells on the machine share |
| `SOT_COMM_HOOKS` | `off` disables all hooks |
| `COMM_LIVE_SECS` | how long an address stays online after its last activity (600) |
| `SOT_LOCK_WAIT_SECS` | how long a command waits for the address book's lock (10; about 1 for a heartbeat) |
| `SOT_INBOX_LOCK_WAIT_SECS`, `SOT_INBOX_READ_WAIT_SECS` | how long `send` (2) and `poll` (3) wait for an inbox's lock |
| `SOT_SEND_TIMEOUT` | how long to wait for a daemon's reply (10; for a message, the inbox wait plus 3) |
| `SOT_COMM_SPAWN_CAPSULE_WAIT` | how long `spawn` waits for the agent's terminal to be ready (90) |
| `SOT_SOCKET` | the path of the local daemon's socket |
| `SOT_SPAWN_ENDPOINT` | the daemon to use, as `unix:/path` or `ssh:host`; overrides `SOT_SOCKET` |
| `SOT_RELAY_ENDPOINT` | the hub's endpoint; overrides `~/.config/sot/hosts.toml` |
| `STEWARD_NTFY_URL`, `STEWARD_NTFY_TOKEN` | the ntfy topic and its token; add `_FILE` to read either from a file |

Times are in seconds. `sot-tui --help-all` lists the commands by task, with a line about each.

"""
_COMMANDS_FOOT = """
`make docs` generates this page from each command's `--help`.
"""


def render_settings_page() -> str:
    return _SETTINGS_HEAD + "".join(_format_setting_row(key) for key in KEYS) + _SETTINGS_FOOT


def _format_setting_row(key: SettingSpec) -> str:
    default = "`[]`" if key.kind is SettingType.LINES else f"`{_format_toml_value(key.default)}`"
    if others := [f'`"{choice}"`' for choice in key.choices if choice != key.default]:
        default += f" (or {', '.join(others)})"
    if key.variables:
        default = ", else ".join(f"`${name}`" for name in key.variables) + f", else {default}"
    return f"| `{key.name}` | {default} | {key.help} |\n"


def _format_toml_value(value: str | float) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return f'"{value}"' if isinstance(value, str) else f"{value:g}"


def render_keys_page() -> str:
    """Return the text of keys.md: a section for each main screen, and a row for each other one."""
    others = dict.fromkeys(action.where for action in actions.TABLE if action.where not in _MAIN_CONTEXTS)
    sections = map(_format_key_section, _MAIN_CONTEXTS)
    rows = map(_format_key_row, others)
    return "".join((_KEYS_HEAD, *sections, _OTHER_KEYS_HEAD, *rows, _KEYS_FOOT))


def _format_key_row(context: actions.KeyContext) -> str:
    keys = ", ".join(f"{action.name} {_format_action_keys(action)}" for action in actions.actions_for_context(context))
    return f"| {context.value} | `[keys.{get_section_name_for_key_context(context)}]` | {keys} |\n"


def _format_key_section(context: actions.KeyContext) -> str:
    lines = (
        f"| {_format_action_keys(action)} | `{action.name}` | {action.help} |\n"
        for action in actions.actions_for_context(context)
    )
    heading = f"\n## {context.value.capitalize()}\n\n`[keys.{get_section_name_for_key_context(context)}]`\n\n"
    return f"{heading}| Key | Action | What it does |\n|---|---|---|\n{''.join(lines)}"


def _format_action_keys(action: actions.UserAction) -> str:
    return " ".join(f"`{key}`" for key in actions.format_keys(action).split())


def render_commands_page() -> str:
    """Return the text of commands.md: an alphabetical index, then each command's help."""
    index = ", ".join(f"[`{verb}`](#sot-tui-{verb})" for verb in sorted(dispatch.SUBCOMMANDS))
    usages = {f"sot-tui {verb}": dispatch.SUBCOMMANDS[verb].load().USAGE for verb in dispatch.SUBCOMMANDS}
    sections = (f"\n## {name}\n\n```text\n{usage}```\n" for name, usage in {**usages, "sotd": sotd.USAGE}.items())
    return f"{_COMMANDS_HEAD}{index}, [`sotd`](#sotd)\n{''.join(sections)}{_COMMANDS_FOOT}"


def render_socket_page() -> str:
    """Return docs/reference/socket.md with the current tables of window commands, one for each kind of access."""
    tables = {access: f"| Command: {access.value} | Fields |\n|---|---|\n" for access in AccessLevel}
    for name, kind in sorted(COMMANDS.items()):
        sent = (field for field in fields(kind) if field.encode_name != "asker")
        names = ", ".join(f"`{field.encode_name}`{'' if field.required else '?'}" for field in sent)
        tables[kind.spec.access] += f"| `{name}` | {names} |\n"
    page = (DOCS / "socket.md").read_text(encoding="utf-8")
    return re.sub(r"(?m)(^\| Command: .*\n(\|.*\n)*\n)+", "\n".join(tables.values()) + "\n", page)


def render_agents_page() -> str:
    """Return docs/reference/agents.md with the current table of what each agent can do in our terminals."""
    table = "| Started here | Tasks and prompts | Woken by a message | Resumed |\n|---|---|---|---|\n"
    for agent in custom_agents.load_agent_definitions(Disk(), {"HOME": "/nonexistent"}).tables.values():
        if agent.program:
            other_wake = "through its server" if agent.server else "no"
            wake = "by a typed line" if abilities.is_woken_by_typing(agent) else other_wake
            prompts = "yes" if abilities.takes_prompts(agent) else "no"
            table += f"| {agent.name} | {prompts} | {wake} | {'yes' if agent.resume else 'no'} |\n"
    page = (DOCS / "agents.md").read_text(encoding="utf-8")
    return re.sub(r"(?m)^\| Started here .*\n(\|.*\n)*", table, page)


PAGES = {
    "agents.md": render_agents_page,
    "commands.md": render_commands_page,
    "settings.md": render_settings_page,
    "keys.md": render_keys_page,
    "socket.md": render_socket_page,
}


def main() -> int:
    """Write or check the pages. Return 1 if a checked page is out of date."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--check", action="store_true", help="write nothing; fail when a page is out of date")
    if not parser.parse_args().check:
        for name, render in PAGES.items():
            (DOCS / name).write_text(render(), encoding="utf-8")
        return 0
    outdated = [name for name, render in PAGES.items() if (DOCS / name).read_text(encoding="utf-8") != render()]
    for name in outdated:
        print(f"docs/reference/{name} is out of date; run `make docs`")
    return 1 if outdated else 0


if __name__ == "__main__":
    sys.exit(main())
