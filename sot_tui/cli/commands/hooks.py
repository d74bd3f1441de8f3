"""`sot-tui hooks`: install, uninstall, diff or show the hooks in each agent's settings.

The settings belong to the user: a file that does not parse strictly is left alone, and each change is reported with the
path of its backup. An agent without a config folder is skipped unless `--agent` names it.
"""

import os
from collections.abc import Callable
from functools import partial
from typing import Any
lazy from difflib import unified_diff

from msgspec.structs import asdict

from sot_tui.agents.catalog import WITH_HOOKS
from sot_tui.agents.definition import HOOK, HookSpec
from sot_tui.base import options, paths
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.plurals import pluralize
from sot_tui.base.program import require_permanent_install
from sot_tui.base.records import Record
from sot_tui.cli.shared.console import print_json, print_result, report_failure, write_stdout
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, settings as hook_settings, skills, status_line
from sot_tui.hooks.install_targets import InstallTarget
from sot_tui.hooks.skills import SkillFileState
from sot_tui.notify import settings

USAGE = """\
Examples:
  sot-tui hooks install                  add hooks and skills to every agent and account on this machine
  sot-tui hooks install --agent claude   only to Claude Code, even if it has no settings yet
  sot-tui hooks diff                     preview what install would change
  sot-tui hooks status                   show what is installed, and anything that switches it off
  sot-tui hooks uninstall                remove exactly what install added, and the plugin

Usage: sot-tui hooks install|uninstall|status|diff [--agent claude|codex|gemini|copilot] [--notify] [--usage] [--json]

  --notify    also add Claude Code's push notification hooks (the default if a topic is configured);
              with uninstall, remove only those
  --usage     also show context and plan usage of Claude Code in other terminals, by a status line that runs yours
              unchanged; with uninstall, remove only that
  --json      with status: print JSON

sot-tui setup does all of this in one step. Agents that you start from sot-tui need neither.

Hooks report an agent's state and tell it about new messages; two skills teach it to send and read them. They go into
~/.claude (or $CLAUDE_CONFIG_DIR), each account in ~/.claude-auth, ~/.codex (or $CODEX_HOME), ~/.gemini and ~/.copilot.
A settings file is backed up as *.bak before it is changed. Codex runs new hooks only after you trust them with /hooks.

status exits with 1 if something is missing, outdated or switched off.
diff exits with 1 if install would change something.
"""

_STATUS_LINE_NOTE = "  its status line reports usage, and still runs your own if you have one"


def main(argv: list[str]) -> int:
    """Run `sot-tui hooks` for each agent. Exit with 1 on a failure or a missing hook, and 2 on a usage error."""
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    positional = args.positionals
    as_json = args.has_option("--json")
    notify = args.has_option("--notify")
    agents = [values["--agent"]] if "--agent" in values else list(WITH_HOOKS)
    if len(positional) != 1 or positional[0] not in _SUBCOMMANDS or agents[0] not in WITH_HOOKS:
        raise options.CommandLineError("expected install, uninstall, status or diff")
    if as_json and positional[0] != "status":
        raise options.CommandLineError("--json works only with status")
    usage = args.has_option("--usage")
    subcommand = partial(_SUBCOMMANDS[positional[0]], usage=usage)
    home = get_current_comm_home()
    if positional[0] == "install":
        require_permanent_install(os.environ)
    known = [
        target for agent in agents for target in install_targets.list_targets_for_agent(WITH_HOOKS[agent], os.environ)
    ]
    targets = [target for target in known if "--agent" in values or os.path.isdir(target.folder)]
    # Notification hooks are implied once pushes are configured. For `uninstall`, the option limits what is removed.
    notify = notify or (positional[0] != "uninstall" and settings.read_push_target(home, os.environ) is not None)
    if as_json:
        return _print_status_json(home, targets, notify=notify, usage=usage)
    if not targets:
        return report_failure(
            f"sot-tui hooks: no agent found: there is no {' and no '.join(target.folder for target in known)}"
        )
    return max(_run_subcommand_for_account(home, target, subcommand, notify=notify) for target in targets)


