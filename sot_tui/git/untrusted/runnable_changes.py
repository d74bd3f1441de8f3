"""Finds every changed file of a landing that can run code on this machine. Raises RefusedError or OSError."""

import os

from sot_tui.git.merges import inspection
from sot_tui.git.untrusted import trees
from sot_tui.git.untrusted.git_settings import CheckoutSettings, affects, is_inside
from sot_tui.git.untrusted.runnable_files import GIT_HOOK, RunnableFiles, normalize_name


def classify_changes(top: str, old: str, new: str) -> dict[str, str]:
    """Return what each such file is, by its path. `top` is the checkout whose settings and files count."""
    table = RunnableFiles(os.environ)
    settings = CheckoutSettings(top)
    links = trees.read_link_targets(top, trees.list_entries(top, new))
    named = _name_paths_in_settings(settings)
    for path in settings.locate(table.list_referenced_paths(settings.top)) - {""}:
        if not table.classify(path):
            named.setdefault(path, "used by a hook or an agent")
    program_folders = settings.locate(os.get_exec_path())

    def classify(path: str) -> str | None:
        name = normalize_name(path)
        if name in named:
            return named[name]
        kinds = (kind for other, kind in named.items() if is_inside(name, other) or affects(name, other))
        return next(kinds, None) or table.classify(path)

    waiting = dict(links)
    while reached := [link for link in waiting if classify(link)]:  # a link may lead to further links
        for link in reached:
            target = os.path.join(os.path.dirname(link), waiting.pop(link)).replace("\0", "")
            for path in settings.locate([target]):
                named.setdefault(path, f"linked from {link}")

    found = {}
    for change in inspection.list_changed_paths(top, old, new):
        is_on_path = os.path.dirname(normalize_name(change.name)) in program_folders
        notes = (
            classify(change.name),
            "on your PATH" if is_on_path else "",
            f"link to {links[change.name]}" if change.name in links else "",
            "submodule" if change.mode == inspection.SUBMODULE_MODE else "",
        )
        if any(notes):
            found[change.name] = ", ".join(filter(None, notes))
    return found


def _name_paths_in_settings(settings: CheckoutSettings) -> dict[str, str]:
    named = dict.fromkeys(settings.list_settings_files(), "your git settings")
    for command in settings.list_commands():
        named |= dict.fromkeys(settings.list_named_files(command), f"run for {command.key}")
    return named | dict.fromkeys(settings.list_hook_folders(), GIT_HOOK)
