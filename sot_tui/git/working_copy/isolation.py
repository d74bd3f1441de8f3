"""Finds the ways in which a project's command would still reach another checkout, despite its environment.

A check that would run another checkout's code is refused, and so is a command that would install into the user's own
venv or `node_modules`. Each function returns the cause and its remedy, or "".
"""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
lazy import shutil

from sot_tui.git import runner
from sot_tui.git.working_copy.environment import VENV_FOLDERS, WorkingCopy
from sot_tui.git.working_copy.python_environments import is_python_environment
from sot_tui.git.working_copy.python_startup.sitecustomize import is_inside

_MAX_SCRIPT_BYTES = 1 << 18
_PATH = r"""['"]?((?<=")/[^"\n]+|(?<=')/[^'\n]+|(?<![\w.)}])/[^\s'";&|():]+)"""
_CHANGES_FOLDER = r"(?:\bcd|\bpushd|\b(?:make|pnpm|go) -C|--(?:prefix|project|directory|dir|cwd|manifest-path))[ =]+"
_DROPS_PYTHONPATH = (
    r"PYTHONPATH ?:?=(?![^\n;&]*\$[{(]?PYTHONPATH)|(?:unset|-u) PYTHONPATH|env -i|python\S* (?:-\w )*-\w?[IE]"
)
_INSTALLS = {
    **dict.fromkeys(VENV_FOLDERS, r"\b(?:pip[\d.]*|poetry|pdm)\b[^;&|\n]* (?:install|sync)\b|\buv (?:sync|run|venv)\b"),
    "node_modules": r"\b(?:npm|pnpm|yarn|bun) (?:ci|i|install|add)\b",
}
_INSTALLS_INTO_NAMED = (
    rf"""{_PATH}/bin/(?:pip[\d.]*['"]?|python[\d.]*['"]? -m pip)(?: -\S+)* install""",
    rf"{_PATH}/bin/activate\b.*\b(?:pip[\d.]*|poetry) (?:install|sync)",
    rf"(?:uv pip (?:install|sync)[^;&|]* (?:--python|-p)[ =]|UV_PROJECT_ENVIRONMENT=){_PATH}",
)
_RECIPES = {"make": "Makefile", "just": "justfile"} | dict.fromkeys(("npm", "pnpm", "yarn"), "package.json")


def find_shared_install(copy: WorkingCopy, command: str, environ: Mapping[str, str]) -> str:
    """Say how a command would install into an environment outside its worktree."""
    text = _expand_variables(command, environ)
    for pattern in _INSTALLS_INTO_NAMED:
        for path in re.findall(pattern, text):
            folder = os.path.realpath(path.partition("/bin/")[0])
            if is_python_environment(folder) and not is_inside(folder, copy.top):
                return f"it would install into your {folder}. Make it create a .venv in the worktree"
    for name, installs in _INSTALLS.items():
        folder = os.path.realpath(f"{copy.top}/{name}")
        links_it = re.search(rf"\bln -\w*s[^;&|]*/{re.escape(name)}(?![/\w])", text)
        if re.search(installs, text) and (links_it or not is_inside(folder, copy.top)):
            return f"it would install into your own {name} through a link. Neither copy nor link {name}"
    return ""


def find_foreign_code(copy: WorkingCopy, command: str, environ: Mapping[str, str]) -> str:
    """Say how a check would run another checkout's code. Raises OSError or RefusedError if that cannot be told.

    The ways are: a path in the command or its scripts, a linked Node package, a path in a manifest, and a dropped
    PYTHONPATH where another checkout's install is in reach.
    """
    text = _expand_variables(_read_command_and_scripts(copy.top, command), environ)
    names = runner.read_git_entries(copy.top, "ls-tree", "-r", "-z", "--name-only", "HEAD")
    cause = _find_named_source(copy, _expand_variables(command, environ), text, names)
    if cause:
        return cause
    manifests = [name for name in names if name.endswith(("package.json", "go.mod", "Cargo.toml"))]
    for link in _iter_node_packages(copy.top, manifests, environ):
        real = os.path.realpath(link)
        other = copy.find_other_checkout(real)
        if other and "/node_modules/" not in real.removeprefix(other):
            name = link.removeprefix(f"{copy.top}/")
            return f"{name} is a link to {real}, so it would test that code. Install the packages in the set-up"
    for name in (*manifests, "go.work", ".cargo/config.toml"):
        for path in filter(copy.find_other_checkout, re.findall(_PATH, _read_text(f"{copy.top}/{name}"))):
            if not is_python_environment(path.partition("/bin/")[0]):
                return f"{name} names {path}, so it would test that code. Use a relative path"
    return _find_unredirected_install(copy, text, environ)


