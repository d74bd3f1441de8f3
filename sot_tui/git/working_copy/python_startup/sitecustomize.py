"""Makes any Python that starts in a worktree import that worktree's code, wherever the project is installed from.

An editable install names one checkout, and a Makefile or script can reach it through any environment. So imports are
redirected inside the interpreter. This file runs in the project's Python (3.7 or newer), and cannot import sot-tui.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec

CHECKOUTS_VARIABLE = "SOT_CHECKOUTS"
"""The worktree, and then the repository's other checkouts, one on each line."""
_PIP_WRITES = frozenset({"install", "uninstall"})
_PIP_WRITES_ELSEWHERE = ("--python", "--target", "-t", "--prefix", "--dry-run")


def is_inside(path: str, folder: str) -> bool:
    return f"{path}/".startswith(f"{folder}/")


def find_other_checkout(path: str, own: str, others: Sequence[str]) -> str:
    """Return the one of `others` that holds a real path, or "". Checkouts can be nested, so the innermost counts."""
    holder = max((top for top in (own, *others) if is_inside(path, top)), key=len, default=own)
    return "" if holder == own else holder


def has_install_from(site: str, own: str, others: Sequence[str]) -> bool:
    """Return whether a site-packages folder has a package that was installed from another checkout."""
    import re  # noqa: PLC0415  (every Python in a worktree would pay for it)
    from urllib.parse import unquote  # noqa: PLC0415  (as above)

    for name in os.listdir(site) if os.path.isdir(site) else ():
        path = f"{site}/{name}/direct_url.json" if name.endswith(".dist-info") else f"{site}/{name}"
        if path.endswith((".pth", ".egg-link", "_finder.py", "/direct_url.json")) and os.access(path, os.R_OK):
            with open(path, "rb") as file:
                named = re.findall(r"""(?m)(?:^|file://|['"])(/[^'"\r\n]+)""", unquote(os.fsdecode(file.read())))
            if any(find_other_checkout(os.path.realpath(item), own, others) for item in named if "/lib/py" not in item):
                return True
    return False


class OwnCodeFinder:
    """An import hook that replaces a top-level module of another checkout by the worktree's own."""

    def __init__(self, own: str, others: Sequence[str]) -> None:
        self._own = own
        self._others = others
        self._searching: set[str] = set()

    def redirect(self, path: str) -> str:
        """Return the worktree's counterpart of a source path in another checkout. Any other path is unchanged."""
        real = os.path.realpath(path)
        other = find_other_checkout(real, self._own, self._others)
        is_library = "/site-packages" in real or is_inside(real, os.path.dirname(os.__file__))
        return self._own + real[len(other) :] if other and not is_library else path

    def find_spec(self, name: str, path: object = None, _target: object = None) -> ModuleSpec | None:
        """Let the other finders locate a top-level module, and redirect what they find.

        Submodules follow by themselves.
        """
        if path is not None or name in self._searching:  # another hook may delegate as this one does
            return None
        self._searching.add(name)
        try:
            if name == "pip":
                self._refuse_to_change_users_environment()
            specs = (finder.find_spec(name, None) for finder in sys.meta_path if hasattr(finder, "find_spec"))
            spec = next(filter(None, specs), None)
            return self._redirect_spec(spec) if spec else None
        finally:
            self._searching.discard(name)

    def _redirect_spec(self, spec: ModuleSpec) -> ModuleSpec | None:
        """Return a spec that loads the worktree's version of a module. Raises ModuleNotFoundError if it has none."""
        # A namespace package has no file, only folders to search.
        if not spec.has_location or not spec.origin:
            folders = list(spec.submodule_search_locations or ())
            redirected = [self.redirect(folder) for folder in folders]
            if redirected != folders:
                spec.submodule_search_locations = redirected
            return spec
        origin = self._find_source_of_installed_copy(spec.origin) or self.redirect(spec.origin)
        if origin == spec.origin:
            return spec
        if not os.path.exists(origin):
            raise ModuleNotFoundError(f"No module named {spec.name!r} in {self._own}", name=spec.name)
        from importlib.util import spec_from_file_location  # noqa: PLC0415  (rarely needed)

        return spec_from_file_location(spec.name, origin)

    def _find_source_of_installed_copy(self, origin: str) -> str:
        """Return the worktree's file for one that a plain `pip install .` copied from another checkout, or ""."""
        before, site, name = origin.rpartition("/site-packages/")
        if not site:
            return ""
        for source in (f"{self._own}/src/{name}", f"{self._own}/{name}"):
            if os.path.isfile(source) and has_install_from(before + site, self._own, self._others):
                return source
        return ""

    def _refuse_to_change_users_environment(self) -> None:
        """Exit if pip is about to change an environment that is in another checkout, or has an install from one.

        The worktree's own venv is allowed, and so is an overlay, which lies in a git folder.
        """
        if not _PIP_WRITES.intersection(sys.argv) or any(word.startswith(_PIP_WRITES_ELSEWHERE) for word in sys.argv):
            return
        prefix = os.path.realpath(sys.prefix)
        if is_inside(prefix, self._own) or "/.git/" in prefix:
            return
        sites = [path for path in sys.path if path.endswith("-packages") and is_inside(path, sys.prefix)]
        if find_other_checkout(prefix, self._own, self._others) or any(
            has_install_from(site, self._own, self._others) for site in sites
        ):
            sys.exit(f"sot-tui: {prefix} belongs to another checkout. Give this one its own: python3 -m venv .venv")


def _redirect_imports() -> None:
    """Point `sys.path` and editable installs at the worktree, and install the import hook."""
    own, *others = os.environ.get(CHECKOUTS_VARIABLE, "").split("\n")
    # Whoever changes to another checkout means to run it. Our own hooks never run a worktree's code.
    is_ours = os.path.basename(getattr(sys, "argv", [""])[0]) in {"sot-tui", "sotd"}
    if not others or is_ours or find_other_checkout(os.path.realpath("."), own, others):
        return
    finder = OwnCodeFinder(own, others)
    sys.path[:] = map(finder.redirect, sys.path)
    for name, module in list(sys.modules.items()):
        if name.startswith("__editable__"):  # setuptools also looks submodules up in this table
            mapping = getattr(module, "MAPPING", {})
            mapping.update({package: finder.redirect(path) for package, path in mapping.items()})
    sys.meta_path.insert(0, finder)


def _run_shadowed_sitecustomize() -> None:
    """Run the interpreter's own `sitecustomize`, which Homebrew's Python needs."""
    sys.path[:] = [path for path in sys.path if path != os.path.dirname(__file__)]
    ours = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ImportError:
        sys.modules[__name__] = ours


if __name__ == "sitecustomize":
    try:
        _run_shadowed_sitecustomize()
    finally:
        _redirect_imports()
