"""No removal deletes a repository with unsaved work inside a worktree, and a clean clone is no obstacle."""

import os

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import removal
from sot_tui.git.removal import RemovalTerms
from sot_tui.git.remove_worktree import RemovalConsent
from sot_tui.git.working_copy import nested_repositories
from sot_tui.git.worktree_journal import lock_journal
from tests.reviews.service_scene import raise_disk_error
from tests.worktrees.linked import interrupt, tree

__all__ = ["tree"]
pytestmark = pytest.mark.guard

CLONE = 'git clone -q "$library" lib; cd lib'
FROM_A_FORGE = f"{CLONE}; git remote set-url origin https://forge.invalid/library"
FILES = "uncommitted files"
COMMITS = "commits that may exist nowhere else"


@pytest.fixture
def build(tree):
    """Return a function that runs a script in an ignored folder. `$library` is a repository outside the worktree."""
    library = tree.shop.parent / "library"
    tree.sh(
        f"""mkdir -p {tree.main}/.git/info; printf 'node_modules\\n.claude\\nout\\n' >{tree.main}/.git/info/exclude
        git init -q -b main {library}; cd {library}; save code 1
        git switch -q --detach; save release 1; git tag v1; git switch -q main; save code 2"""
    )
    return lambda script, at="node_modules": tree.sh(f"library={library}; mkdir -p {at}; cd {at}; {script}")


def describe(tree):
    return nested_repositories.describe_unsaved_work(tree.path, tree.main, tree.sh("git rev-parse HEAD"))


def remove(tree, terms):
    return removal.remove(tree.home.clock, *tree.read_state(), terms)


@pytest.mark.parametrize(
    ("script", "work"),
    [
        (f"{CLONE}; echo x >new; git config status.showUntrackedFiles no", FILES),
        (f"{CLONE}; echo x >code", FILES),
        (f"{CLONE}; echo x >new; git add new; rm new", FILES),
        (f"{CLONE}; git update-index --assume-unchanged code; echo x >code", FILES),
        (f'{CLONE}; git config core.worktree "$library"; echo x >code', FILES),
        (f"{CLONE}; echo x >code; git stash -q", "a stash"),
        (f"{CLONE}; save new 1", COMMITS),
        (f"{CLONE}; git switch -qc side; save new 1; git switch -q main", COMMITS),
        (f"{CLONE}; git switch -q --detach; save new 1", COMMITS),
        (f"{FROM_A_FORGE}; save new 1; git tag mine; git reset -q --hard origin/main", COMMITS),
        (f"{FROM_A_FORGE}; save new 1; git tag mine; git reflog expire --expire=now --all", COMMITS),
        (f"{CLONE}; save new 1; git fetch -q . main", COMMITS),
        (f'{CLONE}; rm -rf "$library"', COMMITS),
        (f"{CLONE}; save new 1; git clone -q . ../b; git remote add b ../b; git fetch -q b", COMMITS),
        (f'{CLONE}; git worktree add -q "$library-2"', "a worktree at"),
        ("git init -q lib; cd lib; save new 1", COMMITS),
        (f"git init -q --bare b; {CLONE}; save new 1; git push -q ../b main; cd ..; rm -rf lib", COMMITS),
        (f"{CLONE}; git init -q inner; echo x >inner/new", FILES),
        ("git worktree add -q lib -b helper; echo x >lib/new", FILES),
        ("git worktree add -q --detach lib; cd lib; save new 1", "commits that are on no branch"),
    ],
)
def test_unsaved_work_is_found(tree, build, script, work):
    build(script)
    assert f"in it is another repository, with {work}" in describe(tree)


