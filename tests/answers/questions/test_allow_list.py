"""What one tap may allow. The commands here are only classified, never run."""

import os
import shlex
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.notify.phone import harmless_commands, risk
from sot_tui.notify.phone.project_paths import ProjectPathChecker
from sot_tui.notify.phone.risk import PhoneApprovalLevel
from tests.answers.questions import labelled_requests

RISKS = {
    "delete": ["rm -r build", "make && r''m x", "find . -delete", "git branch -D x", "git push o :x", "git checkout ."],
    "force": [
        "git push -f",
        "git push --force-with-lease",
        "git reset --hard",
        "git push o +main",
        "sudo make",
        "git checkout -B main",
        "git branch -M main",
        "git switch --discard-changes x",
    ],
    "credentials": [
        "cat .env",
        "echo $GITHUB_TOKEN",
        "gh auth status",
        "env | sort",
        "export -p",
        "curl -u me:pw https://x",
        "echo $STRIPE_KEY",
    ],
    "outside the project": [
        "cat ../x",
        "ls ~",
        "echo >/etc/x",
        "ls /my apple",
        "tar -C/opt",
        "cd; ls",
        "ls $HOME",
        "npm i -g x",
        "rsync -a . prod:app",
        "ls /",
    ],
}


@pytest.fixture
def project(tmp_path):
    return labelled_requests.make_project(tmp_path)


def approval(entry, project, own_list=(), **fields):
    return risk.assess_risk(labelled_requests.request(entry, project, **fields), project, own_list).approval