def predict_refusal(main: str, setup: str, check: str, home: str) -> str:
    """Say why a set-up or check would be refused in every worktree of `main`, by what the command itself names.

    There is no worktree yet, so a cause that lies in its files or its variables shows only when the command runs.
    """
    copy = WorkingCopy(top=f"{os.devnull}/worktree", git_folder="", others=(os.path.realpath(main),))
    environ = {"HOME": home, "PATH": ""}
    for name, command in (("set-up", setup), ("check", check)):
        cause = find_shared_install(copy, command, environ)
        if cause:
            return f"The {name} would be refused: {cause}"
    if not check.strip():
        return ""
    text = _expand_variables(_read_command_and_scripts(main, check), environ)
    names = runner.read_git_entries(main, "ls-files", "-z") if os.path.lexists(f"{main}/.git") else []
    cause = _find_named_source(copy, _expand_variables(check, environ), text, names)
    cause = cause or _find_unredirected_install(copy, text, environ)
    return f"The check would be refused: {cause}" if cause else ""


def _find_unredirected_install(copy: WorkingCopy, text: str, environ: Mapping[str, str]) -> str:
    if re.search(_DROPS_PYTHONPATH, text):  # imports are then not redirected
        for environment in filter(copy.has_foreign_install, _list_python_environments(copy.top, text, environ)):
            return (
                f"it drops PYTHONPATH, so {environment} could import another checkout. "
                "Keep $PYTHONPATH, or create a .venv in the set-up"
            )
    return ""


def _find_named_source(copy: WorkingCopy, command: str, scripts: str, tracked: list[str]) -> str:
    """Say which path of another checkout's tracked files a command names, or its scripts work in."""
    paths = re.findall(_PATH, re.sub(rf"\bgit -C {_PATH}", "", command))
    for path in paths + re.findall(rf"(?:{_CHANGES_FOLDER}|(?:PYTHON|NODE_)PATH=){_PATH}", scripts):
        other = copy.find_other_checkout(path)
        if other:
            inner = os.path.realpath(path).removeprefix(other)
            if any(is_inside(f"/{name}", inner) for name in tracked):
                return f"it would test {path}, not the result. Use a relative path"
    return ""


def _expand_variables(text: str, environ: Mapping[str, str]) -> str:
    text = re.sub(r"(?<![\w/])~(?=/)", "$HOME", text)
    return re.sub(r"\$(?![{(]?PYTHONPATH)[{(]?(\w+)[})]?", lambda match: environ.get(match[1], match[0]), text)


def _read_text(path: str) -> str:
    if not os.path.isfile(path):
        return ""
    with open(path, "rb") as file:
        return os.fsdecode(file.read(_MAX_SCRIPT_BYTES)).replace("\0", " ")


def _read_command_and_scripts(top: str, command: str) -> str:
    """Return a command together with the shell scripts and recipe files that it names, without their comments."""
    texts = [command]
    for word in dict.fromkeys(re.findall(r"[\w./-]+", command)):
        with suppress(PermissionError):
            text = _read_text(os.path.join(top, _RECIPES.get(word, word)))
            if word in _RECIPES or word.endswith(".sh") or re.match(r"#!.*sh\b", text):
                texts.append(re.sub(r"(?m)^\s*#.*", "", text))
    return "\n".join(texts)


def _iter_node_packages(top: str, manifests: list[str], environ: Mapping[str, str]) -> Iterator[str]:
    """Yield the path of each package that Node could load by name."""
    folders = {os.path.join(top, os.path.dirname(name), "node_modules") for name in ("", *manifests)}
    pending = sorted(filter(os.path.isdir, folders.union(environ.get("NODE_PATH", "").split(":"))))
    while pending:
        with os.scandir(pending.pop()) as entries:
            for entry in entries:
                if entry.name.startswith("@") and entry.is_dir():
                    pending.append(entry.path)
                elif entry.is_symlink():
                    yield entry.path


def _list_python_environments(top: str, text: str, environ: Mapping[str, str]) -> list[str]:
    """List the environments that a command names, or gets by default."""
    default = filter(None, (shutil.which(name, path=environ.get("PATH")) for name in ("python", "python3", "pytest")))
    folders = [path.partition("/bin/")[0] for path in (*re.findall(_PATH, text), *default)]
    return [*folders, *(f"{top}/{name}" for name in VENV_FOLDERS), f"{environ.get('HOME', '')}/.local"]
