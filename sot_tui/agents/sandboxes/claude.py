"""Builds the arguments that run Claude Code in its own sandbox, and tests that the sandbox works on this machine.

The sandbox confines only shell commands. So the agent also runs in the permission mode `dontAsk`, which refuses any
other tool call that would need the user's approval.
"""

import json
import os
import re
import shlex
import stat
import sys
from collections.abc import Mapping
from glob import glob

from sot_tui.agents import claude
from sot_tui.agents.sandboxes.caches import build_cache_variables
from sot_tui.agents.sandboxes.git_guard import GitGuard
from sot_tui.agents.sandboxes.interface import AgentSandbox, SandboxSite, run_trial
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.base.errors import RefusedError
from sot_tui.base.process_backends import procfs
from sot_tui.base.text import sanitize_line
lazy from sot_tui.agents.definition import Argv

_SANDBOX = {
    "enabled": True,
    "autoAllowBashIfSandboxed": True,
    "allowUnsandboxedCommands": False,
    "failIfUnavailable": True,
    "network": {"allowAllUnixSockets": False},
}
_BUBBLEWRAP = ("bwrap", "--ro-bind", "/", "/", "--dev", "/dev", "--unshare-all", "--proc", procfs.ROOT)
_INNER_NAMESPACE = ("unshare", "--user", "--map-root-user", "--pid", "--mount", "--fork")
_NO_NAMESPACES = "it needs nested user namespaces, which Ubuntu's AppArmor rules and many containers forbid"
_SCRIPT_VARIABLE = "CLAUDE_ENV_FILE"
"""Names a script that is read before each shell command, and by nothing else."""
_SHARED_GIT_PATHS = (
    *("HEAD", "index", "logs/HEAD", "info", "modules", "refs/tags", "refs/remotes"),
    *("sot-tui-id", "sot-tui-unfinished"),
)
"""Nothing removes these. On Linux an empty file takes the place of a closed path that is missing, also for the user.

So the file of a branch or of the stash cannot be closed: once git had packed or dropped it, it would be a broken ref.
"""
_PLAN_TOOLS = ("EnterPlanMode", "ExitPlanMode")
"""A plan waits for the user's approval even in the mode `dontAsk`."""


class ClaudeSandbox(AgentSandbox):
    table = claude.TABLE
    mode = ("--permission-mode", "dontAsk")
    settings = ("--settings", json.dumps({"sandbox": _SANDBOX, "permissions": {"allow": ["Edit(./**)"]}}))
    conflicts = "--settings --dangerously-skip-permissions"  # only the last --settings counts
    advice = (
        "Your commands run in a sandbox, without a network, and nobody approves an exception. A command may be "
        "denied if it has inline code or settings, such as `python -c`, `git -c`, `NAME=value command`, `$(…)`, a "
        "loop or a `sed` script. Put it in a script file then, and run that. "
        "Stage files by name, since `git add -A` fails here."
    )
    way_out = (
        "Its sandbox allows no download, Unix socket or write to your home. Choose the mode edits and check. If the "
        "tests only need ports or sockets of their own, go ahead with two tries, since our own check allows those"
    )

    def complete(self, setup: Argv, site: SandboxSite, environ: Mapping[str, str]) -> Argv:  # noqa: ARG002
        others = list(setup)
        settings = {}
        if "--settings" in others:  # our hooks and status line
            index = others.index("--settings")
            settings = json.loads(others[index + 1])
            del others[index : index + 2]
        settings["sandbox"] = {**settings.get("sandbox", {}), **_SANDBOX}
        # In these rules, `//` is the root of the file system. An agent that starts in a package gets the checkout.
        root = re.sub(r"[][*?\\]", r"\\\g<0>", site.root)
        allowed = settings.setdefault("permissions", {}).setdefault("allow", [])
        allowed += (f"{tool}(/{root}/**)" for tool in ("Read", "Edit"))
        settings["permissions"].setdefault("deny", []).extend(_PLAN_TOOLS)
        if site.cache:
            settings["sandbox"]["filesystem"] = _build_file_rules(site)
            settings.setdefault("env", {})[_SCRIPT_VARIABLE] = f"{site.cache}.sh"
        return (*others, "--settings", json.dumps(settings))

    def prepare(self, site: SandboxSite, environ: Mapping[str, str]) -> None:
        if site.git_folders:  # in the user's own checkout, what looks like a placeholder may be the user's
            _remove_placeholders(site)
            _create_late_git_paths(site)
            GitGuard(site).write_files(environ)
        if site.cache:
            _write_variables_script(site, site.cache, environ.get(_SCRIPT_VARIABLE))

    def try_out(self, program: str, environ: Mapping[str, str], project: str) -> None:  # noqa: ARG002
        # A version without this command would take its name for a prompt.
        if "claude sandbox" not in run_trial((program, "sandbox", "--help"), environ):
            raise RefusedError("this version cannot say whether it works, so upgrade it")
        try:
            status = json.loads(run_trial((program, *self.settings, "sandbox", "status"), environ))
        except ValueError as error:
            raise RefusedError("its status could not be read") from error
        if reason := get_nested_text(status, "unavailableReason"):
            raise RefusedError(sanitize_line(reason.partition(" · ")[0].removeprefix("sandbox is enabled but "), 200))
        is_on = all(get_nested_value(status, key) for key in ("enabled", "strictMode", "autoAllowBashIfSandboxed"))
        if not is_on or get_nested_text(status, "filesystemPolicy") not in {"", "strict"}:
            raise RefusedError("your or your administrator's settings switch off a part of it")
        if sys.platform == "linux":  # the status does not show whether the system lets bubblewrap run
            _try_bubblewrap(environ)