@pytest.mark.parametrize(
    "script",
    [
        CLONE,
        f"{CLONE}; save new 1; git commit -q --amend -m Better; git push -q origin HEAD:side",
        f"{FROM_A_FORGE}; git checkout -q v1; mkdir lib.egg-info; touch lib.egg-info/PKG-INFO",
        'git clone -q --depth 1 --branch v1 "file://$library" lib 2>/dev/null',
        'git clone -q --bare "$library" lib.git',
        'git init -q lib; cd lib; git fetch -q "$library" main; git checkout -q FETCH_HEAD',
        """git init -q --bare db; git -C db fetch -q "$library" v1:refs/remotes/origin/tags/v1
        git init -q lib; cd lib; git remote add origin "file://$PWD/../db"; touch .cargo-ok
        git fetch -q --no-write-fetch-head origin refs/remotes/origin/tags/v1:refs/tags/t; git reset -q --hard t""",
        "git worktree add -q lib -b helper; cd lib; save new 1",
        "mkdir cache; touch cache/.git cache/file",
        'echo x >"$library/new"; ln -s "$library" link',
    ],
    ids=["clone", "pushed", "pip", "shallow", "bare", "fetched", "cargo", "worktree", "uv", "link"],
)
def test_repository_that_has_nothing_to_lose_goes_with_the_worktree(tree, build, script):
    build(script)
    remove(tree, RemovalTerms())
    assert not tree.folder.exists()


def test_bare_repository_that_is_committed_as_test_data_is_no_work(tree, build):
    add_fixture = "git init -q --bare data; git push -q data HEAD:refs/heads/x; git add data; git commit -qm Data"
    build(f'(cd "$library"; {add_fixture}); {CLONE}')
    tree.sh(add_fixture)
    assert describe(tree) == ""


@pytest.mark.parametrize("place", [".claude/worktrees", "node_modules/a/node_modules/b", "out", "src/__pycache__"])
@pytest.mark.parametrize(
    "terms",
    [
        RemovalTerms(deletes_ignored=True),
        RemovalTerms(discards=True, deletes_ignored=True),
        RemovalTerms(consent=RemovalConsent(ignored=(".claude/",))),
    ],
    ids=["ignored", "discard", "consent"],
)
def test_no_option_deletes_a_nested_repository_with_work(tree, build, place, terms):
    tree.configure(made="out")
    build(f"{CLONE}; save new 1", at=place)
    with pytest.raises(RefusedError, match=f"{place}/lib/ in it is another repository"):
        remove(tree, terms)
    assert (tree.folder / place / "lib/new").exists()


def test_interrupted_removal_keeps_a_nested_repository_with_work(tree, build):
    build(f"{CLONE}; echo x >code")
    repo = interrupt(tree, disposable=("node_modules/",))
    tree.sh("rm one .git")
    with lock_journal(repo, "a") as journal, pytest.raises(RefusedError, match="node_modules/lib/ in it"):
        journal.discard_interrupted_worktree()
    assert (tree.folder / "node_modules/lib/code").exists()


@pytest.mark.parametrize(
    "script",
    [f"{CLONE}; echo damaged >.git/index", f"{CLONE}; rm .git/HEAD", "mkdir lib; echo 'gitdir: /moved' >lib/.git"],
)
def test_repository_that_cannot_be_read_stays(tree, build, script):
    build(script)
    assert describe(tree).startswith("node_modules/lib/ in it may hold unsaved work")


def test_folder_that_cannot_be_read_stays(tree, monkeypatch):
    monkeypatch.setattr(os, "scandir", lambda _: raise_disk_error())
    assert "could not be read" in describe(tree)


@pytest.mark.parametrize("name", ["spy", "a=b"])
def test_programs_in_a_nested_repositorys_settings_do_not_run(tree, build, name):
    trace = tree.shop.parent / "ran"
    build(
        f"""{CLONE}; echo '* filter={name}' >.gitattributes; git add .; git commit -qm Filter
        git push -q origin HEAD:side; mkdir -p .git/hooks; touch -t 200001010000 code
        printf '#!/bin/sh\\ntouch {trace}; cat' >.git/spy; chmod +x .git/spy; cp .git/spy .git/hooks/post-index-change
        for key in 'filter.{name}.clean' core.fsmonitor gpg.program; do git config "$key" "$PWD/.git/spy"; done"""
    )
    assert bool(describe(tree)) == ("=" in name)
    assert not trace.exists()
