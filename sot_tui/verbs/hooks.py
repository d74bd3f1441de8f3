"""`sot-tui hooks`: put the hooks into the agents' settings, take them out, and look what stands there.

The settings are the person's: what cannot be read strictly is left alone, what is written is told with the place of the
old text, and an agent that has no folder here is passed over unless it was named.
"""

from __future__ import annotations

import os
from functools import partial

from sot_tui.agents.catalog import HOOKED
from sot_tui.agents.codex import SANDBOX_STEP
from sot_tui.agents.sessions.claude_files import usage_folder
from sot_tui.agents.table import HOOK
from sot_tui.base import options, paths
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.program import as_typed, own_command, refuse_cache
from sot_tui.comm.home import home_here
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, settings as hook_settings, skills, status_line
from sot_tui.hooks.settings import Changed
from sot_tui.hooks.skills import Skill
from sot_tui.notify import settings
from sot_tui.verbs.shared.console import answer, failed, misused, say, say_json

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from sot_tui.agents.table import Entry
    from sot_tui.comm.home import Home
    from sot_tui.hooks.install_targets import Target

USAGE = """\
Examples:
  sot-tui hooks install                  add hooks and skills to every agent and account on this machine
  sot-tui hooks install --agent claude   only to Claude Code, even if it has no settings yet
  sot-tui hooks diff                     preview what install would change
  sot-tui hooks status                   show what is installed, and anything that switches it off
  sot-tui hooks uninstall                remove exactly what install added, and the plugin

Usage: sot-tui hooks install|uninstall|status|diff [--agent claude|codex|gemini|copilot] [--notify] [--sandbox]
                     [--usage] [--json]

  --notify    also add Claude Code's push notification hooks (the default if a topic is configured);
              with uninstall, remove only those
  --sandbox   with install: let Codex run the message commands outside its sandbox
  --usage     also show context and plan usage of Claude Code in other terminals, by a status line that runs yours
              unchanged; with uninstall, remove only that
  --json      with status: print JSON

sot-tui setup does all of this in one step. Agents that you start from sot-tui need neither.

Hooks report an agent's state and tell it about new messages; two skills teach it to send and read them. They go into
~/.claude (or $CLAUDE_CONFIG_DIR), each account in ~/.claude-auth, ~/.codex (or $CODEX_HOME), ~/.gemini and ~/.copilot.
A settings file is backed up as *.bak before it is changed. Codex runs new hooks only after you trust them with /hooks.

status exits with 1 if something is missing or switched off. diff exits with 1 if install would change something,
unless it would only update a complete install of an earlier release.
"""

_PASSES_ON = "  its status line reports usage, and still runs your own if you have one"


def main(argv: list[str]) -> int:
    """Do one of the four; the exit code is 0, 1 (something failed, or is missing) or 2 (usage)."""
    given = options.read(argv, USAGE)
    values, words, wrong = given.values, given.words, given.wrong
    as_json, notify = given.has("--json"), given.has("--notify")
    agents = [values["--agent"]] if "--agent" in values else list(HOOKED)
    if wrong or len(words) != 1 or words[0] not in _DO or agents[0] not in HOOKED:
        return misused(USAGE, f"sot-tui hooks: {wrong or 'expected install, uninstall, status or diff'}")
    if as_json and words[0] != "status":
        return misused(USAGE, "sot-tui hooks: --json works only with status")
    if given.has("--sandbox") and words[0] != "install":
        return misused(USAGE, "sot-tui hooks: --sandbox works only with install")
    usage = given.has("--usage")
    do = partial(partial(_install, consents=True) if given.has("--sandbox") else _DO[words[0]], usage=usage)
    home = home_here()
    if words[0] == "install":
        refuse_cache(os.environ)
    known = [target for agent in agents for target in install_targets.of(HOOKED[agent], os.environ)]
    here = [target for target in known if "--agent" in values or os.path.isdir(target.folder)]
    notify = notify or (words[0] != "uninstall" and settings.target(home, os.environ) is not None)
    if as_json:
        return _status_as_json(home, here, notify=notify, usage=usage)
    if not here:
        return failed(f"sot-tui hooks: no agent found: there is no {' and no '.join(one.folder for one in known)}")
    return max(_each(home, target, do, notify=notify) for target in here)


