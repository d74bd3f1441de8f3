"""Stands in for the user who has approved a project's commands, without which a script does not run them."""

import os
from unittest import mock

from sot_tui.git import project, repos
from sot_tui.git.working_copy import approval


def approve_commands(folder, environ=None):
    """Approve a repository's present set-up, check and teardown, for the user whose environment is `environ`."""
    settings = project.read_project_settings(str(folder))
    common = repos.find_common_git_folder(str(folder))
    with mock.patch.dict(os.environ, environ or {}, clear=bool(environ)):
        for command in filter(None, (settings.setup, settings.check, settings.teardown)):
            approval.approve(common, command)
