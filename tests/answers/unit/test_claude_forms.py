"""Claude Code's answers by what is known of its dialog, and the previews of its edits."""

import json
import os
import subprocess

import pytest

from sot_tui.agents.channels import claude_choices, diffs, file_edits, hook_forms, request_form
from sot_tui.agents.channels.request_form import PermissionDialogContext
from sot_tui.base.disk import Disk

RULE = {"type": "addRules", "behavior": "allow", "destination": "localSettings", "rules": [{"toolName": "Bash"}]}
FOLDER = {"type": "addDirectories", "directories": ["/else"], "destination": "session"}
EDITS = {"type": "setMode", "mode": "acceptEdits", "destination": "session"}
AUTO = "Yes, and switch to auto mode · auto mode handles these prompts for you"
BASH = {"tool_name": "Bash", "tool_input": {"command": "make test"}}


def event(tool, *suggestions, **tool_input):
    return {"tool_name": tool, "tool_input": tool_input, "permission_suggestions": list(suggestions), "cwd": "/shop"}


def decision(form, digit):
    return form.submit([digit - 1], "").data["hookSpecificOutput"]["decision"]


@pytest.mark.parametrize(
    ("asked", "dialog", "effects"),
    [
        (event("Bash"), PermissionDialogContext(), "allow deny"),
        (event("Bash", EDITS), PermissionDialogContext(), "allow deny"),
        (event("Bash", RULE, FOLDER, EDITS), PermissionDialogContext(), "allow lasting deny"),
        (event("Bash", RULE), PermissionDialogContext(rules_are_managed=True), "allow deny"),
        (event("Bash", RULE) | {"permission_mode": "auto"}, PermissionDialogContext(), "allow deny"),
        (event("NewTool", RULE), PermissionDialogContext(), "allow deny"),
        (event("Edit", EDITS, FOLDER, file_path="/else/a"), PermissionDialogContext(), "allow mode deny"),
        (event("ExitPlanMode", plan="# Go"), PermissionDialogContext(), "mode mode deny"),
        (event("ExitPlanMode"), PermissionDialogContext(), "mode deny"),
        (event("Bash", RULE), PermissionDialogContext(("Yes", "No")), "allow deny"),
        (event("Bash"), PermissionDialogContext(("Yes", AUTO, "No")), "allow mode deny"),
        (event("Bash", RULE), PermissionDialogContext(("Yes", "Yes, and do something new", "No")), ""),
        (
            event("Skill", RULE),
            PermissionDialogContext(("Yes", "Yes, and don't ask again a", "Yes, and don't ask again b", "No")),
            "",
        ),
        (
            event("ExitPlanMode", plan="x"),
            PermissionDialogContext(("Yes, clear context and auto-accept edits", "Tell Claude what")),
            "",
        ),
    ],
)
def test_answers_follow_the_dialog_and_zero_always_refuses(asked, dialog, effects):
    form = hook_forms.form_from_hook_request("claude", asked, dialog)
    assert (" ".join(form.effects), len(form.options), bool(form.words)) == (effects, len(form.effects), bool(effects))
    assert not hook_forms.reply_allows_tool(form.refusal)


def test_lasting_answer_applies_what_the_dialog_would():
    command = hook_forms.form_from_hook_request("claude", event("Bash", FOLDER, EDITS))
    assert decision(command, 2)["updatedPermissions"] == [FOLDER]
    for path, rule in (("/shop/.claude/a", "/.claude/**"), ("/home/.claude/a", "~/.claude/**")):
        form = hook_forms.form_from_hook_request(
            "claude", event("Write", EDITS, file_path=path), PermissionDialogContext((), "/home/.claude")
        )
        assert decision(form, 2)["updatedPermissions"][0]["rules"] == [{"toolName": "Edit", "ruleContent": rule}]


def preview(path, tool, **tool_input):
    key = "notebook_path" if tool == "NotebookEdit" else "file_path"
    file = file_edits.read_file_snapshot(Disk(), str(path), "/")
    return hook_forms.form_from_hook_request("claude", event(tool, **{key: str(path)}, **tool_input), file=file)


def change(old, new, **more):
    return {"old_string": old, "new_string": new, **more}


NOTEBOOK = json.dumps({"cells": [{"id": "a", "source": ["x = 1\n", "y = 2"]}]})


@pytest.mark.parametrize(
    ("text", "tool", "tool_input", "changed"),
    [
        (None, "Write", {"content": "a\n"}, "+a"),
        ("a\nb\n", "Write", {"content": "a\n"}, "-b"),
        ("a\r\nb\r\n", "Edit", change("a\nb", "a\nc"), "-b|+c"),
        ("a\nb\na\n", "Edit", change("a", "c", replace_all=True), "-a|+c|-a|+c"),
        ("a\n", "MultiEdit", {"edits": [change("a", "b"), change("b", "c")]}, "-a|+c"),
        (NOTEBOOK, "NotebookEdit", {"cell_id": "a", "new_source": "x = 1\ny = 3"}, "-y = 2|+y = 3"),
        (NOTEBOOK, "NotebookEdit", {"cell_id": "cell-0", "edit_mode": "delete"}, "-x = 1|-y = 2"),
        (NOTEBOOK, "NotebookEdit", {"cell_id": "a", "edit_mode": "insert", "new_source": "z"}, "+z"),
    ],
)
def test_edit_is_a_diff_against_the_current_file(tmp_path, text, tool, tool_input, changed):
    if text is not None:
        (tmp_path / "file").write_text(text)
    form = preview(tmp_path / "file", tool, **tool_input)
    old_name, _, *hunks = form.lines[form.body_start :]
    assert (form.body_format, form.action, old_name == "--- /dev/null") == ("diff", "edit", text is None)
    assert "|".join(line for line in hunks if line[0] in "+-") == changed


