"""Decides whether a server's commits can be checked out, or taken back, without running anything of its choosing.

Hooks can be switched off for one command. Filters cannot, or the files would be wrong, and every later `git status`
runs them too, including the dashboard's. So a checkout is refused if it would change what git runs. Raises RefusedError
or OSError.
"""

import os
import re
from collections.abc import Iterable, Iterator

from sot_tui.base.disk import Disk
from sot_tui.git.merges import inspection
from sot_tui.git.untrusted import trees
from sot_tui.git.untrusted.git_settings import CheckoutSettings, GitSetting, affects, is_inside
from sot_tui.git.untrusted.runnable_files import normalize_name

_PROJECT_RUNNERS = re.compile(
    r"g?make|just|task|rake|npm|npx|pnpm|pnpx|yarn|bunx?|deno|uv|poetry|pipenv|pdm|hatch|pixi|tox|nox|bundle|composer"
    r"|cargo|go|gradlew?|mvnw?|bazel(isk)?|dotnet|mix|stack|cabal|nix(-shell)?|direnv|mise|devbox"
)
"""Programs that take what they run from the project, so that any file may decide it."""
_PYTHON_WITHOUT_SCRIPT = re.compile(r"python[\d.]*[\"']?(\s+-[^\sIP]+)*?\s+(-[^\sIP]*[mc]|-(\s|$))")
"""With `-m`, `-c` or `-`, Python looks for every module in the current folder first."""
_TOP_MODULE = re.compile(r"([^/.]+)(/__init__)?(\.[^/]+)?\.(py|pyc|so)")
_LFS = "filter=lfs"
_SCRIPT_SUFFIXES = (".sh", ".bash", ".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".pl")
_SCRIPT_BYTES = 1 << 20


def find_hazard(top: str, old: str, new: str) -> str | None:
    """Return why the checkout `top` must not move between our commit `old` and a server's `new`, in either direction.

    The reason is a clause such as "changes tools/strip.py, which git runs here for filter.strip.clean".
    """
    return next(_Move(top, old, new).iter_hazards(), None)


class _Move:
    def __init__(self, top: str, old: str, new: str) -> None:
        self._top = top
        self._settings = CheckoutSettings(top)
        self._changes = [(normalize_name(item.name), item) for item in inspection.list_changed_paths(top, old, new)]
        self._old = trees.list_entries(top, old)
        self._new = trees.list_entries(top, new)
        own_rules = trees.parse_chosen_drivers(self._settings.read_own_attributes())
        self._usual_drivers = trees.list_chosen_drivers(top, self._old) | own_rules

    def iter_hazards(self) -> Iterator[str]:
        for name in self._list_changes_to(self._settings.list_settings_files()):
            yield f"changes {name}, from which git takes settings here"
        for command in self._settings.settings:
            if command.runs_unasked:
                for name in self._iter_changes_to_command(command):
                    yield f"changes {name}, which git may run here for {command.key}"
        yield from self._iter_driver_hazards()
        for name in self._iter_programs_on_path():
            yield f"changes {name}, which is a program on your PATH"
        for name in self._iter_changes_in_git_folders():
            yield f"changes {name}, in a folder that git would take for a repository with settings of its own"

    def _list_changes_to(self, paths: set[str]) -> list[str]:
        return [change.name for name, change in self._changes if any(affects(name, path) for path in paths)]

    def _iter_changes_to_command(self, command: GitSetting) -> Iterator[str]:
        scripts = self._read_scripts(command)
        yield from self._list_changes_to(set(scripts))
        # A script may load what lies beside it. At the top, that would be the whole project.
        folders = {os.path.dirname(path) for path, text in scripts.items() if text is not None}
        for folder in folders - {""}:
            yield from (change.name for name, change in self._changes if is_inside(name, folder))
        if not self._is_filter_in_use(command):
            return
        code = "\n".join(filter(None, (command.value, *scripts.values())))
        has_python_at_top = any(text and "/" not in path and _is_python(path, text) for path, text in scripts.items())
        if has_python_at_top or _PYTHON_WITHOUT_SCRIPT.search(code):
            yield from self._iter_changes_to_modules(code)
        if any(_PROJECT_RUNNERS.fullmatch(os.path.basename(word)) for word in command.list_words()):
            yield from (change.name for _, change in self._changes)

    def _is_filter_in_use(self, command: GitSetting) -> bool:
        kind, _, name = command.key.rpartition(".")[0].partition(".")
        return kind == "filter" and f"filter={name}" in self._usual_drivers

    def _read_scripts(self, command: GitSetting) -> dict[str, str | None]:
        """Return the paths that a command names, and that its scripts name in turn. Each script has its text."""
        tracked = {normalize_name(entry.path): entry.path for entry in self._old}
        scripts: dict[str, str | None] = {}
        waiting = [command]
        while waiting:
            caller = waiting.pop()
            for path in self._settings.list_named_files(caller) - scripts.keys():
                file = os.path.join(self._top, tracked.get(path, path))
                may_be_code = caller is command or path.endswith(_SCRIPT_SUFFIXES) or os.access(file, os.X_OK)
                scripts[path] = None
                if may_be_code and os.path.isfile(file):
                    text = _read_script(file)
                    scripts[path] = text
                    waiting.append(command.replace(value=text))
        return scripts

    def _iter_changes_to_modules(self, code: str) -> Iterator[str]:
        """Yield the changes to the modules that `code` names, and new modules, which could stand in for any import."""
        words = set(re.findall(r"\w+", normalize_name(code)))
        for name, change in self._changes:
            is_new = change.old_mode == inspection.ABSENT_MODE
            is_top_link = change.mode == trees.LINK_MODE and "/" not in name
            is_named = re.split(r"[/.]", name)[0] in words and name.endswith((".py", ".pyc", ".so"))
            if is_named or is_top_link or (is_new and _TOP_MODULE.fullmatch(name)):
                yield change.name

    def _iter_driver_hazards(self) -> Iterator[str]:
        chosen = trees.list_chosen_drivers(self._top, self._new)
        for choice in sorted(chosen - self._usual_drivers):
            if self._settings.has_driver(choice):
                yield f"sets {choice} in a .gitattributes, which makes git run a command that this project did not use"
        if self._settings.has_driver(_LFS):
            for name in self._list_changes_to({".lfsconfig"}):
                yield f"changes {name}, which tells Git LFS where to connect"

    def _iter_programs_on_path(self) -> Iterator[str]:
        folders = self._settings.locate(os.get_exec_path())
        yield from self._list_changes_to(folders)
        for name, change in self._changes:
            is_program = change.mode in {trees.EXECUTABLE_MODE, trees.LINK_MODE}
            if is_program and os.path.dirname(name) in folders:
                yield change.name

    def _iter_changes_in_git_folders(self) -> Iterator[str]:
        for folder in _list_git_folders(entry.path for entry in self._new):
            yield from (change.name for name, change in self._changes if is_inside(name, folder))


def _read_script(file: str) -> str:
    """Return "" for a compiled program."""
    data = Disk().read(file) if os.path.getsize(file) <= _SCRIPT_BYTES else b""
    return "" if b"\0" in data else os.fsdecode(data)


def _is_python(path: str, text: str) -> bool:
    return path.endswith(".py") or "python" in text.partition("\n")[0]


def _list_git_folders(files: Iterable[str]) -> list[str]:
    """List the folders that git, started in them, could take for a repository. At the top, `.git` goes first."""
    paths = [normalize_name(path) for path in files]
    with_head = [os.path.dirname(path) for path in paths if path.endswith("/head")]
    return [
        folder
        for folder in with_head
        if any(is_inside(path, f"{folder}/{name}") for path in paths for name in ("refs", "commondir"))
    ]
