"""Asks GitHub about pull requests, with a single GraphQL request through `gh api`, and parses the reply.

`gh pr list` would take one request for each page and cannot return review threads. This query fetches only a single
page of each list, and a one-sentence note tells the user what was left out.
"""

import json
from collections.abc import Collection, Iterator
from typing import Any

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import gh
from sot_tui.git.pulls.values import (
    APPROVED,
    CHANGE_REQUEST,
    CHANGES_REQUESTED,
    COMMENT,
    DRAFT,
    FAILED_CHECK,
    OPEN,
    GitHubRepository,
    PullRequest,
)

MAX_PER_BRANCH = 10
"""How many of the most recently updated pull requests with one branch name are read."""
MAX_ITEMS = 100
"""How many of a pull request's checks, review threads, reviews and comments are read: GitHub's page size."""
MAX_THREAD_COMMENTS = 20
UNREADABLE = "gh's answer could not be read"
_PASSED = {"SUCCESS", "NEUTRAL", "SKIPPED"}
_RUNNING = {"", "PENDING", "EXPECTED"}
_CANCELLED = {"CANCELLED", "STALE"}
_MERGE_METHODS = {"squash": "squashMergeAllowed", "merge": "mergeCommitAllowed", "rebase": "rebaseMergeAllowed"}
_LIST_FIELDS = "number,url,state,isDraft,headRefName,headRefOid,statusCheckRollup"
_ORDER = "first: $limit, orderBy: {field: UPDATED_AT, direction: DESC}"
_PAGE = "{ pageInfo { hasNextPage } nodes { ...pull } }"
_FRAGMENT = """
fragment pull on PullRequest {
  number url state isDraft baseRefName headRefName headRefOid isCrossRepository headRepositoryOwner { login }
  author { login } viewerDidAuthor reviewDecision mergeStateStatus autoMergeRequest { enabledAt } mergeCommit { oid }
  isInMergeQueue commits(last: $items) { nodes { commit { oid } } }
  statusCheckRollup: commits(last: 1) { nodes { commit { statusCheckRollup { state contexts(first: $items) {
    pageInfo { hasNextPage }
    nodes {
      ... on CheckRun {
        id name status conclusion startedAt checkSuite { workflowRun { event workflow { name } } }
        detailsUrl @include(if: $text) title @include(if: $text) summary @include(if: $text)
      }
      ... on StatusContext { id context state targetUrl @include(if: $text) description @include(if: $text) }
    }
  } } } } }
  reviews(last: $items) { pageInfo { hasPreviousPage } nodes { id state author { __typename login } body } }
  comments(last: $items) {
    pageInfo { hasPreviousPage } nodes { id isMinimized author { __typename login } body @include(if: $text) }
  }
  reviewThreads(last: $items) { pageInfo { hasPreviousPage } nodes {
    isResolved isOutdated path line originalLine
    comments(last: $replies) { totalCount nodes { id state author { login } body @include(if: $text) } }
  } }
}"""


class FeedbackItem(Record):
    """One failed check, review or comment thread. Its text is untrusted: other people wrote it."""

    id: str
    subject: str
    """A check's name, a thread's file and line, or empty."""
    messages: tuple[tuple[str, str], ...]
    """(author, text) pairs, oldest first. A check has no author."""
    url: str = ""

    @property
    def kind(self) -> str:
        return self.id.partition(":")[0]


class GitHubReply(Record):
    """The pull requests that one request returned, with the repository's merge settings."""

    pulls: tuple[PullRequest, ...]
    feedback: dict[int, tuple[FeedbackItem, ...]]
    """The feedback by pull request number. The items have their text only if it was asked for."""
    login: str
    default_branch: str
    merge_methods: tuple[str, ...]
    """The methods that the repository allows, the user's default first."""
    allows_auto_merge: bool
    omitted: str
    """A sentence about pull requests that did not fit in the reply, or empty."""
    allowance_left: float = 1.0
    """The share of the user's hourly points that is left."""