def _each(home: Home, target: Target, do: Callable[[Home, Target, bool], Exit], *, notify: bool) -> Exit:
    """Do it for one agent; what is wrong with its settings keeps no other agent from its own."""
    try:
        return do(home, target, notify)
    except SotError as error:
        return failed(f"{target.title}: {error.sentence}")


def _installed(was: dict[str, Any], target: Target, *, notify: bool, usage: bool) -> dict[str, Any]:
    after = hook_entries.installed(was, target.table.key, hook_settings.program(os.environ), notify=notify)
    return status_line.installed(after, os.environ) if usage and target.table.status_line else after


def _lacks_usage(target: Target, there: dict[str, Any]) -> bool:
    return bool(target.table.status_line) and not status_line.is_installed(there)


def _install(home: Home, target: Target, notify: bool, *, usage: bool, consents: bool = False) -> Exit:
    agent, path, program = target.table.key, target.path, hook_settings.program(os.environ)
    if usage and target.table.status_line:
        try:
            paths.make_folder(home.disk, usage_folder(os.environ))
        except OSError as error:
            return failed(f"{target.title}: {usage_folder(os.environ)} could not be created: {error.strerror}")
    done = hook_settings.change(home, path, partial(_installed, target=target, notify=notify, usage=usage))
    entries = hook_entries.wanted(hook_settings.read(home, path).settings, agent, notify=notify)
    count = len(entries)
    if isinstance(done, Changed):
        answer(f"{target.title}: {_count_hooks(count)} installed in {path}{_kept(done)}")
        answer(f"  they run {program} on {', '.join(dict.fromkeys(entry.event for entry in entries))}")
        answer("  restart running agents to use them")
        if HOOKED[agent].after_install:
            answer(f"  {HOOKED[agent].after_install}")
    else:
        answer(f"{target.title}: {_count_hooks(count)} already installed in {path}")
    if usage and target.table.status_line:
        answer(_PASSES_ON)
    pushing = sum(entry in HOOKED[agent].push_hooks for entry in entries)
    if notify or pushing:
        _tell_of_pushes(home, agent, pushing)
    files = target.files(sandbox=consents)
    for name, file in files.items():
        found = skills.install(home, file, name)
        new = "was added" if found is Skill.MISSING else "was updated"
        answer(f"  {_called(name)} {found.value if found in {Skill.OURS, Skill.FOREIGN} else new}: {file}")
    if HOOKED[agent].sandbox_rules not in {"", *files}:
        answer(f"  its sandbox blocks the message commands; to allow them: {as_typed(SANDBOX_STEP, os.environ)}")
    _tell_if_off(home, target)
    return Exit.OK


def _tell_if_off(home: Home, target: Target) -> bool:
    found = disabled_hooks.off(home, target.environ, target.table)
    for one in found:
        answer(f"  but {one.why}; next: {one.step}")
    return bool(found)


def _called(name: str) -> str:
    return f"the skill {name}" if name in skills.SKILLS else f"the file {os.path.basename(name)}"


def _tell_of_pushes(home: Home, agent: str, pushing: int) -> None:
    """Say what is between the hooks that push, of which so many stand, and a push."""
    if not HOOKED[agent].push_hooks:
        answer("  its hooks cannot send phone notifications")
        return
    if pushing < len(HOOKED[agent].push_hooks):
        answer("  another hook already sends notifications there; it is kept, so you get none twice")
    if pushing and settings.target(home, os.environ) is None:
        answer("  for notifications, set STEWARD_NTFY_URL or STEWARD_NTFY_URL_FILE where the agent runs")


def _uninstall(home: Home, target: Target, notify: bool, *, usage: bool) -> Exit:
    path, what = target.path, "notification hooks" if notify else "status line" if usage else "hooks"

    def without(was: dict[str, Any]) -> dict[str, Any]:
        was = status_line.uninstalled(was) if usage or not notify else was
        return hook_entries.uninstalled(was, only_notify=notify) if notify or not usage else was

    done = hook_settings.change(home, path, without, make=False)
    if isinstance(done, Changed):
        answer(f"{target.title}: removed sot-tui's {what} from {path}{_kept(done)}")
    else:
        answer(f"{target.title}: no {what} to remove from {path}")
    if (usage or not notify) and status_line.is_installed(hook_settings.read(home, path).settings):
        answer(f'  but "{status_line.KEY}" was edited by hand, so it is left as it is')
    if notify or usage:
        return Exit.OK
    for name, file in target.files().items():
        found = skills.uninstall(home, file, name)
        if found is not Skill.MISSING:
            answer(f"  {_called(name)} {found.value if found is Skill.FOREIGN else 'was removed'}: {file}")
    return Exit.OK


