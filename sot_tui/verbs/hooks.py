"""`sot-tui hooks`: install, uninstall, diff or show the hooks in each agent's settings.

The settings belong to the user: a file that does not parse strictly is left alone, and each change is reported with the
path of its backup. An agent without a config folder is skipped unless `--agent` names it.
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
    """Run the subcommand for each agent. Exit with 1 if anything failed or is missing, and 2 on a usage error."""
    args = options.read(argv, USAGE)
    values, positional, error = args.values, args.words, args.wrong
    as_json, notify = args.has("--json"), args.has("--notify")
    agents = [values["--agent"]] if "--agent" in values else list(HOOKED)
    if error or len(positional) != 1 or positional[0] not in _DO or agents[0] not in HOOKED:
        return misused(USAGE, f"sot-tui hooks: {error or 'expected install, uninstall, status or diff'}")
    if as_json and positional[0] != "status":
        return misused(USAGE, "sot-tui hooks: --json works only with status")
    if args.has("--sandbox") and positional[0] != "install":
        return misused(USAGE, "sot-tui hooks: --sandbox works only with install")
    usage = args.has("--usage")
    subcommand = partial(partial(_install, consents=True) if args.has("--sandbox") else _DO[positional[0]], usage=usage)
    home = home_here()
    if positional[0] == "install":
        refuse_cache(os.environ)
    known = [target for agent in agents for target in install_targets.of(HOOKED[agent], os.environ)]
    targets = [target for target in known if "--agent" in values or os.path.isdir(target.folder)]
    notify = notify or (positional[0] != "uninstall" and settings.target(home, os.environ) is not None)
    if as_json:
        return _status_as_json(home, targets, notify=notify, usage=usage)
    if not targets:
        return failed(
            f"sot-tui hooks: no agent found: there is no {' and no '.join(target.folder for target in known)}"
        )
    return max(_each(home, target, subcommand, notify=notify) for target in targets)


def _each(home: Home, target: Target, subcommand: Callable[[Home, Target, bool], Exit], *, notify: bool) -> Exit:
    """Run the subcommand for one account. An error is printed, and does not stop the other accounts."""
    try:
        return subcommand(home, target, notify)
    except SotError as error:
        return failed(f"{target.title}: {error.sentence}")


def _installed(before: dict[str, Any], target: Target, *, notify: bool, usage: bool) -> dict[str, Any]:
    after = hook_entries.installed(before, target.table.key, hook_settings.program(os.environ), notify=notify)
    return status_line.installed(after, os.environ) if usage and target.table.status_line else after


def _lacks_usage(target: Target, current: dict[str, Any]) -> bool:
    return bool(target.table.status_line) and not status_line.is_installed(current)


def _install(home: Home, target: Target, notify: bool, *, usage: bool, consents: bool = False) -> Exit:
    agent, path, program = target.table.key, target.path, hook_settings.program(os.environ)
    if usage and target.table.status_line:
        try:
            paths.make_folder(home.disk, usage_folder(os.environ))
        except OSError as error:
            return failed(f"{target.title}: {usage_folder(os.environ)} could not be created: {error.strerror}")
    outcome = hook_settings.change(home, path, partial(_installed, target=target, notify=notify, usage=usage))
    entries = hook_entries.wanted(hook_settings.read(home, path).settings, agent, notify=notify)
    count = len(entries)
    if isinstance(outcome, Changed):
        answer(f"{target.title}: {_count_hooks(count)} installed in {path}{_kept(outcome)}")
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
        state = skills.install(home, file, name)
        action = "was added" if state is Skill.MISSING else "was updated"
        answer(f"  {_called(name)} {state.value if state in {Skill.OURS, Skill.FOREIGN} else action}: {file}")
    if HOOKED[agent].sandbox_rules not in {"", *files}:
        answer(f"  its sandbox blocks the message commands; to allow them: {as_typed(SANDBOX_STEP, os.environ)}")
    _tell_if_off(home, target)
    return Exit.OK


def _tell_if_off(home: Home, target: Target) -> bool:
    blockers = disabled_hooks.off(home, target.environ, target.table)
    for blocker in blockers:
        answer(f"  but {blocker.why}; next: {blocker.step}")
    return bool(blockers)


def _called(name: str) -> str:
    return f"the skill {name}" if name in skills.SKILLS else f"the file {os.path.basename(name)}"


def _tell_of_pushes(home: Home, agent: str, pushing: int) -> None:
    """Explain anything that stops the hooks from sending notifications. `pushing` counts the installed push hooks."""
    if not HOOKED[agent].push_hooks:
        answer("  its hooks cannot send phone notifications")
        return
    if pushing < len(HOOKED[agent].push_hooks):
        answer("  another hook already sends notifications there; it is kept, so you get none twice")
    if pushing and settings.target(home, os.environ) is None:
        answer("  for notifications, set STEWARD_NTFY_URL or STEWARD_NTFY_URL_FILE where the agent runs")


def _uninstall(home: Home, target: Target, notify: bool, *, usage: bool) -> Exit:
    path, what = target.path, "notification hooks" if notify else "status line" if usage else "hooks"

    def without(before: dict[str, Any]) -> dict[str, Any]:
        before = status_line.uninstalled(before) if usage or not notify else before
        return hook_entries.uninstalled(before, only_notify=notify) if notify or not usage else before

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
        state = skills.uninstall(home, file, name)
        if state is not Skill.MISSING:
            answer(f"  {_called(name)} {state.value if state is Skill.FOREIGN else 'was removed'}: {file}")
    return Exit.OK


def _status(home: Home, target: Target, notify: bool, *, usage: bool) -> Exit:
    agent, path, program = target.table.key, target.path, hook_settings.program(os.environ)
    current = hook_settings.read(home, path).settings
    missing = hook_entries.missing(current, agent, program, notify=notify)
    count = len(hook_entries.required(current, agent, notify=notify))
    answer(f"{target.title}: {count - len(missing)} of {_count_hooks(count)} installed in {path}")
    for entry in missing:
        answer(f"  missing: {entry.event}{f' ({entry.matcher})' if entry.matcher else ''}: {_said(entry)}")
    absent = usage and _lacks_usage(target, current)
    if absent or status_line.is_installed(current):
        answer("  missing: the status line that reports usage" if absent else _PASSES_ON)
    for name, file in target.files().items():
        state = skills.standing(home, file, name)
        answer(f"  {_called(name)} {state.value}")
        absent = absent or state in {Skill.MISSING, Skill.OTHER}
    if _tell_if_off(home, target) or missing or absent:
        return Exit.FAILED
    if not hook_entries.is_complete(current, agent, program, notify=notify):
        answer("  it also has hooks from another sot-tui version or path; sot-tui hooks install removes them")
        return Exit.FAILED
    return Exit.OK


def _status_as_json(home: Home, targets: list[Target], *, notify: bool, usage: bool) -> Exit:
    code = Exit.OK
    agents: list[dict[str, object]] = []
    for target in targets:
        agent, path = target.table.key, target.path
        status: dict[str, object] = {"agent": agent, "file": path, "hooks": len(HOOKED[agent].hooks)}
        try:
            current = hook_settings.read(home, path).settings
            missing = hook_entries.missing(current, agent, hook_settings.program(os.environ), notify=notify)
            status["hooks"] = len(hook_entries.required(current, agent, notify=notify))
            status["missing"] = [entry._asdict() for entry in missing]
            status["usage"] = status_line.is_installed(current)
            code = Exit.FAILED if usage and _lacks_usage(target, current) else code
            status["skills"] = {
                name: skills.standing(home, target.files()[name], name).name.lower() for name in skills.SKILLS
            }
        except SotError as error:
            missing, status["fault"] = list(HOOKED[agent].hooks), error.sentence
        status["off"] = [blocker.why for blocker in disabled_hooks.off(home, target.environ, target.table)]
        agents.append(status)
        code = Exit.FAILED if missing or status["off"] else code
    say_json({"agents": agents})
    return code


def _diff(home: Home, target: Target, notify: bool, *, usage: bool) -> Exit:
    agent, path = target.table.key, target.path
    before = hook_settings.read(home, path)
    after = _installed(before.settings, target, notify=notify, usage=usage)
    if after == before.settings:
        return Exit.OK
    say(_difference(path, before.data, hook_settings.text_of(after, before.data)))
    is_older = hook_entries.is_older_install(before.settings, agent, own_command(os.environ), notify=notify)
    is_complete = hook_entries.is_complete(before.settings, agent, hook_settings.program(os.environ), notify=notify)
    return Exit.OK if (is_older or is_complete) and not usage else Exit.FAILED


def _difference(path: str, before: bytes | None, after: bytes) -> str:
    from difflib import unified_diff  # noqa: PLC0415  (only `diff` needs it)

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


def _kept(outcome: Changed) -> str:
    return f" (backup: {outcome.backup})" if outcome.backup else ""


def _count_hooks(count: int) -> str:
    return f"{count} hook{'' if count == 1 else 's'}"
