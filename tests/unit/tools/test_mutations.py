"""The hand-made mutations take minutes to try, so a change of the source could outdate one unnoticed."""

from tools.mutations import MUTATIONS, ROOT


def test_mutations_when_the_source_has_changed_then_each_still_finds_its_line_and_its_test():
    for one in MUTATIONS:
        assert (ROOT / one.file).read_text(encoding="utf-8").count(one.was) == 1, one.what
        assert (ROOT / one.test.split(" ")[0].partition("::")[0]).exists(), one.what