def _status(home: Home, target: Target, notify: bool, *, usage: bool) -> Exit:
    agent, path, program = target.table.key, target.path, hook_settings.program(os.environ)
    there = hook_settings.read(home, path).settings
    missing = hook_entries.missing(there, agent, program, notify=notify)
    count = len(hook_entries.required(there, agent, notify=notify))
    answer(f"{target.title}: {count - len(missing)} of {_count_hooks(count)} installed in {path}")
    for entry in missing:
        answer(f"  missing: {entry.event}{f' ({entry.matcher})' if entry.matcher else ''}: {_said(entry)}")
    absent = usage and _lacks_usage(target, there)
    if absent or status_line.is_installed(there):
        answer("  missing: the status line that reports usage" if absent else _PASSES_ON)
    for name, file in target.files().items():
        found = skills.standing(home, file, name)
        answer(f"  {_called(name)} {found.value}")
        absent = absent or found in {Skill.MISSING, Skill.OTHER}
    if _tell_if_off(home, target) or missing or absent:
        return Exit.FAILED
    if not hook_entries.is_complete(there, agent, program, notify=notify):
        answer("  it also has hooks from another sot-tui version or path; sot-tui hooks install removes them")
        return Exit.FAILED
    return Exit.OK


def _status_as_json(home: Home, here: list[Target], *, notify: bool, usage: bool) -> Exit:
    code = Exit.OK
    found: list[dict[str, object]] = []
    for target in here:
        agent, path = target.table.key, target.path
        shown: dict[str, object] = {"agent": agent, "file": path, "hooks": len(HOOKED[agent].hooks)}
        try:
            there = hook_settings.read(home, path).settings
            missing = hook_entries.missing(there, agent, hook_settings.program(os.environ), notify=notify)
            shown["hooks"] = len(hook_entries.required(there, agent, notify=notify))
            shown["missing"] = [entry._asdict() for entry in missing]
            shown["usage"] = status_line.is_installed(there)
            code = Exit.FAILED if usage and _lacks_usage(target, there) else code
            shown["skills"] = {
                name: skills.standing(home, target.files()[name], name).name.lower() for name in skills.SKILLS
            }
        except SotError as error:
            missing, shown["fault"] = list(HOOKED[agent].hooks), error.sentence
        shown["off"] = [one.why for one in disabled_hooks.off(home, target.environ, target.table)]
        found.append(shown)
        code = Exit.FAILED if missing or shown["off"] else code
    say_json({"agents": found})
    return code


def _diff(home: Home, target: Target, notify: bool, *, usage: bool) -> Exit:
    agent, path = target.table.key, target.path
    was = hook_settings.read(home, path)
    after = _installed(was.settings, target, notify=notify, usage=usage)
    if after == was.settings:
        return Exit.OK
    say(_difference(path, was.data, hook_settings.text_of(after, was.data)))
    is_older = hook_entries.is_older_install(was.settings, agent, own_command(os.environ), notify=notify)
    is_complete = hook_entries.is_complete(was.settings, agent, hook_settings.program(os.environ), notify=notify)
    return Exit.OK if (is_older or is_complete) and not usage else Exit.FAILED


def _difference(path: str, before: bytes | None, after: bytes) -> str:
    from difflib import unified_diff  # noqa: PLC0415  (only what shows a difference needs it)

    old, new = (data.decode("utf-8", "replace").splitlines(keepends=True) for data in (before or b"", after))
    lines = unified_diff(old, new, path, f"{path} (after install)")
    return "".join(line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n" for line in lines)


_DO: dict[str, Callable[..., Exit]] = {
    "install": _install,
    "uninstall": _uninstall,
    "status": _status,
    "diff": _diff,
}


def _said(entry: Entry) -> str:
    return entry.words if entry.verb == HOOK else f"{entry.verb} {entry.words}"


def _kept(done: Changed) -> str:
    return f" (backup: {done.backup})" if done.backup else ""


def _count_hooks(count: int) -> str:
    return f"{count} hook{'' if count == 1 else 's'}"