def fetch_pull_requests(
    project: GitHubRepository,
    branches: Collection[str],
    numbers: Collection[int] = (),
    *,
    with_text: bool = False,
    timeout: float = gh.TIMEOUT_S,
) -> GitHubReply:
    """Fetch the pull requests with these branch names or numbers. Raises RefusedError with a one-line reason.

    A list costs about eleven of the user's points and a number one, so no list is fetched if only numbers are given.
    With several branches, the most recently updated pull requests are fetched too.
    """
    # A single branch filters the main list. Several branches each get a list of their own, under a GraphQL alias.
    only_branch = next(iter(branches)) if len(branches) == 1 else None
    by_alias = {} if only_branch else {f"branch{index}": name for index, name in enumerate(branches)}
    by_field = {"pullRequests": only_branch} if only_branch else by_alias
    strings = {
        "query": build_pull_requests_graphql_query(by_alias, numbers, with_list=bool(branches or not numbers)),
        "owner": project.owner,
        "repo": project.name,
    }
    strings |= {"headBranch": only_branch} if only_branch else by_alias
    replies = MAX_THREAD_COMMENTS if with_text else 1
    typed = {"limit": MAX_PER_BRANCH, "items": MAX_ITEMS, "replies": replies, "text": json.dumps(with_text)}
    fields = [f"--raw-field={name}={value}" for name, value in strings.items()]
    fields += [f"--field={name}={value}" for name, value in typed.items()]
    result = gh.run_gh("/", "api", "graphql", "--hostname", project.host, *fields, timeout=timeout)
    try:
        reply = json.loads(result.out)
        # A pull request that was deleted is reported as an error, beside the data of all the others.
        if result.ok or (reply["data"]["repository"] and {error["type"] for error in reply["errors"]} == {"NOT_FOUND"}):
            return _parse_pull_requests_reply(reply["data"], by_field)
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        pass
    raise RefusedError(UNREADABLE if result.ok else result.error)


def list_open_pull_requests(folder: str, branch: str, timeout: float) -> tuple[PullRequest, ...]:
    """Return a branch's open pull requests in whichever repository gh chooses for the folder.

    They have checks but no reviews. Raises RefusedError if gh knows no repository for the folder or gives no answer.
    """
    result = gh.run_gh(folder, "pr", "list", f"--head={branch}", f"--json={_LIST_FIELDS}", timeout=timeout)
    try:
        return tuple(
            _parse_pull_request(_restore_graphql_nesting_of_checks(item))[0] for item in json.loads(result.out)
        )
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        raise RefusedError(UNREADABLE if result.ok else result.error) from None


def _restore_graphql_nesting_of_checks(item: Any) -> Any:
    """Restore the nesting of a pull request's checks, which `gh pr list` flattens."""
    commit = {"statusCheckRollup": {"contexts": {"nodes": item.get("statusCheckRollup")}}}
    return item | {"statusCheckRollup": {"nodes": [{"commit": commit}]}}


def build_pull_requests_graphql_query(
    branch_variables: Collection[str], numbers: Collection[int], *, with_list: bool
) -> str:
    """Return the GraphQL query for a repository's pull requests. `with_list` lists the latest ones.

    It also asks for each pull request in `numbers`, and for those of certain branches. `branch_variables` names the
    GraphQL variables that will hold those branches' names.
    """
    declarations = "".join(f", ${name}: String!" for name in branch_variables)
    fields = [f"{name}: pullRequests(headRefName: ${name}, {_ORDER}) {_PAGE}" for name in branch_variables]
    fields += [f"number{number:d}: pullRequest(number: {number:d}) {{ ...pull }}" for number in sorted(numbers)]
    if with_list:  # GitHub refuses a query that declares an unused variable
        declarations += ", $headBranch: String, $limit: Int!"
        fields.append(f"pullRequests(headRefName: $headBranch, {_ORDER}) {_PAGE}")
    return f"""query PullRequestList(
  $owner: String!, $repo: String!, $items: Int!, $replies: Int!, $text: Boolean!
  {declarations}
) {{
  viewer {{ login }} rateLimit {{ limit remaining }}
  repository(owner: $owner, name: $repo) {{
    defaultBranchRef {{ name }} autoMergeAllowed viewerDefaultMergeMethod {" ".join(_MERGE_METHODS.values())}
    {" ".join(fields)}
  }}
}}{_FRAGMENT}"""


def _get_nested_value(data: Any, *keys: str) -> Any:
    """Return the value at a path of keys, or None. GitHub sends null for deleted users, forks and so on."""
    for key in keys:
        if not data:
            break
        data = data.get(key)
    return data


def _get_nested_string(data: Any, *keys: str) -> str:
    # JSON can hold lone surrogates, which could not be stored or printed.
    return str(_get_nested_value(data, *keys) or "").encode(errors="replace").decode()


def _get_graphql_nodes(data: Any, *keys: str) -> list[Any]:
    return [node for node in _get_nested_value(data, *keys, "nodes") or () if node]