@pytest.mark.guard
@pytest.mark.parametrize(
    ("tool", "fields", "text", "reason"),
    [
        ("Write", {"content": "a"}, "a", "stay the same"),
        ("Write", {}, "a", "has no content"),
        ("Edit", {"old_string": "", "new_string": "b"}, "a", "not in it"),
        ("Edit", {"old_string": "c", "new_string": "b"}, "a", "not in it"),
        ("Edit", {"old_string": "a", "new_string": "b"}, "aa", "more than once"),
        ("Edit", {"old_string": "a", "new_string": "b" * 2100, "replace_all": True}, "a" * 2100, "too large"),
        ("NotebookEdit", {"new_source": "b"}, "a", "not a notebook"),
        ("NotebookEdit", {"new_source": "b", "cell_id": "x"}, '{"cells": []}', "no such cell"),
    ],
    ids=lambda value: str(value)[:16],
)
def test_no_diff_is_shown_for_an_edit_with_an_uncertain_result(tool, fields, text, reason):
    with pytest.raises(file_edits.NoDiffError, match=reason):
        file_edits.preview_edit_as_diff(tool, fields, file_edits.FileSnapshot("/a", "/a", text))


@pytest.mark.parametrize(
    ("make", "why"),
    [
        (os.mkfifo, "not a regular file"),
        (os.mkdir, "not a regular file"),
        (lambda path: path.write_bytes(b"\x89PNG\0"), "binary"),
        (lambda path: path.write_bytes(b"a" * (file_edits.MAX_BYTES + 1)), "larger than"),
        (lambda path: path.symlink_to(path), "could not be read"),
    ],
)
def test_file_that_cannot_be_compared_is_never_shown_as_new(tmp_path, make, why):
    make(tmp_path / "file")
    form = preview(tmp_path / "file", "Write", content="text")
    assert why in form.lines[1]
    assert (form.body_format, form.action, form.lines[-1]) == ("", "", "content: text")


@pytest.mark.parametrize("changed", [(0,), (5, 7), (3, 40, 5999), (0, 5999), tuple(range(10, 4000, 9))])
@pytest.mark.parametrize("end", ["", "\n"])
def test_diff_is_one_that_git_applies(tmp_path, changed, end):
    old = "".join(f"line {number}\n" for number in range(6000))
    new = "\n".join("other\nlines" if number in changed else f"line {number}" for number in range(6000)) + end
    (tmp_path / "file").write_text(old)
    patch = "\n".join(diffs.build_unified_diff("a/file", old, "b/file", new)) + "\n"
    subprocess.run(["git", "apply", "--unidiff-zero"], cwd=tmp_path, input=patch, text=True, check=True)
    assert (tmp_path / "file").read_text() == new


@pytest.mark.guard
def test_diff_is_shown_in_full_if_too_much_has_changed_to_compare(monkeypatch):
    monkeypatch.setattr(diffs, "_MAX_COMPARED_LINES", 2)
    assert diffs.build_unified_diff("a", "1\n2\n3\n", "a", "4\n2\n5\n")[3:] == ["-1", "-2", "-3", "+4", "+2", "+5"]


def test_request_that_is_too_long_keeps_its_start_and_loses_its_answers():
    form = hook_forms.form_from_hook_request(
        "claude", event("Bash", command="make " * request_form.MAX_CHARS)
    ).as_read_only()
    assert (form.fits_size_limits, form.is_answerable, form.action) == (True, False, "")
    assert "too long" in form.lines[0]
    assert form.lines[2].startswith("command: make")


@pytest.mark.guard
@pytest.mark.parametrize(
    ("event", "label"),
    [
        ({"tool_name": "ExitPlanMode", "tool_input": {"plan": "x"}}, "Yes"),
        (BASH, "Yes, and don't ask again"),
        (BASH, "Yes, and don't ask again for: rm *"),
    ],
)
def test_no_dialog_option_is_offered_if_one_has_no_exact_hook_output(event, label):
    assert claude_choices.build_permission_choices(event, PermissionDialogContext((label, "No"))) == []


@pytest.mark.guard
@pytest.mark.parametrize(("path", "folder"), [("~/notes", "/nowhere"), ("a\0b", "/nowhere"), ("notes", "")])
def test_edited_file_with_an_uncertain_path_is_not_treated_as_new(path, folder):
    assert file_edits.read_file_snapshot(Disk(), path, folder).problem == "its path cannot be resolved"


@pytest.mark.guard
def test_request_names_the_target_of_an_edited_link(tmp_path):
    (tmp_path / "notes").symlink_to(tmp_path / "keys")
    file = file_edits.read_file_snapshot(Disk(), f"{tmp_path}/notes", "")
    event = {"tool_name": "Write", "tool_input": {"file_path": file.path, "content": "x"}}
    assert f"resolves to: {tmp_path}/keys" in hook_forms.form_from_hook_request("claude", event, file=file).lines
