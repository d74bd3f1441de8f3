"""Builds the arguments that run Codex in its own sandbox, and tests that the sandbox works on this machine.

Codex asks for approval before it runs a command outside the sandbox. `doors/server_companion.py` declines for the
user.
"""

import json
import os
from collections.abc import Mapping
lazy from tempfile import TemporaryDirectory

from sot_tui.agents import codex
from sot_tui.agents.adapters import permissions
from sot_tui.agents.sandboxes.caches import build_cache_variables
from sot_tui.agents.sandboxes.git_guard import GitGuard
from sot_tui.agents.sandboxes.interface import AgentSandbox, SandboxSite, run_trial
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
lazy from sot_tui.agents.definition import Argv

_SECTION = "sandbox_workspace_write"
"""The section of Codex's settings that configures the sandbox."""
_WORKSPACE_WRITE = ("-c", 'sandbox_mode="workspace-write"')
_NO_TEMPORARY_FOLDERS = ("-c", f"{_SECTION}.exclude_slash_tmp=true", "-c", f"{_SECTION}.exclude_tmpdir_env_var=true")


class CodexSandbox(AgentSandbox):
    table = codex.TABLE
    mode = (*_WORKSPACE_WRITE, "-c", 'approval_policy="on-request"')  # as settings, so that its server gets them too
    settings = (
        *("-c", f"{_SECTION}.network_access=false"),  # the network includes the control socket
        *("-c", 'approvals_reviewer="user"'),  # a reviewing model could let a command out
    )
    # With a local option there is no server, so nothing would answer for the user.
    conflicts = (
        "-s --sandbox -c=default_permissions --config=default_permissions -p --profile --yolo "
        f"--dangerously-bypass-approvals-and-sandbox --approve-for-me {codex.TABLE.options.local}"
    )
    advice = "Your commands run in a sandbox, without a network. Every request to escalate one is declined."
    way_out = (
        "Its sandbox allows no port, socket or download. Try Claude Code. If the tests only need ports or sockets of "
        "their own, go ahead with two tries, since our own check allows those"
    )

    def complete(self, setup: Argv, site: SandboxSite, environ: Mapping[str, str]) -> Argv:
        folders = [site.root, *site.git_folders]
        if site.cache:
            folders.append(site.cache)
            variables = build_cache_variables(site.cache) | _build_git_variables(site, environ)
            for name, value in variables.items():
                setup += ("-c", f"shell_environment_policy.set.{name}={json.dumps(value, ensure_ascii=False)}")
        writable = json.dumps(folders, ensure_ascii=False)
        exclusions = _NO_TEMPORARY_FOLDERS if _is_anything_in_temporary_folder(site, environ) else ()
        # A resumed conversation gets no mode among its own arguments, but its server needs this one.
        return (*setup, *_WORKSPACE_WRITE, *exclusions, "-c", f"{_SECTION}.writable_roots={writable}")

    def prepare(self, site: SandboxSite, environ: Mapping[str, str]) -> None:
        if site.git_folders:
            GitGuard(site).write_files(environ)

    def try_out(self, program: str, environ: Mapping[str, str], project: str) -> None:
        profile = permissions.read_codex_permission_profile(environ, project)
        if profile and not profile.startswith(":"):  # a built-in profile denies no file
            raise RefusedError("it would replace your own permission profile")
        options = (*self.settings, *_NO_TEMPORARY_FOLDERS, *_WORKSPACE_WRITE)
        script = "touch inside; touch ../outside; exit 0"
        with TemporaryDirectory() as folder:
            work = f"{folder}/work"
            os.mkdir(work)
            run_trial((program, "sandbox", *options, "--", "/bin/sh", "-c", script), environ, work)
            if not os.path.exists(f"{work}/inside"):
                raise RefusedError("a command could not write in its own folder")
            if os.path.exists(f"{folder}/outside"):
                raise RefusedError("a command could write where it was forbidden")


def _build_git_variables(site: SandboxSite, environ: Mapping[str, str]) -> dict[str, str]:
    if not site.git_folders:
        return {}
    guard = GitGuard(site)
    return {
        "PATH": f"{guard.programs}:{environ['PATH']}",
        "GIT_EXEC_PATH": guard.programs,
        "GIT_CONFIG_PARAMETERS": f"{environ.get('GIT_CONFIG_PARAMETERS', '')} {guard.parameter}".lstrip(),
    }


def _is_anything_in_temporary_folder(site: SandboxSite, environ: Mapping[str, str]) -> bool:
    """Return whether write access to the temporary folders would expose the home folder, git's files or our state."""
    ours = (paths.tui_state_folder(environ), environ.get("SOT_COMM_HOME", ""))
    folders = filter(None, (*site.git_folders, paths.home_folder(environ), *ours))
    temporary = tuple(f"{os.path.realpath(folder)}/" for folder in ("/tmp", environ.get("TMPDIR") or "/tmp"))  # noqa: S108
    return any(os.path.realpath(folder).startswith(temporary) for folder in folders)
