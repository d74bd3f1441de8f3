"""Suggests a pull request's title and body from the agent's conversation, its commits and the repository's template."""

import re
from collections.abc import Sequence

from sot_tui.agents.transcripts.reading import entries, logs
from sot_tui.agents.transcripts.summaries.wording import markdown_to_one_line
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.comm.report_line import put_headline_first
from sot_tui.git import runner
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.git.pulls.push import CommitSummary

MAX_TITLE_CHARS = 256
MAX_BODY_CHARS = 65_536
"""GitHub's limits."""
_MAX_PART_CHARS = 20_000
_PLACEHOLDER_SUBJECT = re.compile(
    r"\W*(?:wip\b.*|tmp|temp|fix(?:es)?|updates?|changes?|checkpoint|(?:fixup|squash|amend)!.*|merge .*)?\W*",
    re.IGNORECASE,
)
"""A commit subject that says nothing about the work, such as `wip`, `fixes` or `fixup! Add login`."""
_TEMPLATE_PATH = re.compile(r"(?:\.github/|docs/)?pull_request_template(?:\.md|\.txt|/[^/]+\.md)?", re.IGNORECASE)
"""The path of a pull request template, such as `.github/PULL_REQUEST_TEMPLATE.md`."""


class ConversationSummary(Record):
    """The title of an agent's conversation and its last answer. Either may be empty."""

    title: str = ""
    last_answer: str = ""
    title_is_prompt: bool = False
    """The agent gave the conversation no title, so `title` is the start of the first prompt."""


class PullRequestText(Record):
    """A pull request's title and body."""

    title: str = ""
    body: str = ""


def read_session_title_and_last_answer(session: Session | None) -> ConversationSummary:
    """Read a session's title and the whole of its last answer from its transcript."""
    if session is None:
        return ConversationSummary()
    answers = []
    prompts = []
    if session.transcript and logs.has_transcript_reader(session.agent):
        try:
            page = logs.open_transcript(session.agent, session.transcript, session.id).read_page_before(None)
            answers = [entry.text for entry in page.entries if entry.kind == entries.ANSWER]
            prompts = [" ".join(entry.text.split()) for entry in page.entries if entry.kind == entries.PROMPT]
        except OSError:
            pass  # the commits' messages are used instead
    is_prompt = session.title.endswith("…") or session.title in prompts
    return ConversationSummary(session.title, put_headline_first(_find_whole_answer(session, answers)), is_prompt)


def _find_whole_answer(session: Session, answers: Sequence[str]) -> str:
    """Return the answer whose start the session shows. A task keeps it through turns that only reply to mail."""
    for answer in reversed(answers):
        if markdown_to_one_line(answer) == session.answer:
            return answer
    return answers[-1] if answers else ""


def suggest_title_and_body(
    folder: str, branch: str, commits: Sequence[CommitSummary], conversation: ConversationSummary, template: str
) -> PullRequestText:
    """Suggest a pull request's title and body from the agent's conversation.

    Without a conversation, the commit messages are used, except placeholders such as "wip".
    """
    meaningful = [commit for commit in commits if not _PLACEHOLDER_SUBJECT.fullmatch(commit.subject)]
    title = _choose_title(branch, meaningful, conversation)
    summary = _choose_summary(folder, meaningful, conversation)
    body = "\n\n".join(filter(None, (summary[:_MAX_PART_CHARS].strip(), template)))
    return PullRequestText(sanitize_line(title, MAX_TITLE_CHARS), sanitize_lines(body, _MAX_PART_CHARS))


def _choose_title(branch: str, commits: Sequence[CommitSummary], conversation: ConversationSummary) -> str:
    """Prefer the agent's own title, then a commit's subject, then the first prompt, and last the branch's name."""
    if conversation.title and not conversation.title_is_prompt:
        return conversation.title
    if commits:
        return commits[0].subject
    if conversation.title:
        return conversation.title
    short_name = branch.rpartition("/")[2]
    return re.sub(r"[-_]+", " ", short_name).capitalize()


def _choose_summary(folder: str, commits: Sequence[CommitSummary], conversation: ConversationSummary) -> str:
    """Prefer the agent's last answer, then the body of the only commit, and last a list of the commits' subjects."""
    if conversation.last_answer:
        return conversation.last_answer
    if len(commits) == 1:
        return runner.read_git_or_empty(folder, "log", "-1", "--no-show-signature", "--format=%b", commits[0].id, "--")
    return "\n".join(f"- {commit.subject}" for commit in commits)


def read_template(folder: str, commit: str) -> str:
    """Return a commit's pull request template, searching the same paths as GitHub, or "" if there is none.

    A folder of templates is used only if it contains exactly one.
    """
    listed = runner.read_git_entries(folder, "ls-tree", "-z", "--full-tree", commit)
    listed += runner.read_git_entries(folder, "ls-tree", "-z", "-r", "--full-tree", commit, ".github", "docs")
    # Each entry is `MODE TYPE ID<tab>PATH`, and the mode of a regular file starts with 100.
    files = (entry.split(None, 3) for entry in listed if entry.startswith("100"))
    blobs = {path: blob for _, _, blob, path in files if _TEMPLATE_PATH.fullmatch(path)}
    single = [path for path in blobs if "template/" not in path.lower()]
    # As on GitHub, `.github/` comes first, then the top folder, then `docs/`.
    paths = sorted(single, key=lambda path: (not path.startswith("."), "/" in path))
    if not paths and len(blobs) == 1:
        paths = list(blobs)
    if not paths:
        return ""
    template = runner.read_git(folder, "cat-file", "blob", blobs[paths[0]])
    return template[:_MAX_PART_CHARS].strip()
