"""Builds the environment of a terminal's agent.

An agent inherits what the user's shell has, minus the variables that identify another agent or terminal, a service's
sockets and secrets, and sot-tui's per-process variables.
"""

import os
import re
from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.definition import AgentDefinition, expand_home
from sot_tui.base import paths
from sot_tui.base.program import install_folder as commands_folder
from sot_tui.base.records import Record
from sot_tui.engine.terminals.environment.agent_accounts import choose_account
from sot_tui.git import project_environment
from sot_tui.git.shell.running import COMMANDS_VARIABLE, NEW_VARIABLE, NO_TMUX_SERVER
from sot_tui.git.working_copy.build_folders import drop_worktree_builds
from sot_tui.git.working_copy.environment import WORKTREE_VARIABLES, count_own_path_entries
lazy from sot_tui.engine.terminals.row import Row

_NEVER_INHERITED = frozenset(
    {
        *(
            mark
            for definition in catalog.BUILT_IN.values()
            for mark in (*definition.marks, *definition.telltales, definition.session_variable)
        ),
        "NO_COLOR",
        # Set by a service manager for the daemon only.
        "NOTIFY_SOCKET",
        "WATCHDOG_USEC",
        "WATCHDOG_PID",
        "MAINPID",
        "INVOCATION_ID",
        "JOURNAL_STREAM",
        "SYSTEMD_EXEC_PID",
        # These identify another terminal, whose specific escape sequences the agent would then use.
        "TERM_PROGRAM",
        "TERM_PROGRAM_VERSION",
        "TERM_SESSION_ID",
        "TMUX",
        "TMUX_PANE",
        "STY",
        "WINDOW",
        "WINDOWID",
        "VTE_VERSION",
        "WT_SESSION",
        "COLORFGBG",
        "COLUMNS",
        "LINES",
        "PYTHONHOME",  # it would break our hooks
        COMMANDS_VARIABLE,
        NEW_VARIABLE,
    }
)

_NEVER_INHERITED_PREFIXES = ("STEWARD_", "LISTEN_", "TEXTUAL", "KITTY_", "ITERM_", "WEZTERM_", "GHOSTTY_", "ALACRITTY_")

_SHARED_SOT_VARIABLES = frozenset(
    {
        "SOT_SELF_HOST",
        "SOT_HOSTS",
        "SOT_RELAY_ENDPOINT",
        "SOT_BACKEND_LABEL",
        "SOT_LOCK_WAIT_SECS",
        "SOT_INBOX_LOCK_WAIT_SECS",
        "SOT_INBOX_READ_WAIT_SECS",
        "SOT_SEND_TIMEOUT",
        "SOT_COMM_TEST_HOST",
        "SOT_COMM_HOOKS",
        "SOT_TUI_BIN",
    }
)
"""The `SOT_*` variables shared by all sessions on this machine. All others are specific to one process."""

_SESSION_VARIABLES = (
    r"_|BASH_FUNC_|(?:SOT|XDG|DBUS|SSH|GPG|LC|GNOME|GTK|GDK|GDM|GIO|GJS|QT|KDE|KONSOLE|VSCODE|ZED|WARP|ZELLIJ|TMUX|MOSH"
    r"|WSL2?|WT|TILIX|ATUIN|P9K|PULSE"
    r"|DIRENV|MISE|NVM|FNM|CONDA|XPC|SYSTEMD|MEMORY_PRESSURE|HYPRLAND|XCURSOR|DESKTOP|MOTD|PAM|IM_CONFIG|VIRTUAL_ENV)_"
    r"|.*TERM|(?:PATH|HOME|USER|USERNAME|LOGNAME|SHELL|PWD|OLDPWD|SHLVL|LANG|LANGUAGE|MAIL|TMPDIR|PS1|ZELLIJ|GDMSESSION"
    r"|(?:WAYLAND_)?DISPLAY|XAUTHORITY|XMODIFIERS|SESSION_MANAGER|WINDOWPATH|MANAGERPID|COMMAND_MODE|SWAYSOCK|I3SOCK"
    r"|(?:USER_)?ZDOTDIR|WSLENV|SECURITYSESSIONID|LaunchInstanceID"
    r"|GIT_ASKPASS|BROWSER|CHROME_DESKTOP|ORIGINAL_XDG_\w+|\w+_(?:SESSION_ID|SESSION_KEY|PID|TTY|WINDOW|SSE_PORT))$"
)
"""These describe a login, a terminal or a shell's state."""
_ACCOUNT_VARIABLES = (
    r"(?:ANTHROPIC|OPENAI|AZURE|AWS|GOOGLE|GEMINI|CLAUDE_CODE_USE|COPILOT_PROVIDER)_"
    r"|(?:\w+_)?(?:KEY|TOKEN|SECRET|PASSWORD|BASE_URL|API_BASE|ENDPOINT|(?i:proxy))$"
)

