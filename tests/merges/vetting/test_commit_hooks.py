"""The target's commit hooks judge each landing once, on its whole change, however its commits were made."""

import pytest

from sot_tui.git.merges import hooks
from sot_tui.git.merges.context import MergeFailureReason
from tests.merges.prepared import MARKERS, build_task
from tests.support.programs import skip_for_missing

pytestmark = pytest.mark.guard

REJECTED = MergeFailureReason.REJECTED
REFUSE_KEYS = "! git diff --cached | grep -q '^+.*walrus'"
FORMAT = "for name in $(git diff --cached --name-only); do echo formatted >>$name; git add $name; done"


def land(repo, names="a", method="merge", **options):
    return repo.land(*(build_task(repo.plan(repo.tree(name)), method, **options) for name in names))


def commit_programs(repo, folder, files):
    repo.write(folder, files)
    for name, text in files.items():
        if text and text.startswith("#!"):
            (folder / name).chmod(0o755)
    return repo.commit(folder, {}, "Change the hooks")


@pytest.mark.parametrize("method", ["merge", "squash", "rebase"])
def test_key_that_was_committed_without_hooks_is_refused_unless_the_user_skips_them(repo, method):
    repo.git("reset", "--soft", repo.base, at=repo.a)
    repo.commit(repo.a, {"deploy": "walrus\n"})
    repo.install_hook("pre-commit", REFUSE_KEYS)
    (result,) = land(repo, method=method)
    assert (result.failure, result.message) == (REJECTED, "The pre-commit hook refused the commit")
    assert "pre-commit hook refuses your work" in result.fix_prompt
    assert repo.tip() == repo.base
    assert land(repo, method=method, hooks=False)[0].ok


def test_hook_runs_once_for_all_tasks_and_their_uncommitted_files(repo):
    repo.write(repo.b, {"loose": "\n"})
    repo.install_hook("pre-commit", f"git diff --cached --name-only | paste -sd+ - >>{repo.log}")
    assert all(result.ok for result in land(repo, "ab", commit_message="Rest"))
    assert repo.read_log() == ["a+b+loose"]


@pytest.mark.parametrize(("culprit", "landed"), [("a", ["b"]), ("b", ["a"])])
def test_refused_files_stay_uncommitted_and_the_other_task_lands(repo, culprit, landed):
    folder = repo.tree(culprit)
    repo.write(folder, {"deploy": "walrus\n", "one": "staged\n"})
    repo.git("add", "one", at=folder)
    before = repo.git("status", "--porcelain", at=folder)
    repo.install_hook("pre-commit", REFUSE_KEYS)
    results = land(repo, "ab", commit_message="Rest")
    assert [result.failure for result in results] == [REJECTED if name == culprit else None for name in "ab"]
    assert repo.files() == landed
    assert repo.tip(f"wt/{culprit}") == repo.head(culprit)
    assert repo.git("status", "--porcelain", at=folder) == before


@pytest.mark.parametrize("method", ["merge", "rebase"])
def test_key_that_a_later_commit_has_taken_out_stays_out_of_the_history(repo, method):
    repo.commit(repo.a, {"deploy": "walrus\n"})
    repo.commit(repo.a, {"deploy": "from the environment\n"})
    repo.install_hook("pre-commit", REFUSE_KEYS)
    (result,) = land(repo, method=method, subject="The task's words")
    assert "It was squashed" in result.message
    assert repo.files() == ["a", "deploy"]
    assert "walrus" not in repo.git("log", "--patch", "main")
    assert ("The task's words" in repo.git("log", "main")) is (method == "merge")


@pytest.mark.parametrize(("added", "is_squashed"), [("walrus", True), ("from the environment", False)])
def test_line_that_only_a_merge_commit_added_is_judged_if_it_was_taken_out(repo, added, is_squashed):
    repo.commit(repo.main, {"deploy": "walrus on main\n"})
    repo.git("merge", "--no-commit", "main", at=repo.a)
    repo.commit(repo.a, {"deploy": f"walrus on main\n{added}\n"})
    repo.commit(repo.a, {"deploy": "walrus on main\nfrom the environment\n", "more": "more\n"})
    repo.install_hook("pre-commit", REFUSE_KEYS)
    (result,) = land(repo)
    assert result.ok
    assert ("It was squashed" in result.message) is is_squashed
    assert "+walrus\n" not in repo.git("log", "--patch", "--cc", "main")


def test_branch_keeps_its_commits_if_the_hook_accepts_those_with_withdrawn_lines(repo):
    repo.commit(repo.a, {"deploy": "draft\n\n"})
    repo.commit(repo.a, {"more": "\n"})
    head = repo.commit(repo.a, {"deploy": "final\n", "more": "more\n"})
    repo.configure(setup=f"echo set-up >>{repo.log}")
    repo.install_hook("pre-commit", f"git diff --cached --name-only | paste -sd+ - >>{repo.log}")
    assert land(repo)[0].ok
    assert repo.tip("main^2") == head
    assert repo.read_log() == ["set-up", "deploy", "a+deploy+more"]