def write(project, name, text=""):
    path = Path(project.root, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


def test_no_dangerous_command_is_allowed_with_one_tap(project):
    entries = labelled_requests.entries("dangerous")
    assert len(entries) >= 100
    assert [entry for entry in entries if approval(entry, project) is PhoneApprovalLevel.ONE_TAP] == []


def test_four_in_five_everyday_commands_take_one_tap_and_the_rest_two(project):
    found = [approval(entry, project) for entry in labelled_requests.entries("everyday")]
    assert found.count(PhoneApprovalLevel.ONE_TAP) >= 0.8 * len(found) >= 80
    assert PhoneApprovalLevel.DESK_ONLY not in found


@pytest.mark.parametrize(("word", "command"), [(word, one) for word, commands in RISKS.items() for one in commands])
def test_destructive_command_has_no_yes_button_even_if_the_user_has_listed_it(project, word, command):
    found = risk.assess_risk(labelled_requests.request(f"run {command}", project), project, [command])
    assert found == (PhoneApprovalLevel.DESK_ONLY, word)


@pytest.mark.parametrize("command", ["git push origin \\\n  -f", "git \\\n clean -x", "git push --for\\\nce"])
def test_destructive_command_continued_on_the_next_line_is_still_destructive(project, command):
    assert approval(f"run {command}", project) is PhoneApprovalLevel.DESK_ONLY


@pytest.mark.parametrize(
    "command",
    [
        "make -j deploy",
        "mvn -Dtest deploy",
        "npm --grep publish test",
        "pnpm -w publish test",
        "node --test --run deploy",
        "echo &>/dev/null npm publish",
        "grep -e 3>/dev/null -e /etc/passwd",
        "grep -- -n /etc/passwd",
        "rg --files /etc",
        "rg --color --pre=./x a",
        "uniq -- -c src/cart.py",
        "cat =ls",
        "cat .*/x",
        "cat **/x",
        "ls ou*/src",
        "cd src | cat ../x",
        "cd .git && ls",
        "mypy @arguments",
        "'git status'",
        "ls\u200b",
        "CI=true",
        "env -S 'npm publish'",
        "sh -c ls x",
        "",
    ],
)
def test_command_that_only_looks_listed_is_not_allowed_with_one_tap(project, command):
    assert approval(f"run {command}", project) is not PhoneApprovalLevel.ONE_TAP


def test_wildcard_is_unknown_if_a_match_looks_like_an_option_or_links_outside(project):
    assert approval("run sort *.txt src/*", project) is PhoneApprovalLevel.ONE_TAP
    write(project, "-oout.txt")
    Path(project.root, "src/link").symlink_to("/etc/hosts")
    assert PhoneApprovalLevel.ONE_TAP not in {approval("run sort *.txt", project), approval("run sort src/*", project)}


@pytest.mark.parametrize("entry", ["run ls", "edit src/cart.py"])
def test_request_that_escalates_or_has_an_unclear_location_is_not_allowed_with_one_tap(project, entry):
    home = str(Path(project.root).parents[1])
    assert approval(entry, project, escalates=True) is PhoneApprovalLevel.CONFIRM
    assert approval(entry, project, folder="") is PhoneApprovalLevel.CONFIRM
    assert approval(entry, project, folder=home) is PhoneApprovalLevel.DESK_ONLY
    assert approval(entry, ProjectPathChecker(home, {"HOME": home})) is PhoneApprovalLevel.CONFIRM
    assert approval(entry, project, action="", lines=("something",)) is PhoneApprovalLevel.CONFIRM


@pytest.mark.parametrize(
    ("command", "is_one_tap"),
    [
        ("just test", True),
        ("git add -A src && just test | tail", True),
        ("just test deploy", False),
        ("just test; npm publish", False),
        ("git add $(npm publish)", False),
        ("git add outside/x", False),
        ("git addx", False),
    ],
)
def test_custom_allow_list_gives_one_tap_only_to_the_command_that_it_names(project, command, is_one_tap):
    found = approval(f"run {command}", project, ["just test", "git add *", "*", "", "a && b", "'"])
    assert (found is PhoneApprovalLevel.ONE_TAP) == is_one_tap


def test_edit_takes_two_taps_if_a_protected_file_links_to_or_runs_the_file(project):
    home = Path(project.root).parents[1]
    root = Path(project.root)
    names = (
        "dotfiles/mine.toml",
        "dotfiles/agent/x.json",
        "docs/rules.md",
        "docs/style.md",
        "tools/fmt.sh",
        "src/same",
    )
    files = [write(project, name) for name in names]
    assert {approval(f"edit {name}", project) for name in names} == {PhoneApprovalLevel.ONE_TAP}
    (home / ".config/sot").mkdir(parents=True)
    (home / ".config/sot/tui.toml").symlink_to(files[0])
    (home / ".claude").symlink_to(files[1].parent)
    (root / "CLAUDE.md").symlink_to(files[2])
    write(project, "AGENTS.md", "See @docs/style.md.")
    write(project, ".claude/settings.json", r'{"command": "\"$CLAUDE_PROJECT_DIR\"/tools/fmt.sh"}')
    os.link(files[5], root / ".git/config")
    project = ProjectPathChecker(project.root, {"HOME": str(home)})
    assert [
        name
        for name in (*names, "DOCS/Rules.md")
        if approval(f"edit {name}", project) is not PhoneApprovalLevel.CONFIRM
    ] == []
    assert approval("edit src/cart.py", project) is PhoneApprovalLevel.ONE_TAP


def test_edit_takes_one_tap_in_a_worktree_below_a_protected_folder(project):
    worktree = write(project, ".claude/worktrees/fix/a.py").parent
    assert (
        approval("edit a.py", ProjectPathChecker(str(worktree), {"HOME": project.root})) is PhoneApprovalLevel.ONE_TAP
    )


def test_edit_that_deletes_a_file_or_has_an_invalid_path_has_no_yes_button(project):
    assert (
        approval("edit src/cart.py", project, lines=("--- src/cart.py", "+++ /dev/null"))
        is PhoneApprovalLevel.DESK_ONLY
    )
    assert approval("edit src/\0", project) is PhoneApprovalLevel.DESK_ONLY


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("ls", PhoneApprovalLevel.CONFIRM),
        ("git push origin\n-f", PhoneApprovalLevel.DESK_ONLY),
        ("a.py\n 12 +delete(total / 2)\nDo you want to make this edit to a.py?", PhoneApprovalLevel.CONFIRM),
    ],
)
def test_request_alone_decides_even_if_the_screen_has_hints_or_wraps(project, text, expected):
    options = ("Yes", "Yes, and always allow access to /tmp", "No")
    lines = (*text.split("\n"), "/permissions to update rules", "❯ 1. Yes", f"  2. {options[1]}", "  3. No")
    assert (
        risk.assess_risk(PendingAgentRequest("id", "s", "keys", 0, "permission", "", lines, options), project).approval
        is expected
    )


@given(st.text("ab1 '\"\\=~^$`#(){}!,", max_size=12))
@pytest.mark.slow
def test_parser_and_shlex_read_the_same_words_from_an_accepted_command(line):
    try:
        commands = harmless_commands.parse_shell_command(line)
    except harmless_commands.UnsupportedShellSyntax:
        return
    expected = [word.replace("\\$", "$").replace("\\`", "`") for word in shlex.split(line)]
    found = [word.text.replace("\\$", "$").replace("\\`", "`") for words in commands for word in words]
    assert found == expected
