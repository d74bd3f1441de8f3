"""A local GitHub for the real gh: its GraphQL API and job logs on a Unix socket, and bare repositories for git.

gh's `http_unix_socket` setting sends every request here, whatever the host, and git's ssh is replaced by a script that
runs the command in the repositories' folder. tests/system/live/test_pull_request_live.py checks every request and reply
against GitHub's published schema.
"""

import json
import os
import re
import socketserver
import subprocess
import tempfile
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from itertools import count
from pathlib import Path

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.pulls.cache import PullRequestCache
from tests.support.programs import require_program

HOST = "github.localhost"
PROJECT = "acme"
USER = "ann"
NAME = "shop"
_NOW = "2026-01-01T00:00:00Z"


def git(folder, *args):
    location = ["--bare"] if os.path.isfile(f"{folder}/HEAD") else []  # git 3 uses no bare repository unasked
    result = subprocess.run(
        ["git", *location, *map(str, args)], cwd=folder, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result
    return result.stdout.strip()


def job_log(command, output):
    """Return a job's log as GitHub Actions writes it, with a step before the failed one and the clean-up after it."""
    lines = ["##[group]Run actions/checkout@v4", "with:", "##[endgroup]", "Syncing repository"]
    lines += [f"##[group]Run {command}", f"\x1b[36;1m{command}\x1b[0m", "shell: /usr/bin/bash -e {0}", "##[endgroup]"]
    lines += [
        *output,
        "##[error]Process completed with exit code 1.",
        "Post job cleanup.",
        "Cleaning up orphan processes",
    ]
    return "\ufeff" + "".join(f"2026-01-01T00:00:00.0000000Z {line}\n" for line in lines)


class GraphQLError(Exception):
    """Its arguments are the error's type and message."""


@dataclass
class ServerPull:
    number: int
    owner: str
    branch: str
    base: str = "main"
    title: str = ""
    body: str = ""
    draft: bool = False
    author: str = USER
    state: str = "OPEN"
    merge_state: str = "CLEAN"
    auto_merge: str = ""
    merge_commit: str = ""
    queued: bool = False
    commits: list = field(default_factory=list)
    checks: dict = field(default_factory=dict)
    """Lists of check runs, by commit."""
    reviews: list = field(default_factory=list)
    threads: list = field(default_factory=list)
    comments: list = field(default_factory=list)


class LocalGitHub:
    """The server's state, which a test reads and changes directly."""

    def __init__(self, folder):
        self.folder = folder
        self.pulls = []
        self.logs = {}
        self._ids = count(100)
        self._git_lock = threading.RLock()
        self.issues = {}
        self.exchanges = []
        """Each GraphQL request with its reply."""
        self.points_left = 5000
        self.http_failure = None
        """A status and a JSON body with which every request is answered."""
        self.settings = {"autoMergeAllowed": True, "viewerDefaultMergeMethod": "SQUASH", "rebaseMergeAllowed": False}

    def repository(self, owner=PROJECT):
        return self.folder / owner / f"{NAME}.git"

    def publish(self, clone, *, fork=False):
        """Put a clone's main branch on the server, and add the remotes as `gh repo clone` would."""
        for remote, owner in {"upstream": PROJECT, "origin": USER}.items() if fork else [("origin", PROJECT)]:
            git(self.folder, "clone", "-q", "--bare", "--single-branch", "-b", "main", clone, self.repository(owner))
            git(clone, "remote", "add", remote, f"git@{HOST}:{owner}/{NAME}.git")
            git(clone, "fetch", "-q", remote)
        git(clone, "branch", "-qu", "upstream/main" if fork else "origin/main", "main")

    def tip(self, branch, owner=PROJECT):
        return git(self.repository(owner), "for-each-ref", "--format=%(objectname)", f"refs/heads/{branch}")

    def operations(self):
        return [re.search(r"(?:query|mutation) (\w+)", request["query"])[1] for request, _ in self.exchanges]

    # -- what other people do ------------------------------------------------------------------------------------------

    def open_pull(self, branch, owner=PROJECT, **fields):
        self.pulls.append(pull := ServerPull(len(self.pulls) + 1, owner, branch, **fields))
        return self._synchronize(pull)

    def report_check(self, pull, name, conclusion, log=None):
        """Add a run of a check to the pull request's newest commit. A conclusion of None means that it is running."""
        job = next(self._ids)
        self.logs[job] = log
        self._synchronize(pull).checks.setdefault(pull.commits[-1], []).append({
            "__typename": "CheckRun", "id": f"CR_{job}", "name": name, "conclusion": conclusion,
            "status": "COMPLETED" if conclusion else "IN_PROGRESS", "startedAt": f"2{job}-01-01T00:00:00Z",
            "detailsUrl": f"http://{HOST}/{PROJECT}/{NAME}/actions/runs/1/job/{job}", "title": None, "summary": None,
            "checkSuite": {"workflowRun": {"event": "pull_request", "workflow": {"name": "CI"}}},
        })  # fmt: skip

    def message(self, author, body, **fields):
        actor = {"__typename": "Bot" if author.endswith("bot") else "User", "login": author}
        return {"id": f"M_{next(self._ids)}", "author": actor, "body": body, **fields}

    def review(self, pull, author, state, body=""):
        pull.reviews.append(self.message(author, body, state=state))

    def comment(self, pull, author, body):
        pull.comments.append(self.message(author, body, isMinimized=False))

    def start_thread(self, pull, author, path, line, body):
        thread = {"isResolved": False, "isOutdated": False, "path": path, "line": line, "originalLine": line}
        pull.threads.append(thread | {"comments": [self.message(author, body, state="SUBMITTED")]})
        return pull.threads[-1]

    def commit_to(self, branch, subject, owner=PROJECT):
        """Add a colleague's empty commit to a branch on the server."""
        bare = self.repository(owner)
        commit = git(bare, "commit-tree", "-p", branch, "-m", subject, f"{branch}^{{tree}}")
        git(bare, "update-ref", f"refs/heads/{branch}", commit)
        return commit

    def squash(self, pull):
        """Squash a pull request into its base, which must be an ancestor of it, and delete its branch."""
        with self._git_lock:
            bare = self.repository()
            head = self._synchronize(pull).commits[-1]
            message = f"{pull.title} (#{pull.number})"
            commit = git(bare, "commit-tree", "-p", pull.base, "-m", message, f"{head}^{{tree}}")
            git(bare, "update-ref", f"refs/heads/{pull.base}", commit)
            git(self.repository(pull.owner), "update-ref", "-d", f"refs/heads/{pull.branch}")
            pull.state = "MERGED"
            pull.merge_commit = commit

    # -- the API -------------------------------------------------------------------------------------------------------

    def answer(self, request):
        operation = re.search(r"(?:query|mutation) (\w+)", request["query"])[1]
        try:
            reply = {"data": getattr(self, f"_answer_{operation}")(request.get("variables") or {}, request["query"])}
        except GraphQLError as error:
            reply = {"data": None, "errors": [dict(zip(("type", "message"), error.args, strict=True))]}
        self.exchanges.append((request, reply))
        return reply

    def _synchronize(self, pull):
        with self._git_lock:
            if pull.state == "OPEN" and (tip := self.tip(pull.branch, pull.owner)) and pull.commits[-1:] != [tip]:
                ref = f"refs/pull/{pull.number}/head"
                git(self.repository(), "fetch", "-q", self.repository(pull.owner), f"+refs/heads/{pull.branch}:{ref}")
                pull.commits = git(self.repository(), "rev-list", "--reverse", f"{pull.base}..{ref}").split() or [tip]
            return pull

    def _describe(self, pull, items=100, replies=100):
        head = self._synchronize(pull).commits[-1]
        runs = pull.checks.get(pull.commits[-1], [])
        results = {run["conclusion"] for run in {run["name"]: run for run in runs}.values()}
        total = "FAILURE" if "FAILURE" in results else "PENDING" if None in results else "SUCCESS"
        rollup = {"state": total, "contexts": _first(runs, items)} if runs else None
        threads = [thread | {"comments": _last(thread["comments"], replies)} for thread in pull.threads]
        return {
            "id": f"PR_{pull.number}", "number": pull.number, "title": pull.title, "state": pull.state,
            "url": f"http://{HOST}/{PROJECT}/{NAME}/pull/{pull.number}", "isDraft": pull.draft,
            "baseRefName": pull.base, "headRefName": pull.branch, "headRefOid": head,
            "isCrossRepository": pull.owner != PROJECT,
            "headRepositoryOwner": {"__typename": "User", "id": pull.owner, "login": pull.owner},
            "author": {"__typename": "User", "login": pull.author}, "viewerDidAuthor": pull.author == USER,
            "reviewDecision": None, "mergeStateStatus": pull.merge_state,
            "isInMergeQueue": pull.queued, "isMergeQueueEnabled": False,
            "mergeCommit": {"oid": pull.merge_commit} if pull.merge_commit else None,
            "autoMergeRequest": {"enabledAt": _NOW} if pull.auto_merge else None,
            "commits": _last([{"commit": {"oid": commit}} for commit in pull.commits], items),
            "statusCheckRollup": {"nodes": [{"commit": {"statusCheckRollup": rollup}}]},
            "reviews": _last(pull.reviews, items), "comments": _last(pull.comments, items),
            "reviewThreads": _last(threads, items),
        }  # fmt: skip

    def _describe_repository(self):
        return {
            "id": "R_1", "databaseId": 1, "name": NAME, "owner": {"__typename": "Organization", "login": PROJECT},
            "defaultBranchRef": {"name": "main"}, "viewerPermission": "WRITE", "parent": None, "description": None,
            "hasIssuesEnabled": True, "hasWikiEnabled": False, "mergeCommitAllowed": True, "squashMergeAllowed": True,
            "sshUrl": f"git@{HOST}:{PROJECT}/{NAME}.git", **self.settings,
        }  # fmt: skip

    def _answer_PullRequestList(self, variables, query):  # noqa: N802  (the operation's name)
        def page(branch):
            pulls = [pull for pull in reversed(self.pulls) if branch in {None, pull.branch}]
            connection = _first(pulls, variables["limit"])
            return connection | {"nodes": [self._describe(pull, *sizes) for pull in connection["nodes"]]}

        if variables["owner"] != PROJECT:
            raise GraphQLError("NOT_FOUND", f"Could not resolve to a Repository with the name '{variables['owner']}'.")
        sizes = variables.get("items", 100), variables.get("replies", 100)
        fields = {name: page(value) for name, value in variables.items() if name.startswith("branch")}
        for alias, number in re.findall(r"(\w+): pullRequest\(number: (\d+)\)", query):
            fields[alias] = self._describe(self.pulls[int(number) - 1], *sizes)
        if "headRefName: $headBranch" in query:
            fields["pullRequests"] = page(variables.get("headBranch"))
        if set(re.findall(r"\$(\w+):", query)) != set(re.findall(r": \$(\w+)", query)):
            raise GraphQLError("variableNotUsed", "The declared variables are not those that are used")
        allowance = {"limit": 5000, "remaining": self.points_left} if "rateLimit" in query else None
        return {"viewer": {"login": USER}, "rateLimit": allowance, "repository": self._describe_repository() | fields}

    def _answer_PullRequest_fields(self, _, query):  # noqa: N802
        """Answer gh's questions about the schema, as a server without merge queues."""
        return {alias: {"fields": []} for alias in re.findall(r"(\w+): ?__type", query)}

    _answer_PullRequest_fields2 = _answer_PullRequest_fields  # noqa: N815

    def _answer_RepositoryInfo(self, *_):  # noqa: N802
        return {"repository": self._describe_repository()}

    def _answer_PullRequestForBranch(self, variables, _):  # noqa: N802
        pulls = [pull for pull in self.pulls if pull.branch == variables["headRefName"] and pull.state == "OPEN"]
        return {"repository": self._describe_repository() | {"pullRequests": _first([*map(self._describe, pulls)], 30)}}

    def _answer_PullRequestByNumber(self, variables, _):  # noqa: N802
        return {"repository": {"pullRequest": self._describe(self.pulls[variables["pr_number"] - 1])}}

    def _answer_PullRequestCreate(self, variables, _):  # noqa: N802
        new = variables["input"]
        owner, _, branch = new["headRefName"].rpartition(":")
        if not (self.tip(branch, owner or PROJECT) and self.tip(new["baseRefName"])):
            raise GraphQLError("UNPROCESSABLE", "Head sha can't be blank, Head ref must be a branch")
        fields = {"base": new["baseRefName"], "title": new["title"], "body": new["body"], "draft": new["draft"]}
        return {
            "createPullRequest": {"pullRequest": self._describe(self.open_pull(branch, owner or PROJECT, **fields))}
        }

    def _answer_CommentCreate(self, variables, _):  # noqa: N802
        pull = self.pulls[int(variables["input"]["subjectId"].removeprefix("PR_")) - 1]
        self.comment(pull, USER, variables["input"]["body"])
        return {"addComment": {"commentEdge": {"node": {"url": f"http://{HOST}/{PROJECT}/{NAME}/pull/{pull.number}"}}}}

    def _find_for_mutation(self, variables):
        pull = self._synchronize(self.pulls[int(variables["input"]["pullRequestId"].removeprefix("PR_")) - 1])
        if variables["input"].get("expectedHeadOid", pull.commits[-1]) != pull.commits[-1]:
            raise GraphQLError("UNPROCESSABLE", "Head branch was modified. Review and try the merge again.")
        return pull

    def _answer_PullRequestMerge(self, variables, _):  # noqa: N802
        if variables["input"]["mergeMethod"] != "SQUASH":
            raise GraphQLError("UNPROCESSABLE", "Merge commits are not allowed on this repository.")
        self.squash(self._find_for_mutation(variables))
        return {"mergePullRequest": {"clientMutationId": None}}

    def _answer_PullRequestAutoMerge(self, variables, _):  # noqa: N802
        self._find_for_mutation(variables).auto_merge = variables["input"]["mergeMethod"]
        return {"enablePullRequestAutoMerge": {"clientMutationId": None}}

    def _answer_PullRequestReadyForReview(self, variables, _):  # noqa: N802
        (pull := self._find_for_mutation(variables)).draft = False
        return {"markPullRequestReadyForReview": {"pullRequest": {"id": f"PR_{pull.number}"}}}


def _first(nodes, limit):
    return {"totalCount": len(nodes), "pageInfo": {"hasNextPage": len(nodes) > limit}, "nodes": nodes[:limit]}


def _last(nodes, limit):
    return {"totalCount": len(nodes), "pageInfo": {"hasPreviousPage": len(nodes) > limit}, "nodes": nodes[-limit:]}


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        github = self.server.github
        self._send(*(github.http_failure or (200, github.answer(request))))

    def do_GET(self):
        """Redirect a request for a job's log to a download link, as GitHub does."""
        job = re.fullmatch(rf"/repos/{PROJECT}/{NAME}/actions/jobs/(\d+)/logs|/download/(\d+)", self.path)
        log = job and self.server.github.logs.get(int(job[1] or job[2]))
        issue = re.fullmatch(rf"/repos/{PROJECT}/{NAME}/issues/(\d+)", self.path)
        if issue and int(issue[1]) in self.server.github.issues:
            self._send(200, self.server.github.issues[int(issue[1])])
        elif not log:
            self._send(404, {"message": "Not Found"})
        elif job[1]:
            self._send(302, "", Location=f"http://logs.{HOST}/download/{job[1]}")
        else:
            self._send(200, log)

    def _send(self, status, body, **headers):
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(status)
        kind = "text/plain" if isinstance(body, str) else "application/json"
        for name, value in {"Content-Type": kind, "Content-Length": len(data), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_):
        pass


def let_a_minute_pass():
    """Move the time of the last poll back, so that the next one is due."""
    with PullRequestCache(get_current_comm_home(), os.environ).edit_under_lock() as contents:
        for key, cached in contents.repositories.items():
            contents.repositories[key] = cached.replace(polled_at=cached.polled_at - 61)


@pytest.fixture
def github(comm_home, monkeypatch):
    """Serve a local GitHub, and point gh and git at it. Skips the test if gh is not installed."""
    require_program("gh")
    folder = comm_home.parent / "github"
    (folder / "gh").mkdir(parents=True)
    (folder / "ssh").write_text(f'#!/bin/sh\ncd "{folder}" && exec sh -c "$2"\n')
    (folder / "ssh").chmod(0o755)
    variables = {"GH_CONFIG_DIR": folder / "gh", "GH_HOST": HOST, "GH_TOKEN": "made-up", "GH_TELEMETRY": 0}
    for name in ("GITHUB_TOKEN", "GH_ENTERPRISE_TOKEN", "GITHUB_ENTERPRISE_TOKEN", "GIT_SSH_COMMAND"):
        monkeypatch.delenv(name, raising=False)
    for name, value in (variables | {"GIT_SSH": folder / "ssh", "GIT_SSH_VARIANT": "simple"}).items():
        monkeypatch.setenv(name, str(value))
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as short,  # a socket's path has at most 104 bytes
        socketserver.UnixStreamServer(str(Path(short, "api")), _Handler) as server,
    ):
        (folder / "gh/config.yml").write_text(f'version: "1"\nhttp_unix_socket: {server.server_address}\n')
        server.github = LocalGitHub(folder)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server.github
        server.shutdown()