def test_agent_is_not_sent_the_path_of_the_scratch_worktree(repo):
    repo.install_hook("pre-commit", 'echo "$PWD/a: no"; false')
    assert land(repo)[0].fix_prompt.endswith("> a: no")


SCAN = f"#!/bin/sh\n{REFUSE_KEYS}\n"
AGREE = "#!/bin/sh\n"


@pytest.mark.parametrize(
    ("own_files", "disarming"),
    [
        ({"gates/pre-commit": SCAN}, {"gates/pre-commit": AGREE}),
        ({"gates/pre-commit": SCAN}, {"gates/pre-commit": None}),
        ({"gates/pre-commit": "#!/bin/sh\n./tools/scan\n", "tools/scan": SCAN}, {"tools/scan": AGREE}),
        ({"gates/pre-commit": "#!/bin/sh\nsh first.sh\n", "first.sh": "sh scan\n", "scan": REFUSE_KEYS}, {"scan": ""}),
        (
            {"gates/pre-commit": "#!/bin/sh\ngit diff --quiet && eval $(cat lefthook.yml)\n", "lefthook.yml": "false"},
            {"lefthook.yml": "true"},
        ),
    ],
)
def test_work_cannot_disarm_the_hook_that_judges_it(repo, own_files, disarming):
    commit_programs(repo, repo.main, own_files)
    repo.git("merge", "--quiet", "--no-edit", "main", at=repo.a)
    commit_programs(repo, repo.a, disarming)
    repo.commit(repo.b, {"deploy": "walrus\n"})
    repo.configure("core", hooksPath="gates")
    assert land(repo, "ab")[1].failure is REJECTED
    assert "deploy" not in repo.files()


def test_change_to_a_hook_lands_and_is_judged_but_does_not_run(repo):
    gates = {
        "gates/pre-commit": f"#!/bin/sh\ngit diff --quiet && git diff --cached --name-only >>{repo.log}\n",
        "gates/commit-msg": AGREE,
    }
    commit_programs(repo, repo.main, gates)
    repo.git("merge", "--quiet", "--no-edit", "main", at=repo.a)
    refuse = "#!/bin/sh\nexit 1\n"
    commit_programs(repo, repo.a, dict.fromkeys((*gates, "gates/prepare-commit-msg"), refuse))
    repo.configure("core", hooksPath="gates")
    repo.configure(check="grep -q 'exit 1' gates/pre-commit gates/prepare-commit-msg")
    assert land(repo)[0].ok
    assert repo.read_log() == ["a", "gates/commit-msg", "gates/pre-commit", "gates/prepare-commit-msg"]
    assert repo.git("show", "main:gates/pre-commit", "main:gates/commit-msg").count("exit 1") == 2


def test_hooks_helper_is_the_targets_and_what_the_work_has_deleted_is_gone_for_the_check(repo):
    hook = f'#!/bin/sh\ncat "$(dirname "$0")/rules" >>{repo.log}\n'
    commit_programs(repo, repo.main, {"gates/pre-commit": hook, "gates/rules": "strict\n"})
    repo.git("merge", "--quiet", "--no-edit", "main", at=repo.a)
    repo.commit(repo.a, {"gates/rules": None})
    repo.configure("core", hooksPath="gates")
    repo.configure(setup="true", check="test ! -e gates/rules")
    assert land(repo)[0].message == "Merged wt/a into main"  # and not only at the check's second run
    assert repo.read_log() == ["strict"]


def test_task_is_rebased_on_one_that_has_changed_the_hooks(repo):
    commit_programs(repo, repo.main, {"gates/pre-rebase": f"#!/bin/sh\necho rebase >>{repo.log}\n"})
    repo.git("rebase", "--quiet", "main", at=repo.a)
    commit_programs(repo, repo.a, {"gates/pre-rebase": "#!/bin/sh\nexit 1\n"})
    repo.configure("core", hooksPath="gates")
    assert all(result.ok for result in land(repo, "ab", "rebase"))
    assert repo.read_log() == ["rebase"]  # the first task is not behind


def test_hook_does_not_run_again_on_a_result_that_it_has_accepted(repo):
    repo.install_hook("pre-commit", f"ls a b | paste -sd+ - >>{repo.log}; test ! -e b")
    assert [result.ok for result in land(repo, "ab")] == [True, False]
    assert repo.read_log() == ["a+b", "a"]


