"""`sot-tui merge` with pull requests, with the real gh and a local GitHub."""

import os
import pty
import subprocess

import pytest

from sot_tui.git.pulls import feedback
from tests.planned.night import Night
from tests.planned.short_waits import NO_PLUGIN
from tests.pulls.local_github import job_log
from tests.support.polling import until


def test_pull_request_from_a_fork_has_a_good_title_the_template_and_an_upstream(github, project):
    project.save(project.work, {".github/PULL_REQUEST_TEMPLATE.md": "## Tested how?\n"})
    github.publish(project.work, fork=True)
    tree = project.agent("a")
    project.git("commit", "--amend", "-qm", "wip", at=tree)
    project.git("commit", "--allow-empty", "-qm", "Add coupons\n\nThey expire.", at=tree)
    project.git("tag", "-am", "Private", "private", at=tree)
    project.git("config", "push.followTags", "true")
    before = project.snapshot()
    plan = project.merge("a", "--pr", "--dry-run")
    assert "Pushes wt/a to origin (git@github.localhost:ann/shop.git) Opens in acme/shop" in plan
    assert (project.snapshot(), github.pulls) == (before, [])

    assert "Opened a draft pull request: http://github.localhost/acme/shop/pull/1" in project.merge("a", "--draft")
    (pull,) = github.pulls
    assert (pull.owner, pull.draft, pull.title, pull.body) == (
        "ann",
        True,
        "Add coupons",
        "They expire.\n\n## Tested how?",
    )
    assert project.git("rev-parse", "--abbrev-ref", "wt/a@{upstream}") == "origin/wt/a\n"
    assert not project.git("ls-remote", "--tags", "origin")
    assert not github.tip("wt/a")
    assert "ready for review" in project.merge("a", "--on-github")
    assert (pull.draft, pull.state) == (False, "OPEN")


def test_copied_file_is_never_pushed_until_no_commit_has_it(shop, github):
    shop.write(shop.work, {"key.o": "walrus\n"})
    shop.git("config", "sot-tui.copy", "key.o")
    tree = shop.agent("a")
    shop.save(tree, {".gitignore": "", "key.o": (tree / "key.o").read_text()})
    shop.git("rm", "--quiet", "key.o", at=tree)
    shop.git("commit", "-qm", "Take the key out", at=tree)
    assert "A commit of wt/a has key.o, a copy of your ignored file" in shop.merge("a", "--pr", code=1)
    assert not github.tip("wt/a")
    shop.git("reset", "--soft", "main", at=tree)
    shop.git("commit", "-qm", "Add a", at=tree)
    assert "Opened a pull request" in shop.merge("a", "--pr")


def test_commit_hook_judges_a_push_and_its_refused_commit_is_never_published(shop, github):
    tree = shop.agent("a", {"deploy": "walrus\n"})
    hook = shop.work / ".git/hooks/pre-commit"
    shop.write(hook.parent, {hook.name: "#!/bin/sh\n! git diff --cached | grep -q '^+walrus'\n"})
    hook.chmod(0o755)
    assert "The pre-commit hook refused" in shop.merge("a", "--pr", code=1)
    shop.save(tree, {"deploy": "from the environment\n"})
    assert "The pre-commit hook refuses the earlier commit" in shop.merge("a", "--pr", code=1)
    shop.git("reset", "--soft", "main", at=tree)
    shop.git("commit", "-qm", "Deploy", at=tree)
    hook.write_text("#!/bin/sh\necho formatted >>deploy; git add deploy\n")
    assert "The pre-commit hook rewrites deploy" in shop.merge("a", "--pr", code=1)
    assert not github.tip("wt/a")
    assert "Opened a pull request" in shop.merge("a", "--pr", "--no-verify")


