"""A worktree builds in folders of its own, wherever its tools are told to share them."""

import os
from pathlib import Path

import pytest

from sot_tui.git.working_copy import build_folders, disposable
from tests.worktrees.linked import tree, write_files

__all__ = ["tree"]
pytestmark = pytest.mark.guard

TARGET = "CARGO_TARGET_DIR"
BUILD = "CARGO_BUILD_BUILD_DIR"
OWN = "TOP/target"


def isolate(tree, files, **variables):
    """Return the variables that a worktree with these files gets. A name may begin with `~` or `..`."""
    home = os.environ["HOME"]
    write_files(tree.folder, {name.replace("~", home): text for name, text in files.items()})
    tree.sh("git add -A")
    result = build_folders.isolate_builds(tree.path, {"HOME": home, **variables})
    return {name: value.replace(tree.path, "TOP") for name, value in result.items() if name != "HOME"}


@pytest.mark.parametrize(
    ("files", "variables", "expected"),
    [
        ({}, {}, {}),
        ({}, {"CARGO_BUILD_TARGET_DIR": "/shared"}, {TARGET: OWN}),
        ({}, {TARGET: "../shared"}, {TARGET: OWN}),
        ({}, {TARGET: "out"}, {TARGET: "out"}),
        ({}, {BUILD: "/shared"}, {}),
        ({"~/.cargo/config.toml": 'build.target-dir = "builds"'}, {}, {TARGET: OWN}),
        ({"~/.cargo/config": 'build.build-dir = "{cargo-cache-home}/{workspace-path-hash}"'}, {}, {BUILD: OWN}),
        ({"~/.cargo/config.toml": 'build.build-dir = "{workspace-root}/out"'}, {}, {}),
        ({"~/.cargo/config.toml": 'build.build-dir = "{workspace-root}/../out"'}, {}, {BUILD: OWN}),
        (
            {"~/.cargo/config.toml": 'include = ["a.toml"]', "~/.cargo/a.toml": 'build.target-dir="/a"'},
            {},
            {TARGET: OWN},
        ),
        ({"../.cargo/config.toml": 'build.target-dir = "builds"'}, {}, {TARGET: OWN}),
        ({".cargo/config.toml": 'build.target-dir = "../builds"'}, {}, {TARGET: OWN}),
        ({"a/Cargo.toml": "", "a/.cargo/config.toml": 'build.target-dir = "/builds"'}, {}, {TARGET: OWN}),
        (
            {".cargo/config.toml": 'build.target-dir="out"', "~/.cargo/config": 'build.target-dir="/a"'},
            {TARGET: "/b"},
            {},
        ),
    ],
)
def test_cargo_is_redirected_only_if_it_would_leave_the_checkout(tree, files, variables, expected):
    assert isolate(tree, {"Cargo.toml": "", ".gitignore": "/target/", **files}, **variables) == expected


def test_build_in_a_project_that_ignores_no_target_folder_is_nobodys_work(tree):
    folder = isolate(tree, {"Cargo.toml": ""}, CARGO_TARGET_DIR="/shared")[TARGET].replace("TOP", tree.path)
    write_files(Path(folder), {"debug/shop": ""})
    assert not tree.sh("git ls-files --others --exclude-standard")
    assert not disposable.find_files_blocking_removal(tree.path, disposable.list_ignored_paths(tree.path))
    Path(folder).with_name(".gitignore").unlink()
    assert not disposable.split_untracked_files(tree.path).work


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"turbo.json": '// "cacheDir": "old"\n{}'}, {"TURBO_CACHE_DIR": ".turbo/cache"}),
        ({"web/turbo.jsonc": '{"cacheDir": "../../shared"}'}, {"TURBO_CACHE_DIR": ".turbo/cache"}),
        ({"turbo.json": '{"cacheDir": "tmp"}', "app/turbo.json": "{}"}, {}),
        ({"nx.json": "{}"}, {"NX_CACHE_DIRECTORY": ".nx/cache", "NX_WORKSPACE_DATA_DIRECTORY": ".nx/workspace-data"}),
        ({"nx.json": '{"cacheDirectory": "tmp"}'}, {"NX_WORKSPACE_DATA_DIRECTORY": ".nx/workspace-data"}),
    ],
)
def test_nx_and_turborepo_keep_their_caches_in_the_checkout(tree, files, expected):
    assert isolate(tree, files, TURBO_CACHE_DIR="/shared", NX_CACHE_DIRECTORY="/shared") == expected


def test_agent_in_the_main_checkout_does_not_inherit_a_worktrees_build_folder(tree):
    environ = {TARGET: f"{tree.path}/target", BUILD: "/shared"}
    assert build_folders.drop_worktree_builds(environ) == {BUILD: "/shared"}