def _parse_pull_requests_reply(data: Any, branch_by_field: dict[str, Any]) -> GitHubReply:
    """Parse the whole reply. `branch_by_field` maps each list in it to the branch that it was asked for."""
    repository = data["repository"]
    nodes = [node for key, node in repository.items() if key.startswith("number") and node]
    nodes += [node for key in {"pullRequests", *branch_by_field} for node in _get_graphql_nodes(repository, key)]
    parsed = {int(node["number"]): _parse_pull_request(node) for node in nodes}
    pulls = {number: pull for number, (pull, _) in parsed.items()}
    methods = [method for method, setting in _MERGE_METHODS.items() if repository.get(setting, True)]
    methods.sort(key=lambda method: method != _get_nested_string(repository, "viewerDefaultMergeMethod").lower())
    crowded = [
        name for key, name in branch_by_field.items() if _get_nested_value(repository, key, "pageInfo", "hasNextPage")
    ]
    limit = _get_nested_value(data, "rateLimit", "limit")  # an Enterprise server may have none
    return GitHubReply(
        pulls=tuple(pulls[number] for number in sorted(pulls, reverse=True)),
        feedback={number: items for number, (_, items) in parsed.items()},
        login=_get_nested_string(data, "viewer", "login"),
        default_branch=_get_nested_string(repository, "defaultBranchRef", "name"),
        merge_methods=tuple(methods),
        allows_auto_merge=bool(repository.get("autoMergeAllowed")),
        omitted=f"Only the latest {MAX_PER_BRANCH} pull requests from {crowded[0]} were read" if crowded else "",
        allowance_left=data["rateLimit"]["remaining"] / limit if limit else 1.0,
    )


def _parse_pull_request(node: Any) -> tuple[PullRequest, tuple[FeedbackItem, ...]]:
    """Return a pull request, which has only the ids of its feedback, and the feedback items themselves."""
    rollup = next(
        (
            _get_nested_value(item, "commit", "statusCheckRollup")
            for item in _get_graphql_nodes(node, "statusCheckRollup")
        ),
        None,
    )
    head = _get_nested_string(node, "headRefOid")
    state = node["state"].lower()
    passed, running, cancelled, failed = _tally_checks(rollup, head)
    verdicts = _list_latest_review_verdicts(node)
    states = {_get_nested_string(review, "state").lower() for review in verdicts}
    decision = next((verdict for verdict in (CHANGES_REQUESTED, APPROVED) if verdict in states), "")
    feedback = (*failed, *_list_review_feedback(node, verdicts), *_list_comment_feedback(node))
    partial = ["checks"] if _get_nested_value(rollup, "contexts", "pageInfo", "hasNextPage") else []
    lists = {"reviews": "reviews", "reviewThreads": "review threads", "comments": "comments"}
    partial += [noun for key, noun in lists.items() if _get_nested_value(node, key, "pageInfo", "hasPreviousPage")]
    head_owner = ""
    if node.get("isCrossRepository"):
        head_owner = _get_nested_string(node, "headRepositoryOwner", "login") or "?"  # the fork may be deleted
    pull = PullRequest(
        number=int(node["number"]),
        url=_get_nested_string(node, "url"),
        state=DRAFT if state == OPEN and node.get("isDraft") else state,
        branch=_get_nested_string(node, "headRefName"),
        head=head,
        passed=passed,
        running=running,
        cancelled=cancelled,
        queued=state == OPEN and bool(node.get("isInMergeQueue")),
        failed=tuple(item.subject for item in failed),
        base=_get_nested_string(node, "baseRefName"),
        head_owner=head_owner,
        commits=tuple(_get_nested_string(item, "commit", "oid") for item in _get_graphql_nodes(node, "commits")),
        # GitHub gives a decision only if reviews are required.
        review=_get_nested_string(node, "reviewDecision").lower() or decision,
        merge_state=_get_nested_string(node, "mergeStateStatus").lower(),
        auto_merge=bool(node.get("autoMergeRequest")),
        merge_commit=_get_nested_string(node, "mergeCommit", "oid"),
        by_someone_else=node.get("viewerDidAuthor") is False,
        feedback=tuple(item.id for item in feedback),
        omitted=f"Only {MAX_ITEMS} of its {' and '.join(partial)} were read" if partial else "",
    )
    return pull, feedback


