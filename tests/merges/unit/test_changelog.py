"""Changelogs are merged by their entries, as projects really write them."""

# ruff: noqa: E501  (a table of cases)

import random

import pytest

from sot_tui.git.conflicts import changelog
from sot_tui.git.conflicts.changelog import is_changelog, merge_changelog

KEEP = "# Changelog\n\n## [Unreleased]\n{}\n## [1.0.0] - 2026-01-01\n\n### Added\n\n- First\n\n[1.0.0]: https://x/1\n"
RST = "Version 2.0\n-----------\n\n{}\n\n{}\n\nVersion 1.0\n-----------\n\nReleased 2026-01-01\n\n-   First.\n"
PLAIN = "{}\n==========\n\n{}\n\n1.0.0 / 2026-01-01\n==================\n\n  * First\n"
ADDED = "\n### Added\n\n{}\n"
CODE = "\n\n```sh\nshop migrate\n```"
FIXED = "\n### Fixed\n\n{}\n"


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
    "entries end in the same code block": (
        keep("- Old"), keep(f"- Old\n- A:{CODE}"), keep(f"- Old\n- B:{CODE}"), keep(f"- Old\n- A:{CODE}\n- B:{CODE}"),
    ),
    "entries share a step": (keep("- Old"), keep("- Old\n- A:\n\n1. Migrate"), keep("- Old\n- B:\n\n1. Migrate"), None),
    "an entry has a heading": (keep("- Old"), keep("- Old\n- A\n\n#### Upgrading\n\nRun it."), keep("- Old\n- B"), None),
    "both add a paragraph": (KEEP.format(""), KEEP.format("\nAdd A.\n"), KEEP.format("\nAdd B.\n"), None),
    "the branch opens a version above Unreleased": ("## 1.0\n\n- Old\n", "## Unreleased\n\n- A\n\n## 1.0\n\n- Old\n", "## 1.1\n\n- B\n\n## 1.0\n\n- Old\n", None),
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
def test_conflicting_entries_each_stay_whole_and_in_their_section(case, newline):
    *sides, expected = (text and text.replace("\n", newline) for text in CASES[case])
    assert merge_changelog(*sides, None) == expected


def test_entry_that_git_puts_under_a_new_release_moves_back_or_conflicts():
    base = keep("- Old\n- Older")
    released = keep(released="- Old\n- Older")
    misfiled = keep(released="- Old\n- Older\n- B")
    assert merge_changelog(base, released, keep("- Old\n- Older\n- B"), misfiled) == keep(
        "- B", released="- Old\n- Older"
    )
    assert merge_changelog(base, released, keep("- Old\n- Oldest\n- B"), misfiled) is None


@pytest.mark.parametrize(
    "sides",
    [
        ("- Nothing yet\n", "- Nothing yet\n- A\n", "- B\n"),
        ("- Old\n", "- Ours\n", "- Theirs\n"),
        ("## 1.1\n\n- New\n\n## 1.0\n\n- Old\n", "## 1.1\n\n- New\n", "## 1.1\n\n- New\n\n## 1.0\n\n- Old\n- B\n"),
    ],
)
@pytest.mark.guard
def test_changelog_is_not_merged_automatically_if_one_side_removes_what_the_other_needs(sides):
    assert changelog.merge_changelog(*sides, None) is None


def test_result_of_git_is_kept_if_every_entry_is_in_its_section():
    by_git = keep("- A\n\n- Old\n- B")
    assert merge_changelog(keep("- Old"), keep("- A\n\n- Old"), keep("- Old\n- B"), by_git) is by_git


def test_source_files_are_not_mistaken_for_changelogs():
    names = ["CHANGELOG.md", "pkg/a/History.md", "CHANGES.rst", "NEWS", "history.py", "news/item.md", "src/changes.ts"]
    assert list(filter(is_changelog, names)) == names[:4]


CERTAIN_BLOCKS = (
    "\n  and a second line.",
    "\n  - nested\n  - list",
    "\n\n  An indented paragraph.",
    "\n\nA paragraph at the margin.",
    "\n\nExample:\n\n    shop migrate",
    "\n\n~~~\n- no bullet\n~~~",
    "\n\n````md\n```\n## no heading\n\n- no bullet\n```\n````",
    CODE,
)
DOUBTFUL_BLOCKS = (
    "\n\n1. Stop\n2. Start",
    "\n\n#### Upgrading\n\nRun it.",
    "\n\n[guide]: https://x/guide",
    "\n\nSteps:\n\n- Stop",
)


@pytest.mark.parametrize("blocks", [CERTAIN_BLOCKS, CERTAIN_BLOCKS + DOUBTFUL_BLOCKS], ids=["certain", "doubtful"])
def test_each_random_entry_lands_byte_for_byte_or_conflicts(blocks):
    for seed in range(150):
        dice = random.Random(seed)
        old = {"added": dice.choice([[], ["- Old"], ["- Old", "- Older"]]), "fixed": dice.choice([[], ["- Mended"]])}
        base = keep(**{name: "\n".join(entries) for name, entries in old.items()})
        target = base
        landed = [*old["added"], *old["fixed"]]
        for number in range(5):
            entry = f"- Change {number}" + "".join(dice.sample(blocks, dice.randint(0, 3)))
            sections = {name: list(entries) for name, entries in old.items()}
            section = sections[dice.choice(["added", "fixed"])]
            section.insert(dice.randint(0, len(section)), entry)
            branch = keep(**{name: "\n".join(entries) for name, entries in sections.items()})
            merged = branch if target == base else merge_changelog(base, target, branch, None)
            assert merged or blocks != CERTAIN_BLOCKS, f"seed {seed}"
            if merged:
                target = merged
                landed.append(entry)
        rest = target
        for entry in sorted(landed, key=len, reverse=True):
            assert rest.count(f"\n{entry}\n") == 1, f"seed {seed}"
            rest = rest.replace(f"\n{entry}\n", "\n")
        assert set(rest.splitlines()) <= set(keep("\n", "\n").splitlines()), f"seed {seed}"
