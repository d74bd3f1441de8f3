"""Changelogs are merged by their entries, as projects really write them."""
# ruff: noqa: E501  (a table of cases)

import pytest

from sot_tui.work.conflicts.changelog import is_changelog, merge_changelog

KEEP = "# Changelog\n\n## [Unreleased]\n{}\n## [1.0.0] - 2026-01-01\n\n### Added\n\n- First\n\n[1.0.0]: https://x/1\n"
RST = "Version 2.0\n-----------\n\n{}\n\n{}\n\nVersion 1.0\n-----------\n\nReleased 2026-01-01\n\n-   First.\n"
PLAIN = "{}\n==========\n\n{}\n\n1.0.0 / 2026-01-01\n==================\n\n  * First\n"
ADDED, FIXED = "\n### Added\n\n{}\n", "\n### Fixed\n\n{}\n"


def keep(added="", fixed="", released=""):
    release = f"\n## [1.1.0] - 2026-02-01\n{ADDED.format(released)}" * bool(released)
    return KEEP.format(ADDED.format(added) * bool(added) + FIXED.format(fixed) * bool(fixed) + release)


CASES = {
    "both at the top": (keep("- Old"), keep("- A\n- Old"), keep("- B\n- Old"), keep("- B\n- A\n- Old")),
    "two at the top": (keep("- Old"), keep("- A\n- Old"), keep("- B\n- C\n- Old"), keep("- B\n- C\n- A\n- Old")),
    "both at the end": (keep("- Old"), keep("- Old\n- A"), keep("- Old\n- B"), keep("- Old\n- A\n- B")),
    "the same entry": (keep("- Old"), keep("- Old\n- A\n- C"), keep("- Old\n- A"), keep("- Old\n- A\n- C")),
    "entries share a line": (
        keep("- Old"), keep("- Old\n- A\n  Thanks!"), keep("- Old\n- B\n  Thanks!"),
        keep("- Old\n- A\n  Thanks!\n- B\n  Thanks!"),
    ),
    "both add the section": (keep(), keep(fixed="- A"), keep(fixed="- B"), keep(fixed="- B\n- A")),
    "each adds another section": (keep(), keep(fixed="- A"), keep("- B"), keep("- B", "- A")),
    "released meanwhile": (keep("- Old"), keep(released="- Old"), keep("- Old\n- B"), keep("- B", released="- Old")),
    "released, and no new heading": (
        keep("- Old"), keep("- Old").replace("[Unreleased]", "[1.1.0] - 2026-02-01"), keep("- Old\n- B"),
        keep("- B", released="- Old"),
    ),
    "both replace a placeholder": (
        KEEP.format("\nNothing yet.\n"), KEEP.format("\n- A\n"), KEEP.format("\n- B\n"), KEEP.format("\n- B\n- A\n"),
    ),
    "a code block with a heading in it": (
        keep("- Old"), keep("- Old\n- A"), keep("- Old\n- B:\n\n  ```\n# run\n  ```"),
        keep("- Old\n- A\n- B:\n\n  ```\n# run\n  ```"),
    ),
    "both create the file": ("", "# Changelog\n\n- A\n", "# Change log\n\n- B\n", "# Changelog\n\n- B\n- A\n"),
    "no last newline": ("- Old", "- Old\n- A", "- Old\n- B", "- Old\n- A\n- B"),
    "reStructuredText": tuple(
        RST.format("Unreleased", entries)
        for entries in ("-   Old.", "-   Old.\n-   A\n    long.", "-   Old.\n-   B.", "-   Old.\n-   A\n    long.\n-   B.")
    ),
    "indented, and released": (
        PLAIN.format("unreleased", "  * Old"), PLAIN.format("1.1.0 / 2026", "  * Old"),
        PLAIN.format("unreleased", "  * Old\n  * B"),
        "unreleased\n==========\n\n  * B\n\n" + PLAIN.format("1.1.0 / 2026", "  * Old"),
    ),
    "the branch edits an entry": (keep("- Old"), keep("- Old\n- A"), keep("- Older"), None),
    "the branch makes a release": (keep("- Old"), keep("- Old\n- A"), keep(released="- Old"), None),
    "its version was released, and there is no next": (
        RST.format("Unreleased", "-   Old."), RST.format("Released 2026-02-01", "-   Old."),
        RST.format("Unreleased", "-   Old.\n-   B."), None,
    ),
    "a newer version is above its own": ("## 1.1\n\n- Old\n", "## 1.2\n\n- A\n\n## 1.1\n\n- Old\n", "## 1.1\n\n- Old\n- B\n", None),
}  # fmt: skip


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("case", CASES)
def test_entries_when_git_conflicts_then_each_is_whole_and_in_its_section(case, newline):
    *sides, expected = (text and text.replace("\n", newline) for text in CASES[case])
    assert merge_changelog(*sides, None) == expected


def test_entry_when_git_files_it_under_a_new_release_then_it_moves_back_or_conflicts():
    base, released, misfiled = (
        keep("- Old\n- Older"),
        keep(released="- Old\n- Older"),
        keep(released="- Old\n- Older\n- B"),
    )
    assert merge_changelog(base, released, keep("- Old\n- Older\n- B"), misfiled) == keep(
        "- B", released="- Old\n- Older"
    )
    assert merge_changelog(base, released, keep("- Old\n- Oldest\n- B"), misfiled) is None


def test_result_when_git_has_every_entry_in_its_section_then_it_is_kept():
    by_git = keep("- A\n\n- Old\n- B")
    assert merge_changelog(keep("- Old"), keep("- A\n\n- Old"), keep("- Old\n- B"), by_git) is by_git


def test_names_when_they_are_source_files_then_they_are_no_changelogs():
    names = ["CHANGELOG.md", "pkg/a/History.md", "CHANGES.rst", "NEWS", "history.py", "news/item.md", "src/changes.ts"]
    assert list(filter(is_changelog, names)) == names[:4]
