"""The evening before the demo's night: its project as a real repository, with the tasks in a file.

The engine plans that list and runs the project's check, as it does for a user.
"""

import json
import os
import sys
from contextlib import chdir
from pathlib import Path
from unittest.mock import patch

from sot_tui.agents.permission_modes import USUAL
from sot_tui.engine.planned import obstacles, stay_awake
from sot_tui.git import repos, runner
from sot_tui.git.working_copy import approval
from sot_tui.spawn import start_defaults
from tests.support.screens.night import Night
from tools.demo_night import CHECK, FILES, PROJECT, TASKS
from tools.pictures.day_data import SampleData

LIST_FILE = "TODO.md"


def prepare_evening(sample_data: SampleData) -> None:
    """Leave one thing for the plan to warn of: in its usual mode, the agent would stop to ask for permission."""
    home = Path.home().resolve()
    project = home / "src" / PROJECT
    _create_project(project)
    _install_agents(home)
    _configure_agent(home, project)
    start_defaults.save_passed_trial(sample_data.home, os.environ, str(project), f"claude {USUAL}")
    sample_data.scene = Night(tasks=())
    sample_data.exit_stack.enter_context(chdir(project))
    # The answers to these depend on the real machine. This one stays awake, and starts the daemon when it boots.
    sample_data.exit_stack.enter_context(patch.object(stay_awake, "can_prevent_sleep", return_value=True))
    sample_data.exit_stack.enter_context(patch.object(obstacles, "_examine_machine", return_value=()))


def _create_project(project: Path) -> None:
    (Path.home() / ".gitconfig").write_text("[user]\nname = Anna\nemail = anna@example.com\n", encoding="utf-8")
    task_list = "".join(f"- [ ] {task.text}\n" for task in TASKS)
    for name, text in (FILES | {LIST_FILE: task_list}).items():
        file = project / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")
    for command in ("init", "symbolic-ref HEAD refs/heads/main", "add .", "commit -m Start"):
        runner.run_git(str(project), *command.split())
    runner.run_git(str(project), "config", "sot-tui.check", CHECK)
    approval.approve(repos.find_common_git_folder(str(project)), CHECK)


def _install_agents(home: Path) -> None:
    """Put agents that do nothing first on the PATH. A plan only looks for the programs.

    It offers more keys if there is a second one, so with only one the picture would depend on what the machine has.
    """
    bin_folder = home / "bin"
    bin_folder.mkdir()
    for name in ("claude", "codex"):
        (bin_folder / name).write_text("#!/bin/sh\n", encoding="utf-8")
        (bin_folder / name).chmod(0o755)
    folders = (str(bin_folder), os.path.dirname(sys.executable), os.environ.get("PATH", os.defpath))
    os.environ["PATH"] = os.pathsep.join(folders)
    os.environ["SHELL"] = "/bin/sh"


def _configure_agent(home: Path, project: Path) -> None:
    """Have Claude Code trust the project, and ask before it edits."""
    state = {"projects": {str(project): {"hasTrustDialogAccepted": True}}, "hasSeenAutoDefaultNudge": True}
    (home / ".claude.json").write_text(json.dumps(state), encoding="utf-8")
    settings = {"permissions": {"defaultMode": "default"}}
    (home / ".claude").mkdir(exist_ok=True)
    (home / ".claude" / "settings.json").write_text(json.dumps(settings), encoding="utf-8")