_TERMINAL = {"TERM": "xterm-256color", "COLORTERM": "truecolor"}
"""The terminal type that a capsule emulates."""


class EngineLocations(Record):
    """The engine's paths and host name, which are passed to every agent that it starts."""

    home: str
    """The comm home."""
    host: str
    """The declared host name."""
    socket: str
    """The control socket; empty when there is none."""
    program: str
    """The folder that contains `sotd` and `sot-tui`."""
    path: str = ""
    """The daemon's own PATH, searched last for an agent's program."""


def make_engine_paths(home: str, host: str, socket: str) -> EngineLocations:
    return EngineLocations(home, host, socket, commands_folder())


def get_helper_scripts_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/bin"


def build_environment(
    row: Row,
    definition: AgentDefinition,
    environ: Mapping[str, str],
    engine_info: EngineLocations,
    project_env: Mapping[str, str] | None = None,
) -> dict[str, str]:
    source = project_env or drop_worktree_builds(project_environment.strip_other_project_variables(environ, row.root))
    own = WORKTREE_VARIABLES if project_env else ()
    inherited = {name: value for name, value in source.items() if name in own or is_inherited_variable(name)}
    # The user may start Claude Code manually in any row.
    inherited |= {
        name: expand_home(value, environ) for name, value in (*catalog.DEFAULT.environment, *definition.environment)
    }
    row_variables = {
        "SOT_SESSION": "1",
        "SOT_WORKSPACE": row.slug,
        "SOT_WORKSPACE_ID": row.id,
        "SOT_WORKSPACE_ROOT": row.root,
        "SOT_COMM_HOME": engine_info.home,
        "SOT_COMM_SELF_FILE": get_address_file_path(engine_info, row.id),
        "SOTD_BIN": f"{engine_info.program}/sotd",
        **_TERMINAL,
    }
    if engine_info.socket:
        row_variables["SOT_SOCKET"] = engine_info.socket
    if not definition.program and environ.get("TMUX"):
        # A shell that attached to the dashboard's own session would shrink it to the size of this pane, over and over.
        row_variables["TMUX"] = NO_TMUX_SERVER
    if row.agent_name:
        row_variables["SOT_COMM_NAME"] = row.agent_name
    inherited = choose_account(definition, inherited, row.account)
    local = f"{paths.home_folder(environ)}/.local/bin"
    searched = inherited.get("PATH", os.defpath)
    # Our own folders go last, as a fallback for rows with no other `sot-tui` or `comm-poll.sh`.
    ours = [
        folder
        for folder in (get_helper_scripts_folder(environ), engine_info.program)
        if folder not in searched.split(":")
    ]
    folders = searched.split(":")
    if local not in folders:  # after a worktree's own tools
        folders.insert(count_own_path_entries(project_env) if project_env else 0, local)
    return inherited | row_variables | {"PATH": ":".join([*folders, *ours]), "PWD": row.cwd}


def get_address_file_path(engine_info: EngineLocations, row_id: str) -> str:
    """Return the path of the file that stores an agent's mail address (the identity file)."""
    return f"{engine_info.home}/self/{engine_info.host}__{row_id}.txt"


def is_user_variable(name: str) -> bool:
    """Return whether a variable is the user's choice, and not part of their login or terminal."""
    return is_inherited_variable(name) and not re.match(_SESSION_VARIABLES, name)


def may_choose_account(name: str) -> bool:
    return is_user_variable(name) and bool(re.match(_ACCOUNT_VARIABLES, name))


def is_inherited_variable(name: str) -> bool:
    if name.startswith("SOT_"):
        return name in _SHARED_SOT_VARIABLES
    return name not in _NEVER_INHERITED and not name.startswith(_NEVER_INHERITED_PREFIXES)