def test_merge_hook_sees_the_change_on_the_target_and_the_message_hook_on_the_tasks_branch(repo):
    repo.commit(repo.main, {"m": "m\n"})
    report = f"echo $(git branch --show-current):$(git diff --cached --name-only) >>{repo.log}"
    repo.install_hook("pre-merge-commit", report)
    repo.install_hook("commit-msg", f'grep -q ^Merge "$1" || {report}')
    assert land(repo)[0].ok
    assert repo.read_log() == ["main:a", "wt/a:a"]


def test_hook_from_gits_settings_judges_a_landing_and_is_switched_off_elsewhere(repo):
    repo.configure('hook "scan"', event="pre-commit", command="false")
    assert "hook.scan.enabled=false" in hooks.list_options_without_hooks(str(repo.main), "")
    if repo.git("hook", "list", "pre-commit", check=False) != "scan":
        skip_for_missing("git 2.54 or newer")
    assert land(repo)[0].failure is REJECTED


def test_file_that_a_hook_only_reads_is_the_works(repo):
    repo.install_hook("pre-commit", "! grep -q walrus one")
    repo.commit(repo.a, {"one": "walrus\n"})
    assert land(repo)[0].failure is REJECTED


@pytest.mark.parametrize(("method", "lands"), [("merge", True), ("rebase", True), ("squash", False)])
def test_hook_against_commits_on_main_refuses_only_what_git_would_commit_there(repo, method, lands):
    repo.install_hook("pre-commit", 'test "$(git branch --show-current)" != main')
    assert land(repo, method=method)[0].ok is lands


@pytest.mark.parametrize(("hook", "method"), [("pre-merge-commit", "merge"), ("pre-rebase", "rebase")])
def test_hook_of_one_method_leaves_the_others_alone(repo, hook, method):
    repo.commit(repo.main, {"m": "m\n"})
    repo.install_hook(hook, "exit 1")
    repo.install_hook("post-commit", f"echo deployed >>{repo.log}")
    assert land(repo, method=method)[0].message == f"The {hook} hook refused the commit"
    assert repo.read_log() == []
    assert land(repo, method="squash")[0].ok


def test_message_hook_sees_each_message_once_and_may_edit_ours(repo):
    repo.write(repo.a, {"loose": "\n"})
    repo.install_hook("commit-msg", f'head -1 "$1" | cut -d" " -f1 >>{repo.log}; printf "\\nSeen: yes\\n" >>"$1"')
    assert land(repo, commit_message="Rest")[0].ok
    assert sorted(repo.read_log()) == ["Merge", "Rest", "Write"]
    assert repo.git("log", "-1", "--format=%s") == 'Merge "Write a" into main'
    assert repo.git("log", "--format=%s", "--grep=Seen", "--no-merges", "main") == "Rest"


def test_message_that_was_committed_without_hooks_is_refused(repo):
    repo.install_hook("commit-msg", '! grep -q "^Write" "$1"')
    assert land(repo)[0].message == "The commit-msg hook refused the commit"


@pytest.mark.parametrize(
    ("names", "method", "subjects"),
    [("a", "squash", ["Write a"]), ("ab", "rebase", ["Apply the edits of the pre-commit hook", "Write b", "Write a"])],
)
def test_edits_of_a_formatter_are_checked_and_land_but_its_other_files_do_not(repo, names, method, subjects):
    repo.install_hook("pre-commit", f"echo run >>{repo.log}; {FORMAT}; echo now | tee one >stamp; git add one stamp")
    repo.configure(check="grep -q formatted a && grep -q one one")
    results = land(repo, names, method, clean=False)
    assert "Your pre-commit hook edited" in results[-1].message
    assert repo.git("log", "--format=%s", f"{repo.base}..main").splitlines() == subjects
    assert repo.files() == list(names)
    assert (repo.main / "a").read_text() == "a\nformatted\n"
    assert repo.read_log() == ["run"]


def test_task_without_changes_does_not_hide_the_edits_of_a_formatter(repo):
    repo.git("reset", "--hard", repo.base, at=repo.b)
    repo.install_hook("pre-commit", FORMAT)
    assert all(result.ok for result in land(repo, "ab"))
    assert (repo.main / "a").read_text() == "a\nformatted\n"


def test_hook_that_adds_conflict_markers_stops_the_landing(repo):
    repo.install_hook("pre-commit", f"echo '{MARKERS}' >a; git add a")
    assert land(repo)[0].failure is MergeFailureReason.UNFIT


def test_hook_finds_the_users_tools_and_copied_files_without_a_setup_but_the_check_gets_no_tools(repo):
    repo.write(repo.git_folder, {"info/exclude": "node_modules/\n"})
    repo.write(repo.main, {"node_modules/lint": "", "key.o": ""})
    repo.install_hook("pre-commit", "test -e node_modules/lint && test -e key.o && git add --all")
    repo.configure(copy="key.o", check="test ! -e node_modules")
    assert land(repo)[0].ok
    assert repo.files() == ["a"]
    assert (repo.main / "node_modules/lint").exists()