def _run_subcommand_for_account(
    home: CommHome,
    target: InstallTarget,
    subcommand: Callable[[CommHome, InstallTarget, bool], ExitCode],
    *,
    notify: bool,
) -> ExitCode:
    """Run a `sot-tui hooks` subcommand for one agent account. An error is printed, and does not stop the others."""
    try:
        return subcommand(home, target, notify)
    except SotError as error:
        return report_failure(f"{target.agent_and_account_title}: {error.message}")


def _build_settings_with_hooks(
    before: dict[str, Any], target: InstallTarget, *, notify: bool, usage: bool
) -> dict[str, Any]:
    after = hook_entries.with_hooks_installed(
        before, target.definition.key, hook_settings.get_shell_quoted_executable_path(os.environ), notify=notify
    )
    return (
        status_line.with_status_line_installed(after, os.environ) if usage and target.definition.status_line else after
    )


def _install_hooks(home: CommHome, target: InstallTarget, notify: bool, *, usage: bool) -> ExitCode:
    """Install the hooks, skills and other files for one account of an agent, and print what changed.

    `notify` adds the hooks for pushes, and `usage` the status line.
    """
    agent = target.definition.key
    path = target.hook_settings_path
    program = hook_settings.get_shell_quoted_executable_path(os.environ)
    if usage and target.definition.status_line:
        try:
            paths.make_folder(home.disk, paths.usage_data_folder(os.environ))
        except OSError as error:
            return report_failure(
                f"{target.agent_and_account_title}: {paths.usage_data_folder(os.environ)} could not be created: "
                f"{error.strerror}"
            )
    outcome = hook_settings.edit_settings(
        home, path, partial(_build_settings_with_hooks, target=target, notify=notify, usage=usage)
    )
    entries = hook_entries.list_hook_entries_to_install(
        hook_settings.read_settings(home, path).settings, agent, notify=notify
    )
    count = len(entries)
    if isinstance(outcome, hook_settings.SettingsFileRewritten):
        print_result(
            f"{target.agent_and_account_title}: {pluralize(count, 'hook')} installed in "
            f"{path}{_format_backup_note(outcome)}"
        )
        print_result(f"  they run {program} on {', '.join(dict.fromkeys(entry.event for entry in entries))}")
        for step in install_targets.list_steps_after_install(target):
            print_result(f"  {step}")
    else:
        print_result(f"{target.agent_and_account_title}: {pluralize(count, 'hook')} already installed in {path}")
    if usage and target.definition.status_line:
        print_result(_STATUS_LINE_NOTE)
    pushing = sum(entry in WITH_HOOKS[agent].push_hooks for entry in entries)
    if notify or pushing:
        _explain_notification_problems(home, agent, pushing)
    for name, file in target.get_extra_files_to_install().items():
        state = skills.install_skill(home, file, name)
        if state in {SkillFileState.OURS, SkillFileState.FOREIGN}:
            action = state.value
        else:
            action = "was added" if state is SkillFileState.MISSING else "was updated"
        print_result(f"  {_describe_skill_or_file(name)} {action}: {file}")
    _warn_if_hooks_disabled(home, target)
    return ExitCode.OK


def _warn_if_hooks_disabled(home: CommHome, target: InstallTarget) -> bool:
    blockers = disabled_hooks.find_settings_that_disable_hooks(home, target.environ, target.definition)
    for blocker in blockers:
        print_result(f"  but {blocker.reason}; next: {blocker.fix}")
    return bool(blockers)


def _describe_skill_or_file(name: str) -> str:
    return f"the skill {name}" if name in skills.SKILLS else f"the file {os.path.basename(name)}"


