"""Defects that git would merge without complaint."""

import pytest

from sot_tui.git.merges import inspection
from tests.merges.prepared import MARKERS

pytestmark = pytest.mark.guard


def find_defects(repo, old, new):
    return inspection.find_merge_result_defects(str(repo.a), str(repo.main), old, new)


def test_markers_that_are_only_moved_or_exchanged_are_no_defect(repo):
    text = "".join(f"line {number}\n" for number in range(40))
    old = repo.commit(repo.a, {"docs": text + MARKERS})
    moved = repo.commit(repo.a, {"docs": None, "manual": f"{text}{MARKERS}>>>>>>>>>> longer\n"})
    assert find_defects(repo, old, moved).files_with_markers == ()
    more = repo.commit(repo.a, {"manual": text + MARKERS * 2})
    assert find_defects(repo, old, more).files_with_markers == ("manual",)


@pytest.mark.parametrize("is_users_clone_checked_out", [True, False])
def test_submodule_commit_must_be_pushed_or_in_the_users_clone(repo, is_users_clone_checked_out):
    library = repo.root / "library"
    repo.git("init", "--quiet", library)
    repo.commit(library, {"lib": "1\n"})
    allow = ("-c", "protocol.file.allow=always")
    repo.git(*allow, "submodule", "--quiet", "add", library, "lib")
    old = repo.commit(repo.main, {}, "Add the library")
    repo.git("merge", "--quiet", "--no-edit", "main", at=repo.a)
    repo.git(*allow, "submodule", "--quiet", "update", "--init", at=repo.a)
    fix = repo.commit(repo.a / "lib", {"lib": "2\n"})
    new = repo.commit(repo.a, {}, "Use the fix")
    assert find_defects(repo, old, new).unreachable_submodules == ("lib",)

    repo.git("fetch", "--quiet", repo.a / "lib", f"{fix}:refs/heads/fix", at=repo.main / "lib")
    if not is_users_clone_checked_out:
        repo.git("submodule", "--quiet", "deinit", "lib")
    assert find_defects(repo, old, new).unreachable_submodules == ()
