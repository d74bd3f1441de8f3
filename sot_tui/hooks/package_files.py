"""The contents of the skill files and agent files that ship in the package.

They are read on import, so preloading the modules (`base.preload`) loads these files as well.
"""

import os

_PACKAGE = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))


def _read_packaged_files(folder: str, inner: str = "") -> dict[str, bytes]:
    contents = {}
    for name in os.listdir(f"{_PACKAGE}/{folder}"):
        path = f"{_PACKAGE}/{folder}/{name}{inner}"
        if os.path.isfile(path):
            with open(path, "rb") as file:
                contents[name] = file.read()
    return contents


CONTENTS = _read_packaged_files("skills", "/SKILL.md") | _read_packaged_files("agents/files")
