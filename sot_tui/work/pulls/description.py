"""Suggests a pull request's title and body from the agent's conversation, its commits and the repository's template."""

from __future__ import annotations

import re

from sot_tui.agents.transcripts.reading import entries, logs
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.sessions.session import Session
    from sot_tui.work.pulls.push import CommitSummary

MAX_TITLE_CHARS, MAX_BODY_CHARS = 256, 65_536
"""GitHub's limits."""
_MAX_PART_CHARS = 20_000
_PLACEHOLDER_SUBJECT = re.compile(
    r"\W*(?:wip\b.*|tmp|temp|fix(?:es)?|updates?|changes?|checkpoint|(?:fixup|squash|amend)!.*|merge .*)?\W*",
    re.IGNORECASE,
)
_TEMPLATE_PATH = re.compile(r"(?:\.github/|docs/)?pull_request_template(?:\.md|\.txt|/[^/]+\.md)?", re.IGNORECASE)


class ConversationSummary(NamedTuple):
    """The title of an agent's conversation and its last answer. Either may be empty."""

    title: str = ""
    last_answer: str = ""
    title_is_prompt: bool = False
    """The agent gave the conversation no title, so `title` is the start of the first prompt."""


class PullRequestText(NamedTuple):
    """A pull request's title and body."""

    title: str = ""
    body: str = ""


def read_session_title_and_last_answer(session: Session | None) -> ConversationSummary:
    """Read a session's title and the whole of its last answer from its transcript."""
    if session is None:
        return ConversationSummary()
    answers, prompts = [], []
    if session.transcript and logs.has_transcript_reader(session.agent):
        try:
            page = logs.open_transcript(session.agent, session.transcript, session.id).read_page_before(None)
            answers = [entry.text for entry in page.entries if entry.kind == entries.ANSWER]
            prompts = [" ".join(entry.text.split()) for entry in page.entries if entry.kind == entries.PROMPT]
        except OSError:
            pass  # the commits' messages are used instead
    is_prompt = session.title.endswith("…") or session.title in prompts
    return ConversationSummary(session.title, answers[-1] if answers else "", is_prompt)


def suggest_title_and_body(
    folder: str, branch: str, commits: Sequence[CommitSummary], conversation: ConversationSummary, template: str
) -> PullRequestText:
    """Suggest a pull request's title and body from the agent's conversation.

    Without a conversation, the commit messages are used, except placeholders such as "wip".
    """
    telling = [commit for commit in commits if not _PLACEHOLDER_SUBJECT.fullmatch(commit.subject)]
    from_branch = re.sub(r"[-_]+", " ", branch.rpartition("/")[2]).capitalize()
    has_own_title = conversation.title and not conversation.title_is_prompt
    title = telling[0].subject if telling and not has_own_title else conversation.title or from_branch
    if conversation.last_answer:
        summary = conversation.last_answer
    elif len(telling) == 1:
        summary = git.read_output_or_empty(
            folder, "log", "-1", "--no-show-signature", "--format=%b", telling[0].id, "--"
        )
    else:
        summary = "\n".join(f"- {commit.subject}" for commit in telling)
    body = "\n\n".join(filter(None, (summary[:_MAX_PART_CHARS].strip(), template)))
    return PullRequestText(sanitize_line(title, MAX_TITLE_CHARS), sanitize_lines(body, _MAX_PART_CHARS))


def read_template(folder: str, commit: str) -> str:
    """Return a commit's pull request template, searching the same paths as GitHub, or "" if there is none.

    A folder of templates is used only if it contains exactly one.
    """
    listed = git.read_nul_separated_output(folder, "ls-tree", "-z", "--full-tree", commit)
    listed += git.read_nul_separated_output(folder, "ls-tree", "-z", "-r", "--full-tree", commit, ".github", "docs")
    files = (entry.split(None, 3) for entry in listed if entry.startswith("100"))
    blobs = {path: blob for _, _, blob, path in files if _TEMPLATE_PATH.fullmatch(path)}
    single = [path for path in blobs if "template/" not in path.lower()]
    paths = sorted(single, key=lambda path: (not path.startswith("."), "/" in path)) or [*blobs] * (len(blobs) == 1)
    return git.read_output(folder, "cat-file", "blob", blobs[paths[0]])[:_MAX_PART_CHARS].strip() if paths else ""
