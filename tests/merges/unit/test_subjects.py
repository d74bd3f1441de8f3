"""Where a commit's subject ends."""

import pytest

from sot_tui.base.task_text import make_commit_subject, make_subject_from_report

TAIL = "for every customer who has an open invoice in the ledger"


@pytest.mark.parametrize(
    "subject",
    [
        'Show "No items. Add one" in the cart',
        "Show “Saved! Go on” after a save",
        "Show 'It's empty. Add one' in the user's cart",
        "Accept `a ? b : c` in rules",
        "Accept ``a`. b`` in rules",
        "Zeige „Leer. Bitte füllen“ an",
        "Round prices (see the RFC. It is short) per line",
        f'Print the line "total: 12 - paid" {TAIL}',
        f"Make the parser accept `def f(x: int) (y)` {TAIL}",
    ],
)
def test_subject_is_not_cut_inside_a_quotation(subject):
    assert make_commit_subject(f'{subject}. Then say "hi". Thanks.') == subject


@pytest.mark.parametrize(
    ("texts", "subject"),
    [
        (['Show "No items\nin the cart" at once\nMore'], 'Show "No items in the cart" at once'),
        (['Show "No items', "Fix the cart"], "Fix the cart"),
        (["Fix the user's cart. It's the users' wish"], "Fix the user's cart"),
        (['Support 5" disks. And 3" ones'], 'Support 5" disks'),
        (['Split at the dot. It is "."'], "Split at the dot"),
        (["Accept a ? b in rules", "Accept `a ? b` in rules"], "Accept a ? b in rules"),
        ([f'Print the line "total: 12", because it helps {TAIL}'], 'Print the line "total: 12"'),
    ],
)
def test_subject_ends_outside_of_what_is_really_quoted(texts, subject):
    assert make_commit_subject(*texts) == subject


@pytest.mark.parametrize(
    ("report", "subject"),
    [
        ("added refunds. All 12 tests pass.", "Added refunds"),
        ("Done: added refunds", "Added refunds"),
        ("Finished the refund page", "Finished the refund page"),
        ("增加了退款", "增加了退款"),
        ("All done.", ""),
        ("Fixed.", ""),
        ("I wrote FAQ.md and linked it from the README; all tests pass", ""),
        ("", ""),
    ],
)
def test_report_gives_a_subject_only_if_it_says_what_was_done(report, subject):
    assert make_subject_from_report(report) == subject