def _tally_checks(rollup: Any, head: str) -> tuple[int, int, int, list[FeedbackItem]]:
    """Return how many checks have passed, are running and were cancelled, and the failures.

    A check that was rerun counts once. Plain failures come before time-outs and the like, so they get their logs first.
    """
    latest = {}
    # Unfinished runs sort last, because a queued run has no start time.
    for run in sorted(
        _get_graphql_nodes(rollup, "contexts"),
        key=lambda run: (run.get("status", "COMPLETED") != "COMPLETED", _get_nested_string(run, "startedAt")),
    ):
        workflow_run = _get_nested_value(run, "checkSuite", "workflowRun")
        name = _get_nested_string(run, "name") or _get_nested_string(run, "context")
        workflow = _get_nested_string(workflow_run, "workflow", "name")
        event = _get_nested_string(workflow_run, "event")
        latest[workflow, event, name] = run
    passed = 0
    running = 0
    cancelled = 0
    failed = []
    for (_, _, name), run in sorted(latest.items(), key=lambda item: item[1].get("conclusion") != "FAILURE"):
        result = _get_nested_string(run, "conclusion") or _get_nested_string(run, "state")
        if result in _PASSED:
            passed += 1
        elif result in _RUNNING:
            running += 1
        elif result in _CANCELLED:
            cancelled += 1
        else:
            text = "\n".join(
                filter(None, (_get_nested_string(run, key) for key in ("title", "summary", "description")))
            )
            url = _get_nested_string(run, "detailsUrl") or _get_nested_string(run, "targetUrl")
            failed.append(FeedbackItem(f"{FAILED_CHECK}:{run.get('id') or f'{head}:{name}'}", name, (("", text),), url))
    # The total covers the unread checks too.
    if _get_nested_value(rollup, "contexts", "pageInfo", "hasNextPage") and not failed:
        total = _get_nested_string(rollup, "state")
        if not running and total in _RUNNING:
            running = 1
        if total not in _PASSED | _RUNNING:
            failed.append(FeedbackItem(f"{FAILED_CHECK}:{head}", f"a check after the first {MAX_ITEMS}", ()))
    return passed, running, cancelled, failed


def _list_latest_review_verdicts(node: Any) -> list[Any]:
    """Return each reviewer's last approval, change request or dismissed review. Plain comments are ignored."""
    reviews = (
        review for review in _get_graphql_nodes(node, "reviews") if review.get("state") not in {"COMMENTED", "PENDING"}
    )
    return list({_get_nested_string(review, "author", "login"): review for review in reviews}.values())


def _get_comment_author_and_body(comment: Any) -> tuple[str, str]:
    return _get_nested_string(comment, "author", "login") or "a deleted user", _get_nested_string(comment, "body")


def _is_comment_by_human_reviewer(comment: Any, node: Any) -> bool:
    """Return whether a comment is neither by a bot nor by the pull request's author."""
    is_bot = _get_nested_string(comment, "author", "__typename") == "Bot"
    return not is_bot and not _is_by_pull_request_author(comment, node)


def _is_by_pull_request_author(comment: Any, node: Any) -> bool:
    return _get_nested_string(comment, "author", "login") == _get_nested_string(node, "author", "login")


def _list_review_feedback(node: Any, verdicts: list[Any]) -> Iterator[FeedbackItem]:
    """Yield the change requests that still stand, and the review summaries that human reviewers have written."""
    for review in _get_graphql_nodes(node, "reviews"):
        if review in verdicts and review["state"] == "CHANGES_REQUESTED":
            yield FeedbackItem(
                f"{CHANGE_REQUEST}:{_get_nested_string(review, 'id')}", "", (_get_comment_author_and_body(review),)
            )
        elif review.get("state") == "COMMENTED" and review.get("body") and _is_comment_by_human_reviewer(review, node):
            yield FeedbackItem(
                f"{COMMENT}:{_get_nested_string(review, 'id')}", "", (_get_comment_author_and_body(review),)
            )


def _list_comment_feedback(node: Any) -> Iterator[FeedbackItem]:
    """Yield a pull request's unresolved review threads that await a reply, then other people's general comments."""
    for thread in _get_graphql_nodes(node, "reviewThreads"):
        comments = _get_graphql_nodes(thread, "comments")
        if thread.get("isResolved") or not comments or comments[-1].get("state") == "PENDING":
            continue
        is_reply = (_get_nested_value(thread, "comments", "totalCount") or len(comments)) > 1
        if is_reply and _is_by_pull_request_author(comments[-1], node):
            continue  # the author has had the last word
        place = _get_nested_string(thread, "path")
        line = _get_nested_string(thread, "line") or _get_nested_string(thread, "originalLine")
        if line:
            place += f":{line}"
        if thread.get("isOutdated"):
            place += " (outdated)"
        # The id is that of the last comment, so that a new reply counts as new feedback.
        yield FeedbackItem(
            f"{COMMENT}:{_get_nested_string(comments[-1], 'id')}",
            place,
            tuple(map(_get_comment_author_and_body, comments)),
        )
    for comment in _get_graphql_nodes(node, "comments"):
        if _is_comment_by_human_reviewer(comment, node) and not comment.get("isMinimized"):
            yield FeedbackItem(
                f"{COMMENT}:{_get_nested_string(comment, 'id')}", "", (_get_comment_author_and_body(comment),)
            )