def test_open_that_cannot_work_pushes_nothing_and_gives_the_reason(shop, github):
    shop.git("switch", "-qc", "notes")
    shop.save(shop.work, {"diary": "private\n"})
    shop.agent("a")
    assert "notes is not a branch of acme/shop, so nothing was pushed" in shop.merge("a", "--pr", code=1)
    plan = shop.merge("a", "--pr", "--into", "main", "--dry-run")
    assert "2 commits, including 1 unpushed from notes" in plan
    assert "Write diary" in plan
    github.http_failure = 401, {"message": "Bad credentials"}
    assert shop.merge("a", "--pr", code=1) == "sot-tui merge: gh is not signed in (run: gh auth login)"
    github.http_failure = None

    shop.git("config", "sot-tui.check", "echo untested; false")
    assert "The check failed" in shop.merge("a", "--pr", "--into", "main", code=1)
    for hook, words in (
        (shop.work / ".git/hooks/pre-push", "too short"),
        (github.repository() / "hooks/update", "GH013"),
    ):
        hook.parent.mkdir(exist_ok=True)
        hook.write_text(f"#!/bin/sh\necho {words}; exit 1\n")
        hook.chmod(0o755)
        assert words in shop.merge("a", "--pr", "--into", "main", "--no-check", code=1)
        hook.unlink()
    assert (github.tip("wt/a"), github.pulls) == ("", [])


def test_rebased_update_is_forced_only_after_asking_and_never_over_a_colleague(shop, github):
    def answer_in_terminal(text):
        ours, theirs = pty.openpty()
        os.write(ours, text)
        code = shop.box.run("merge", "@a", "--pr", stdin=theirs, stdout=subprocess.PIPE, stderr=subprocess.PIPE)[0]
        os.close(ours)
        os.close(theirs)
        return code

    tree = shop.agent("a")
    shop.merge("a", "--pr")
    pushed = github.tip("wt/a")
    shop.git("commit", "--amend", "-qm", "Reworded", at=tree)
    assert "Add --force-with-lease" in shop.merge("a", "--pr", "--yes", code=1)
    assert (answer_in_terminal(b"n\n"), github.tip("wt/a")) == (1, pushed)
    assert (answer_in_terminal(b"y\n"), github.tip("wt/a")) == (0, shop.tip("wt/a"))

    theirs = github.commit_to("wt/a", "A colleague's fix")
    assert "Also has 1 commit that wt/a lacks" in shop.merge("a", "--pr")
    shop.git("pull", "-q", at=tree)
    shop.git("reset", "-q", "--hard", "HEAD~", at=tree)
    shop.save(tree, {"more": "work\n"})
    assert "not this agent's" in shop.merge("a", "--pr", "--force-with-lease", code=1)
    assert (github.tip("wt/a"), len(github.pulls)) == (theirs, 1)


def test_state_of_an_open_pull_request_decides_and_only_an_option_merges_it(shop, github):
    tree = shop.agent("a")
    shop.merge("a", "--pr")
    (pull,) = github.pulls
    github.report_check(pull, "licences", "FAILURE")
    assert "Bypasses PR #1 open, checks failed: licences" in shop.merge("a", "--dry-run")
    assert "up to date. --on-github merges it" in shop.merge("a", "--pr", "--yes")
    pull.merge_state = "DIRTY"
    assert "#1 conflicts with main" in shop.merge("a", "--on-github", code=1)
    pull.merge_state = "BLOCKED"
    assert "GitHub will merge" in shop.merge("a", "--on-github")
    assert (pull.auto_merge, pull.state) == ("SQUASH", "OPEN")

    pull.merge_state = "CLEAN"
    pull.auto_merge = ""
    tip = shop.tip("wt/a")
    assert "allows only these methods: squash, merge" in shop.merge("a", "--on-github", "--rebase", code=1)
    assert "GitHub refused: Merge commits are not allowed" in shop.merge("a", "--on-github", "--merge", code=1)
    assert "Merged pull request #1 into main. Removed its worktree" in shop.merge("a", "--on-github")
    assert not tree.exists()
    assert tip in shop.git("rev-list", "--all")