def _build_file_rules(site: SandboxSite) -> dict[str, object]:
    if not site.git_folders:
        return {"allowWrite": [site.cache]}
    # At the top of a worktree, Claude Code opens the whole git folder. In a subfolder it opens none of it.
    own = site.git_folders[0]
    closed = [f"{site.root}/.git", f"{own}/commondir", f"{own}/gitdir", f"{own}/config.worktree"]
    shared = (f"{site.common_git_folder}/{name}" for name in _SHARED_GIT_PATHS)
    closed += filter(os.path.exists, shared)
    closed += _list_late_git_paths(site)
    return {"allowWrite": [site.cache, *site.git_folders], "denyWrite": closed}


def _list_late_git_paths(site: SandboxSite) -> list[str]:
    """Return the shared paths that must be created before they can be closed. Those of folders end with a slash."""
    common = site.common_git_folder
    if f"{common}/reftable" in site.git_folders:
        return [f"{common}/sot-tui/"]
    return [f"{common}/{name}" for name in ("sot-tui/", "refs/sot-tui/", "packed-refs")]


def _create_late_git_paths(site: SandboxSite) -> None:
    for path in _list_late_git_paths(site):
        if path.endswith("/"):
            os.makedirs(path, exist_ok=True)
        elif not os.path.exists(path):
            open(path, "ab").close()


def _remove_placeholders(site: SandboxSite) -> None:
    """Remove the placeholders that a killed sandbox has left, which would otherwise land with the work.

    They are empty and read-only, and git checks out no such file.
    """
    for folder in {site.root, site.cwd}:
        for name in (*glob(".*", root_dir=folder), *glob(".claude/*", root_dir=folder)):
            path = f"{folder}/{name}"
            status = os.lstat(path)
            is_placeholder = status.st_mode == stat.S_IFREG | 0o444 and not status.st_size
            if is_placeholder and not os.path.islink(os.path.dirname(path)):
                os.unlink(path)


def _write_variables_script(site: SandboxSite, cache: str, users_script: str | None) -> None:
    lines = [f". {shlex.quote(users_script)}"] if users_script else []
    lines += (f"export {name}={shlex.quote(value)}" for name, value in build_cache_variables(cache).items())
    if site.git_folders:
        guard = GitGuard(site)
        lines += (
            f"export GIT_EXEC_PATH={shlex.quote(guard.programs)}",
            'export PATH="$GIT_EXEC_PATH:$PATH"',
            # Claude Code has parameters of its own, and git accepts no space before the first.
            'export GIT_CONFIG_PARAMETERS="${GIT_CONFIG_PARAMETERS:+$GIT_CONFIG_PARAMETERS }"'
            + shlex.quote(guard.parameter),
        )
    with open(f"{cache}.sh", "wb") as file:
        file.write(os.fsencode("\n".join(lines)))


def _try_bubblewrap(environ: Mapping[str, str]) -> None:
    """Claude Code runs each command in a second user namespace, inside that of bubblewrap."""
    try:
        run_trial((*_BUBBLEWRAP, *_INNER_NAMESPACE, "true"), environ)
    except RefusedError as error:
        raise RefusedError(f"{_NO_NAMESPACES} ({error.message})") from error
