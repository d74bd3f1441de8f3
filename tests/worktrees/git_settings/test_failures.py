"""An error quotes the line of git's that names the cause."""

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.git import runner
from sot_tui.git.runner import GitReader, describe_failure

START = """
git init -qb main shop; git init -q --bare origin; cd shop; git remote add origin ../origin
echo 1 >file; git add file; git commit -qm one; git branch old; echo 2 >file; git commit -qam two
hook() { printf '#!/bin/sh\\necho checking >&2; echo not on Fridays >&2; exit 1\\n' >"$1"; chmod +x "$1"; }
"""
FAILURES = {
    "lock": ("touch .git/index.lock", "add file", "index.lock': File exists"),
    "files in the way": ("echo 3 >file", "checkout old", "would be overwritten by checkout: file"),
    "commit hook": ("hook .git/hooks/pre-commit", "commit --allow-empty -m x", "not on Fridays"),
    "ref hook": ("hook .git/hooks/reference-transaction", "branch new", "hook: not on Fridays"),
    "merge hook": (
        "git checkout -q old; hook .git/hooks/pre-merge-commit",
        "merge --no-ff main",
        "not on Fridays",
    ),
    "push hook": ("hook .git/hooks/pre-push", "push origin main", "not on Fridays"),
    "remote's hook": ("hook ../origin/hooks/pre-receive", "push origin main", "hook declined): remote: not on Fridays"),
    "remote is ahead": ("git push -q origin main", "push origin old:main", "[rejected] old -> main (non-fast-forward)"),
    "ssh": (
        "git config core.sshCommand 'echo Permission denied >&2; false'; git config ssh.variant simple",
        "fetch host.invalid:shop",
        "Permission denied",
    ),
    "unknown command": (":", "stats", "'stats' is not a git command"),
}


@pytest.mark.parametrize("failure", FAILURES)
def test_error_names_the_cause(sh, tmp_path, failure):
    script, command, cause = FAILURES[failure]
    sh(START + script)
    assert cause in runner.run_git(str(tmp_path / "shop"), *command.split()).error


def test_reader_completes_an_error_that_goes_on_in_the_next_line(sh, tmp_path):
    sh(START + "git config core.repositoryFormatVersion 1; git config extensions.future true")
    with pytest.raises(UnreadableError, match=r"^unknown repository extension found: future$"):
        GitReader(str(tmp_path / "shop")).read_output_text("status")


def test_fallback_is_used_if_git_has_given_no_reason():
    assert describe_failure(["", "hint: try again"], "exit 1") == "exit 1"
