"""Finds the files of a checkout that this machine's git settings include, or name as commands.

With these settings in `.git/config`, `team.gitconfig` is included, `tools/strip.py` is a command that git runs by
itself, and all of `scripts/git` is hooks:

    [include]          path = ../team.gitconfig
    [filter "strip"]   clean = python3 tools/strip.py
    [core]             hooksPath = scripts/git

Raises RefusedError if the settings cannot be read.
"""

import os
import re
import shlex
from collections.abc import Iterable
from contextlib import suppress

from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.git import repos, runner
from sot_tui.git.untrusted.runnable_files import normalize_name

_INCLUDE = re.compile(r"include\.path|includeif\..*\.path")
_RUN_UNASKED = re.compile(
    r"filter\..+\.(clean|smudge|process)|merge\..+\.driver|lfs\.(extension\..+\.(clean|smudge)|customtransfer\..+)"
    r"|core\.(sshcommand|askpass|gitproxy|alternaterefscommand)|credential\.(.+\.)?helper|gpg\.(.+\.)?program"
)
"""The commands that even our own git commands may start, since we cannot do without them."""
_RUN_BY_USER = re.compile(
    r"alias\..+|pager\..+|.+\.(cmd|command|textconv|editor)|diff\.external|core\.(pager|fsmonitor)"
    r"|interactive\.difffilter|sot-tui\.(setup|check|teardown)"
)
_MAX_LINKS = 40


class GitSetting(Record):
    file: str
    """Empty if it comes from the environment."""
    key: str
    value: str

    @property
    def runs_unasked(self) -> bool:
        return bool(self.value and _RUN_UNASKED.fullmatch(self.key))

    @property
    def included_file(self) -> str | None:
        if not _INCLUDE.fullmatch(self.key):
            return None
        return os.path.join(os.path.dirname(self.file), os.path.expanduser(self.value))

    def list_words(self) -> list[str]:
        """Return all that may be the name of a file in a command, also inside quotes and after `=`."""
        words = re.findall(r"[^\s\"'`;|&<>(){}=!$]+", self.value)
        with suppress(ValueError):
            words += shlex.split(self.value.removeprefix("!"))
        return [self.value, *words]


class CheckoutSettings:
    """The git settings of the checkout `top`, with those of every included file, whether it applies now or not.

    The paths that it returns are relative to `top` and normalized. The empty path is `top` itself.
    """

    def __init__(self, top: str) -> None:
        self.top = os.path.realpath(top)
        self.settings = self._read()
        read_files = set()
        for setting in self.settings:  # the list grows
            file = setting.included_file
            if file and os.path.isfile(file) and os.path.realpath(file) not in read_files:
                read_files.add(os.path.realpath(file))
                self.settings += self._read("--file", file)

    def _read(self, *source: str) -> list[GitSetting]:
        listing = runner.read_git_entries(self.top, "config", *source, "-z", "--list", "--show-origin")
        settings = []
        for origin, entry in zip(listing[::2], listing[1::2], strict=True):
            kind, _, name = origin.partition(":")
            key, _, value = entry.partition("\n")
            settings.append(GitSetting(os.path.join(self.top, name) if kind == "file" else "", key, value))
        return settings

    def list_values(self, key: str) -> list[str]:
        return [setting.value for setting in self.settings if setting.key == key and setting.value]

    def has_driver(self, choice: str) -> bool:
        """Return whether an attribute such as `filter=lfs` makes git run a command here."""
        section = choice.replace("=", ".", 1)
        return any(item.runs_unasked and item.key.rpartition(".")[0] == section for item in self.settings)

    def list_settings_files(self) -> set[str]:
        """List the files that git reads settings from, or would if they existed."""
        usual = ("~/.gitconfig", f"{_get_user_folder()}/config", *self._list_own_attribute_files())
        files = {name for setting in self.settings for name in (setting.file, setting.included_file) if name}
        return self.locate([*usual, *files])

    def _list_own_attribute_files(self) -> list[str]:
        named = self.list_values("core.attributesfile")
        return [f"{repos.find_common_git_folder(self.top)}/info/attributes", f"{_get_user_folder()}/attributes", *named]

    def read_own_attributes(self) -> bytes:
        """Return the user's attributes that are in no `.gitattributes`. Raises OSError."""
        files = (os.path.join(self.top, os.path.expanduser(name)) for name in self._list_own_attribute_files())
        return b"\n".join(Disk().read(file) for file in files if os.path.isfile(file))

    def list_hook_folders(self) -> set[str]:
        return self.locate(self.list_values("core.hookspath"))

    def list_commands(self) -> list[GitSetting]:
        return [setting for setting in self.settings if setting.runs_unasked or _RUN_BY_USER.fullmatch(setting.key)]

    def list_named_files(self, command: GitSetting) -> set[str]:
        words = command.list_words()
        # What is left of `$(git rev-parse --show-toplevel)/tools/x` starts with a slash.
        names = [*words, *(word.lstrip("/") for word in words)]
        return self.locate(name for name in names if not os.path.isdir(os.path.join(self.top, name)))

    def locate(self, paths: Iterable[str]) -> set[str]:
        """Return those of the paths that are in the checkout, with every link on the way to them."""
        top = normalize_name(self.top).rstrip("/") + "/"
        steps = (step for path in paths for step in _follow_links(os.path.join(self.top, os.path.expanduser(path))))
        folders = (normalize_name(step) + "/" for step in steps)
        return {folder.removeprefix(top).removesuffix("/") for folder in folders if folder.startswith(top)}


def _get_user_folder() -> str:
    return f"{os.environ.get('XDG_CONFIG_HOME') or '~/.config'}/git"


def _follow_links(path: str) -> list[str]:
    """Return each symlink that the system follows on its way to an absolute path, and then the real path."""
    links: list[str] = []
    reached = "/"
    parts = path.split("/")
    while parts:
        step = os.path.normpath(os.path.join(reached, parts.pop(0)))
        if os.path.islink(step) and len(links) < _MAX_LINKS:
            links.append(step)
            parts[:0] = os.path.join(reached, os.readlink(step)).split("/")
            step = "/"
        reached = step
    return [*links, reached]


def is_inside(path: str, folder: str) -> bool:
    """Return whether a relative path is `folder` or below it. Everything is inside the empty path."""
    return not folder or f"{path}/".startswith(f"{folder}/")


def affects(changed: str, path: str) -> bool:
    """Return whether a change decides what is at `path`: it is that file, or a link in place of a folder above it."""
    return is_inside(path, changed)