def _explain_notification_problems(home: CommHome, agent: str, pushing: int) -> None:
    """Print any reason why an agent's hooks will not send phone notifications.

    `pushing` is the number of notification hooks that are installed.
    """
    if not WITH_HOOKS[agent].push_hooks:
        print_result("  its hooks cannot send phone notifications")
        return
    if pushing < len(WITH_HOOKS[agent].push_hooks):
        print_result("  another hook already sends notifications there; it is kept, so you get none twice")
    if pushing and settings.read_push_target(home, os.environ) is None:
        print_result("  for notifications, set STEWARD_NTFY_URL or STEWARD_NTFY_URL_FILE where the agent runs")


def _uninstall_hooks(home: CommHome, target: InstallTarget, notify: bool, *, usage: bool) -> ExitCode:
    """Remove what sot-tui installed for one account of an agent. Whatever the user has edited is left alone."""
    path = target.hook_settings_path
    if notify:
        what = "notification hooks"
    elif usage:
        what = "status line"
    else:
        what = "hooks"
    # --notify and --usage each limit the removal to their part. Without either, everything is removed.
    removes_status_line = usage or not notify
    removes_hooks = notify or not usage

    def remove_hooks_from_settings(current: dict[str, Any]) -> dict[str, Any]:
        if removes_status_line:
            current = status_line.with_status_line_uninstalled(current)
        if removes_hooks:
            current = hook_entries.with_hooks_removed(current, only_notify=notify)
        return current

    done = hook_settings.edit_settings(home, path, remove_hooks_from_settings, create=False)
    if isinstance(done, hook_settings.SettingsFileRewritten):
        print_result(
            f"{target.agent_and_account_title}: removed sot-tui's {what} from {path}{_format_backup_note(done)}"
        )
    else:
        print_result(f"{target.agent_and_account_title}: no {what} to remove from {path}")
    if removes_status_line and status_line.is_status_line_installed(hook_settings.read_settings(home, path).settings):
        print_result(f'  but "{status_line.KEY}" was edited by hand, so it is left as it is')
    if notify or usage:
        return ExitCode.OK
    for name, file in target.get_extra_files_to_install().items():
        state = skills.uninstall_skill(home, file, name)
        if state is not SkillFileState.MISSING:
            print_result(
                f"  {_describe_skill_or_file(name)} "
                f"{state.value if state is SkillFileState.FOREIGN else 'was removed'}: {file}"
            )
    return ExitCode.OK


class _InstallStatus(Record):
    """How the settings of one account compare with what `install` would write."""

    hook_count: int
    present: list[HookSpec]
    missing: list[HookSpec]
    """A hook that is also present is outdated."""
    has_outdated_hooks: bool
    has_status_line: bool
    lacks_status_line: bool
    """Only if `--usage` asks for one."""


def _read_status(home: CommHome, target: InstallTarget, *, notify: bool, usage: bool) -> _InstallStatus:
    """Raises SotError if the settings cannot be read."""
    agent = target.definition.key
    program = hook_settings.get_shell_quoted_executable_path(os.environ)
    current = hook_settings.read_settings(home, target.hook_settings_path).settings
    has_status_line = status_line.is_status_line_installed(current)
    return _InstallStatus(
        hook_count=len(hook_entries.list_hook_entries_to_install(current, agent, notify=notify)),
        present=[entry for entry, _, _ in hook_entries.find_installed_entries(current, agent)],
        missing=hook_entries.find_missing_hook_entries(current, agent, program, notify=notify),
        has_outdated_hooks=hook_entries.are_hooks_outdated(current, agent, program, notify=notify),
        has_status_line=has_status_line,
        lacks_status_line=usage and bool(target.definition.status_line) and not has_status_line,
    )


