#!/usr/bin/env python3
"""`make install` and `make uninstall`: link this virtual environment's commands into a folder on the user's PATH.

    tools/links.py install [FOLDER]      link sot-tui and sotd into FOLDER (~/.local/bin)
    tools/links.py uninstall [FOLDER]    remove exactly these links

A link is ours if it points to the command beside this interpreter. Any other file of that name is left alone: `install`
exits with 1 before it creates any link, and `uninstall` skips the file.
"""

import os
import sys
from pathlib import Path

COMMANDS = ("sot-tui", "sotd")
DEFAULT_FOLDER = "~/.local/bin"


def main(arguments: list[str]) -> int:
    """Return 0 on success, 1 if another file has a command's name, and 2 for invalid arguments."""
    if arguments[:1] not in (["install"], ["uninstall"]) or len(arguments) > 2:
        print((__doc__ or "").split("\n\n")[1], file=sys.stderr)
        return 2
    folder = Path(arguments[1] if len(arguments) > 1 else DEFAULT_FOLDER).expanduser().absolute()
    links = {folder / name: Path(sys.executable).absolute().with_name(name) for name in COMMANDS}
    return _install(folder, links) if arguments[0] == "install" else _uninstall(links)


def _install(folder: Path, links: dict[Path, Path]) -> int:
    conflicts = [link for link, target in links.items() if os.path.lexists(link) and not _links_to(link, target)]
    if conflicts:
        for link in conflicts:
            print(f"{link} already exists, so nothing was linked; move it away first", file=sys.stderr)
        return 1
    folder.mkdir(parents=True, exist_ok=True)
    for link, target in links.items():
        if not os.path.lexists(link):
            link.symlink_to(target)
        print(f"{link} -> {target}")
    if str(folder) not in os.environ.get("PATH", os.defpath).split(os.pathsep):
        shown_folder = (
            "$HOME" + str(folder)[len(str(Path.home())) :] if folder.is_relative_to(Path.home()) else str(folder)
        )
        print(f'  this folder is not on your PATH; add to your shell\'s profile: export PATH="{shown_folder}:$PATH"')
    return 0


def _uninstall(links: dict[Path, Path]) -> int:
    for link, target in links.items():
        if _links_to(link, target):
            link.unlink()
            print(f"removed {link}")
        elif os.path.lexists(link):
            print(f"{link} was not installed from here, so it was kept", file=sys.stderr)
    return 0


def _links_to(link: Path, target: Path) -> bool:
    return link.is_symlink() and os.readlink(link) == str(target)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
