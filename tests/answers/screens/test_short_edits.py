"""An edit names its file once, and a small one is wholly visible in a small window."""

import pytest

from sot_tui.agents.doors.diffs import NO_FILE, build_unified_diff
from sot_tui.fleet.values import PendingAgentRequest
from sot_tui.screens.requests.edits import shorten_edit, shorten_summary


def shorten(diff, *paths):
    head = ("Allow?", f"files: {', '.join(paths)}", "reason: tidy")
    request = PendingAgentRequest("1", "s", "hook", 0, "permission", "", (*head, *diff), (), body_start=3, paths=paths)
    return [line for part in shorten_edit(request, "/src/shop") for line in part]


@pytest.mark.parametrize("path", ["/src/shop/a.py", "/src/shop/../a.py", "/src/shop2/a.py", "/src/shop//etc/a"])
def test_path_appears_once_and_is_relative_only_inside_the_project(path):
    diff = build_unified_diff(path, "1\n2\n3\n4\n5\n6\n7\n", path, "1\n2\n3\nfour\n5\n6\n7\n")
    shown = "a.py" if path == "/src/shop/a.py" else path
    assert shorten(diff, path) == [f"Allow? {shown}", "reason: tidy", "@@ line 3", " 3", "-4", "+four", " 5"]
    assert shorten_summary(f"approve Edit: {path}", "/src/shop") == f"approve Edit: {shown}"
    assert shorten_summary(f"approve Bash: {path}", "/src/shop") == f"approve Bash: {path}"


def test_changed_lines_stay_when_they_look_like_file_names():
    diff = build_unified_diff("/a", "-- /a\n", "/b", "++ /a\n") + build_unified_diff("/c", "", NO_FILE, "")
    expected = ["File /a (moved to /b)", "@@ line 1", "--- /a", "+++ /a", "File /c (deleted)"]
    assert shorten(diff, "/a", "/b", "/c")[2:] == expected


def test_diff_when_its_counts_are_wrong_then_nothing_is_left_out():
    diff = ["--- /a", "+++ /a", "@@ -1 +1 @@", "-old", "+new", "+more"]
    assert shorten(diff, "/a") == ["Allow?", "files: /a", "reason: tidy", *diff]
