"""Tells from an answer how its turn ended: by its report line, and without one by a guess. No I/O.

An *ending* is one line of untrusted text, as in `Session.answer_end`: the report line, or else the last sentence.
"""

import re
from itertools import dropwhile

from sot_tui.agents.transcripts.summaries.wording import LINE_CHARS, markdown_to_one_line
from sot_tui.comm.report_line import find_report

_CHOICE = r"\s*(?:$|[-*+] |\(?\w[.)] )"
_QUESTION = r"(?i)[?？؟][\s\"'”’)\]*_]*(?:\([^()?]*\)|(?:Please |Just )?(?:let me know|tell me)[^.?]*\.?)?\W*$"
"""A question at the end of an answer, such as `Shall I go on?` or `Which one? Let me know.`"""


def quote_ending(markdown: str, earlier: str = "") -> str:
    """Return a turn's ending after one more message. A report in its `earlier` ending stands until the next report."""
    report = find_report(markdown)
    if report:
        return markdown_to_one_line(report.line)
    return earlier if find_report(earlier) else _quote_last_sentence(markdown)


def is_question(ending: str) -> bool:
    report = find_report(ending)
    return report.asks if report else bool(re.search(_QUESTION, ending))


def is_reported_question(ending: str) -> bool:
    report = find_report(ending)
    return report is not None and report.asks


def get_headline(ending: str) -> str | None:
    report = find_report(ending)
    return report.text if report else None


def strip_keyword(ending: str) -> str:
    return get_headline(ending) or ending


def keep_question(before_mail: str, after_mail: str) -> str:
    """Return the ending that counts after a turn which mail began. Only a reported question replaces an open one."""
    return before_mail if is_question(before_mail) and not is_reported_question(after_mail) else after_mail


def keep_report(before_mail: str, after_mail: str) -> str:
    """Like `keep_question`, but a reported result also stands until the next report."""
    report = find_report(before_mail)
    if report and not report.waits and not find_report(after_mail):
        return before_mail
    return keep_question(before_mail, after_mail)


def keep_headline(before_upkeep: str, after_upkeep: str) -> str:
    """Return the ending that counts after a turn which only saw to the branch. A result still describes the task."""
    before = find_report(before_upkeep)
    after = find_report(after_upkeep)
    was_done = before is not None and not (before.asks or before.waits)
    is_open = is_question(after_upkeep) or (after is not None and after.waits)
    return before_upkeep if was_done and not is_open else after_upkeep


def _quote_last_sentence(markdown: str) -> str:
    """Return the last sentence on one line, or the question if the text ends with its choices."""
    lines = markdown[-8 * LINE_CHARS :].strip().split("\n")
    prose = list(dropwhile(re.compile(_CHOICE).match, reversed(lines)))
    last = prose[0] if prose and prose[0].rstrip("*_: ").endswith(("?", "？")) else lines[-1]
    *earlier, sentence = re.split(r"(?<=[.!?]) +(?=[A-Z])", markdown_to_one_line(last, 8 * LINE_CHARS))
    # A question is kept together with a remark that follows it.
    if earlier and earlier[-1].endswith("?"):
        sentence = f"{earlier[-1]} {sentence}"
    return sentence if len(sentence) <= LINE_CHARS else f"…{sentence[1 - LINE_CHARS :]}"
