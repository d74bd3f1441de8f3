"""What a package carries, and the commit that a version names."""

import email
import re
import shutil
import subprocess
import sys
import zipfile

from sot_tui.base import about
from tests.system.usability.source_clone import ROOT, clone, commit, git


def built(folder, target):
    subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", target], cwd=folder, check=True)
    return next((folder / "dist").iterdir())


def test_wheel_built_from_the_sdist_names_its_commit_and_has_what_an_index_needs(tmp_path):
    source = clone(tmp_path / "clone")
    name = commit(source)
    with (source / "sot_tui/cli/dispatch.py").open("a") as file:
        file.write("# not committed\n")
    subprocess.run(["tar", "xf", built(source, "sdist")], cwd=tmp_path, check=True)
    site = tmp_path / "site"
    with zipfile.ZipFile(built(next(tmp_path.glob("sot_tui-*")), "wheel")) as wheel:
        wheel.extractall(site)
    said = email.message_from_string(next(site.glob("*/METADATA")).read_text())
    assert re.fullmatch(rf"[\d.]+\+g{name}\.dirty\w+", said["Version"])
    assert about.format_version(about.read_build_commit(str(site))) == said["Version"]
    assert about.read_commit_time(str(site)).isdecimal()
    assert (said["License-Expression"], said["Author"]) == ("MIT", "the sot-tui authors")
    assert {"LICENSE", "sot-tui.1", "_sot-tui", "sot-tui.fish"} <= {path.name for path in site.rglob("*")}
    page = said.get_payload()
    assert not re.search(r"\]\((?!http)|src=", page)
    picture = (ROOT / "snapshots/test_cockpit/test_picture[list-80x24].txt").read_text()
    assert picture.rstrip() in page, "run `make pictures`"
    assert page.index("Needs you ─") < page.index("pipx install sot-tui") < page.index("pipx uninstall")
    assert not re.search("clone|make (run|demo|test)", page)


def test_commit_matches_git_for_any_form_of_the_source(tmp_path):
    main = tmp_path / "main"
    (main / "sot_tui").mkdir(parents=True)
    (main / "sot_tui/COMMIT").write_text("$Format:%H$\n")
    (main / "sot_tui/COMMIT_TIME").write_text("$Format:%ct$\n")
    shutil.copy(ROOT / ".gitattributes", main)
    git(main, "init", "-q")
    assert about.read_build_commit(str(main)) == ""
    first = commit(main)
    git(main, "worktree", "add", "-q", "../branch")
    git(main, "worktree", "add", "-q", "--detach", "../detached")
    git(main, "archive", "-o", "../archive.zip", "HEAD")
    shutil.unpack_archive(tmp_path / "archive.zip", tmp_path / "archive")
    shutil.copytree(main / "sot_tui", main / "copy/sot_tui")
    wanted = {"main": commit(main), "branch": first, "detached": first, "archive": first, "main/copy": ""}
    for name, revision in wanted.items():
        assert about.read_commit_time(f"{tmp_path}/{name}") == (
            revision and git(main, "log", "-1", "--format=%ct", revision)
        )
    for _ in ("loose", "packed"):
        assert {name: about.read_build_commit(f"{tmp_path}/{name}") for name in wanted} == wanted
        git(main, "pack-refs", "--all")


def test_old_python_gets_the_required_version_without_importing_our_source(tmp_path):
    """The installer then refuses the package in its own words."""
    source = clone(tmp_path / "clone")
    (source / "sot_tui/__init__.py").write_text("syntax that this Python does not know\n")
    hooks = source / "tools/package.py"
    hooks.write_text(hooks.read_text().replace("sys.version_info", "(3, 9)"))
    with zipfile.ZipFile(built(source, "wheel")) as wheel:
        metadata = wheel.read("sot_tui-0.dist-info/METADATA")
    assert b"Requires-Python: >=3.15" in metadata
    assert b"Requires-Dist: watchfiles" not in metadata
