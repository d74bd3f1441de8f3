"""An edit names its file once, and a small one is wholly visible in a small window."""

import pytest

from sot_tui.agents.channels.diffs import NO_FILE, build_unified_diff
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.screens.answers.edits import shorten_edit, shorten_summary
from tests.answers.screens.test_safe_answers import door
from tests.support.screens.scenes import open_scene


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


def test_diff_with_wrong_line_counts_is_shown_in_full():
    diff = ["--- /a", "+++ /a", "@@ -1 +1 @@", "-old", "+new", "+more"]
    assert shorten(diff, "/a") == ["Allow?", "files: /a", "reason: tidy", *diff]


async def test_edit_of_three_lines_is_wholly_visible_at_80x24_among_many_agents():
    path = "/src/shop/a.py"
    text = "1\n2\n3\na\nb\nc\n7\n8\n9\n"
    lines = ("Allow Edit?", f"file_path: {path}", *build_unified_diff(path, text, path, text.upper()))
    options = ("Yes", "Yes, " + "and a label of two rows " * 4, "No")
    scene = door(lines=lines, options=options, body_format="diff", body_start=2, paths=(path,))
    for number in range(12):
        scene.put(f"busy{number}", "* Testing")
    async with open_scene(scene, (80, 24)) as opened:
        await opened.until(lambda: opened.nav.pane.shown_question.fully_visible)
        assert "Allow Edit? a.py" in opened.screen_text()