@pytest.mark.stress
def test_worktree_is_still_removed_if_a_suggestion_was_squashed_with_the_work(shop, github, tmp_path):
    tree = shop.agent("a")
    shop.git("config", "sot-tui.method", "pr")
    shop.merge("a")
    shop.git("clone", "-q", "-b", "wt/a", str(github.repository()), str(tmp_path))
    shop.save(tmp_path, {"a": "suggested\n"})
    shop.git("push", "-q", at=tmp_path)
    github.squash(github.pulls[0])
    shop.git("pull", "-q", "--prune")
    assert "would remove" in shop.run("worktree-clean", "--dry-run")[0]
    github.http_failure = 502, {"message": "Bad gateway"}
    assert "#1 has been merged. Removed its worktree" in shop.merge("a")
    assert (tree.exists(), len(github.pulls), github.tip("wt/a")) == (False, 1, "")


@pytest.mark.stress
def test_only_the_commits_after_a_merge_get_a_new_pull_request(shop, github):
    tree = shop.agent("a")
    shop.merge("a", "--pr")
    merged = shop.tip("wt/a")
    github.squash(github.pulls[0])
    shop.save(tree, {"later": "work\n"})
    assert "#1 is merged. The commits since then must be rebased" in shop.merge("a", "--pr", code=1)
    assert not github.tip("wt/a")
    shop.git("fetch", "-q", "origin", "main", at=tree)
    shop.git("rebase", "-q", "--onto", "FETCH_HEAD", merged, at=tree)
    shop.merge("a", "--pr")
    assert (github.pulls[1].title, github.pulls[1].commits) == ("Write later", [shop.tip("wt/a")])


def test_open_uses_its_own_branch_if_an_earlier_task_left_one_of_that_name(shop, github):
    shop.agent("a")
    shop.merge("a", "--pr")
    earlier = shop.tip("wt/a")
    shop.run("worktree-clean", "--discard", "a")
    tree = shop.agent("a", {"other": "work\n"})
    shop.merge("a", "--pr")
    shop.save(tree, {"other": "more work\n"})
    shop.merge("a", "--pr")
    assert [pull.title for pull in github.pulls] == ["Write a", "Write other"]
    assert (github.tip("wt/a"), github.tip("wt/a-2")) == (earlier, shop.tip("wt/a"))


def test_worktree_stays_if_the_merged_pull_request_was_reverted(shop, github):
    tree = shop.agent("a")
    shop.merge("a", "--pr")
    github.squash(github.pulls[0])
    shop.git("pull", "-q")
    shop.git("revert", "--no-edit", "HEAD")
    shop.git("push", "-q")
    assert "main does not hold the work of #1" in shop.merge("a", "--pr", code=1)
    assert (tree.exists(), len(github.pulls)) == (True, 1)


def test_excerpt_of_a_long_log_has_the_command_the_first_error_and_the_end():
    output = [*["compiling"] * 500, "cart.py:3: error: bad type", *(f"line {number}" for number in range(500))]
    excerpt = feedback.extract_log_excerpt(job_log("make test", output).encode())
    assert excerpt[:5] == ["Run make test", "[…]", "compiling", "compiling", "cart.py:3: error: bad type"]
    assert excerpt[-2:] == ["line 499", "[error]Process completed with exit code 1."]
    assert len(excerpt) <= feedback.MAX_LOG_LINES


def test_quoting_marks_every_line_and_shows_escapes_and_invisible_characters():
    quoted = feedback.format_as_block_quote(["a\x1b[2J\rb\nc", "d\u2028e\U000e0041\u200b"])
    assert [line[:2] for line in quoted.splitlines()] == ["> ", "> "]
    assert all(line.isprintable() for line in quoted.splitlines())


@pytest.mark.parametrize(("options", "body"), [((), "All done."), (("--yes",), "")])
@NO_PLUGIN
def test_conversation_is_quoted_only_if_the_user_is_asked_first(shop, github, machine, options, body):
    night = Night(machine)
    night.use_script_with_conversation()
    machine.start()
    machine.run("worktree-new", "tax", "--task", "touch tax; git add tax; git commit -m Tax", cwd=shop.work)
    (agent,) = until(lambda: [line for line in night.lines().values() if line["state"] == "done"], night.describe)
    ours, theirs = pty.openpty()
    os.write(ours, b"y\n")
    shop.box.run("merge", f"@{agent['handle']}", "--pr", *options, stdin=theirs, stdout=theirs, stderr=theirs)
    os.close(ours)
    os.close(theirs)
    assert [pull.body for pull in github.pulls] == [body]
