"""Reads a repository's guards, at home or in a copy, for the comparison in `fleet/planned/guards.py`.

Its functions raise SotError or OSError.
"""

from msgspec.structs import asdict

from sot_tui.fleet.planned.guards import ProjectGuards
from sot_tui.git import project as projects, repos
from sot_tui.git.working_copy import approval, question
from sot_tui.servers import settings
lazy from sot_tui.git.copies import ProjectCopy


def read_own_guards(project: str) -> ProjectGuards:
    recipe = question.get_recipe(projects.read_project_settings(project))
    return ProjectGuards(tuple(asdict(recipe).items()))


def read_guards_of_copy(folder: str, copy: ProjectCopy) -> ProjectGuards:
    common = repos.find_common_git_folder(folder)
    guards = read_own_guards(folder)
    return guards.replace(
        unapproved=tuple(key for key, value in guards.settings if not approval.is_approved(common, value)),
        chosen_there=tuple(
            key for key, _ in guards.settings if settings.was_edited_in_copy(folder, copy, f"sot-tui.{key}")
        ),
    )
