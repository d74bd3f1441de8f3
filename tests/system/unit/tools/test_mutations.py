"""The hand-made mutations take minutes to try, so a change of the source could outdate one unnoticed."""

from tools.mutations import MUTATIONS, ROOT


def test_each_mutation_still_finds_its_line_and_its_test():
    for mutation in MUTATIONS:
        assert (ROOT / mutation.file).read_text(encoding="utf-8").count(mutation.original) == 1, mutation.description
        assert (ROOT / mutation.test.split(" ")[0].partition("::")[0]).exists(), mutation.description