def _print_status(home: CommHome, target: InstallTarget, notify: bool, *, usage: bool) -> ExitCode:
    """Print what is installed for one account of an agent. Fail if anything is missing, outdated or switched off."""
    status = _read_status(home, target, notify=notify, usage=usage)
    installed = status.hook_count - sum(entry not in status.present for entry in status.missing)
    total = pluralize(status.hook_count, "hook")
    print_result(f"{target.agent_and_account_title}: {installed} of {total} installed in {target.hook_settings_path}")
    for entry in status.missing:
        problem = "outdated" if entry in status.present else "missing"
        matcher = f" ({entry.matcher})" if entry.matcher else ""
        print_result(f"  {problem}: {entry.event}{matcher}: {_format_hook_subcommand(entry)}")
    if status.lacks_status_line:
        print_result("  missing: the status line that reports usage")
    elif status.has_status_line:
        print_result(_STATUS_LINE_NOTE)
    lacks_file = False
    for name, file in target.get_extra_files_to_install().items():
        state = skills.check_skill_file_state(home, file, name)
        print_result(f"  {_describe_skill_or_file(name)} {state.value}")
        lacks_file = lacks_file or state in {SkillFileState.MISSING, SkillFileState.OTHER}
    if _warn_if_hooks_disabled(home, target) or status.missing or status.lacks_status_line or lacks_file:
        return ExitCode.FAILED
    if status.has_outdated_hooks:
        print_result("  it has hooks from another sot-tui version or path; sot-tui hooks install replaces them")
        return ExitCode.FAILED
    return ExitCode.OK


def _print_status_json(home: CommHome, targets: list[InstallTarget], *, notify: bool, usage: bool) -> ExitCode:
    code = ExitCode.OK
    agents: list[dict[str, object]] = []
    for target in targets:
        agent = target.definition.key
        files = target.get_extra_files_to_install()
        shown: dict[str, object] = {"agent": agent, "file": target.hook_settings_path}
        shown["hooks"] = len(WITH_HOOKS[agent].hooks)
        try:
            status = _read_status(home, target, notify=notify, usage=usage)
            shown["hooks"] = status.hook_count
            shown["missing"] = [asdict(entry) for entry in status.missing]
            shown["usage"] = status.has_status_line
            shown["skills"] = {
                name: skills.check_skill_file_state(home, files[name], name).name.lower() for name in skills.SKILLS
            }
            is_incomplete = bool(status.missing) or status.lacks_status_line
        except SotError as error:
            shown["fault"] = error.message
            is_incomplete = True
        blockers = disabled_hooks.find_settings_that_disable_hooks(home, target.environ, target.definition)
        agents.append(shown | {"off": [blocker.reason for blocker in blockers]})
        if is_incomplete or blockers:
            code = ExitCode.FAILED
    print_json({"agents": agents})
    return code


def _print_diff(home: CommHome, target: InstallTarget, notify: bool, *, usage: bool) -> ExitCode:
    path = target.hook_settings_path
    before = hook_settings.read_settings(home, path)
    after = _build_settings_with_hooks(before.settings, target, notify=notify, usage=usage)
    if after == before.settings:
        return ExitCode.OK
    write_stdout(_format_diff(path, before.data, hook_settings.serialize_settings(after, before.data)))
    return ExitCode.FAILED


def _format_diff(path: str, before: bytes | None, after: bytes) -> str:
    old, new = (data.decode("utf-8", "replace").splitlines(keepends=True) for data in (before or b"", after))
    lines = unified_diff(old, new, path, f"{path} (after install)")
    return "".join(line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n" for line in lines)


_SUBCOMMANDS: dict[str, Callable[..., ExitCode]] = {
    "install": _install_hooks,
    "uninstall": _uninstall_hooks,
    "status": _print_status,
    "diff": _print_diff,
}


def _format_hook_subcommand(entry: HookSpec) -> str:
    return entry.words if entry.verb == HOOK else f"{entry.verb} {entry.words}"


def _format_backup_note(outcome: hook_settings.SettingsFileRewritten) -> str:
    return f" (backup: {outcome.backup})" if outcome.backup else ""
