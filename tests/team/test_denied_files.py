"""A message that could carry a file past a deny rule needs approval. The repositories and the logs are real."""

import json
import os

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.sessions.session import Session
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import CommHome
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.hooks.approval.denied_files import check_message
from tests.planned.night import git
from tests.team.recorded_calls import write_logs

pytestmark = pytest.mark.guard

RULES = {
    "claude": ("settings.json", '{"permissions": {"deny": ["Read(./.env)", "Read(./secrets/**)", "Read(*.key)"]}}'),
    "codex": (
        "config.toml",
        (
            'default_permissions = "careful"\n[permissions.careful]\nextends = ":workspace"\n'
            'filesystem.":workspace_roots" = {".env" = "deny", "secrets" = "deny", "*.key" = "deny"}\n'
        ),
    ),
}
LATER = "2099-01-01T00:00:00.000Z"


class Pair:
    """`ann` works in a worktree of the project in which `bob` works. Each has an account of its own."""

    def __init__(self, home, folder):
        self.home = home
        self.folder = folder
        self.roots = {"ann": folder / "my tax", "bob": folder / "shop"}
        self.kinds = {"ann": "claude", "bob": "claude"}
        git(folder, "init", "-q", "shop")
        git(self.roots["bob"], "-c", "user.name=A", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", "First")
        git(self.roots["bob"], "worktree", "add", "-q", "--detach", "../my tax")
        for name, root in self.roots.items():
            (folder / name).mkdir()
            (root / "secrets").mkdir()
            for file in (".env", "secrets/prod.yaml", "README.md"):
                (root / file).write_text("walrus")
        self.replay("claude: poll")

    def replay(self, case):
        self.kinds["ann"] = case.partition(":")[0]
        self.log = write_logs(case, self.folder / "ann", self.roots["ann"])

    def deny(self, name):
        file, text = RULES[self.kinds[name]]
        (self.folder / name / file).write_text(text)

    def append(self, record):
        with self.log.open("a") as log:
            print(json.dumps({"timestamp": LATER, **record}), file=log)

    def prompt(self, text):
        if self.kinds["ann"] == "claude":
            self.append({"type": "user", "message": {"content": text}})
        else:
            self.append({"type": "response_item", "payload": {"role": "user", "content": [{"text": text}]}})

    def run(self, command, output=""):
        self.replay("codex: poll")
        item = {"type": "CommandExecution", "command": ["/bin/bash", "-lc", command], "aggregated_output": output}
        self.append({"payload": {"type": "item_completed", "item": item}})

    def find_cause(self, text="Which key does it use?"):
        """Return why a message from ann to bob needs approval, or "" if it needs none."""
        fleet = Fleet(host="box", registry_entries={}, rows={}, sessions={})
        for name, root in self.roots.items():
            kind = self.kinds[name]
            fleet.rows[name] = RowSnapshot(name, name, name, str(root), kind, "ready", name, is_agent=True)
            fleet.registry_entries[name] = RegistryEntry(name, host="box", root=str(root), workspace_id=name)
            log = str(self.log) if name == "ann" else ""
            session = Session(kind, name, row=name, account=str(self.folder / name), transcript=log)
            fleet.sessions[make_terminal_agent_id(name)] = session
        roster = get_roster(fleet)
        try:
            check_message(self.home, os.environ, roster.find("ann"), roster.find("bob"), text)
        except RefusedError as error:
            return error.message
        return ""


@pytest.fixture
def pair(comm_home, tmp_path):
    return Pair(CommHome(str(comm_home)), tmp_path)


@pytest.mark.parametrize(
    ("case", "file"),
    [
        ("claude: read refused", ".env"),
        ("claude: command refused", ".env"),
        ("claude: search refused", "secrets"),
        ("claude: refused by sandbox", ".env"),
        ("claude: refused by user", ".gitconfig"),
        ("claude: sub-agent refused", ".env"),
        ("codex: refused by sandbox", ".env"),
        ("codex: refused without failing", "secrets/prod.yaml"),
    ],
)
def test_refusal_counts_until_the_users_next_prompt(pair, case, file):
    pair.replay(case)
    pair.deny("ann")
    pair.prompt("[sot-comm] you have mail: run comm-poll.sh")
    assert pair.find_cause().startswith("@ann has just tried to read ")
    assert pair.find_cause().endswith(f"{file}, which it may not")
    pair.prompt("Do without it")
    assert pair.find_cause() == ""
    pair.deny("bob")
    assert pair.find_cause() == ""


@pytest.mark.parametrize("recipient", RULES)
@pytest.mark.parametrize(
    "case",
    [
        *(f"claude: {way}" for way in ("read", "command", "search", "attachment", "sub-agent")),
        *(f"codex: {way}" for way in ("script", "command", "search", "sub-agent", "fork")),
    ],
)
def test_read_counts_for_the_whole_conversation(pair, case, recipient):
    pair.kinds["bob"] = recipient
    pair.replay(case)
    pair.prompt("Now tell Bob")
    assert pair.find_cause() == ""
    pair.deny("bob")
    assert pair.find_cause().startswith("@ann may have read ")
    assert pair.find_cause().endswith(", which @bob may not read")
    assert "walrus" not in pair.find_cause()


@pytest.mark.parametrize("case", ["claude: send", "claude: failed ask", "codex: listing", "codex: refused in passing"])
def test_a_rule_alone_does_not_end_free_talk(pair, case):
    pair.replay(case)
    pair.deny("ann")
    pair.deny("bob")
    assert pair.find_cause("No secrets are in README.md, process.env or self.key.") == ""


@pytest.mark.parametrize(
    ("command", "output", "is_read"),
    [
        ("git diff", "--- a/secrets/prod.yaml\n+++ b/secrets/prod.yaml\n+pay_key: 1", True),
        ("cat secrets/*", "", True),
        ("cat ../shop/.env", "", True),
        ('cat "../my tax/.env"', "", True),
        ("docker run --env-file=.env shop", "", True),
        ("cat link", "", True),
        ("sot-tui send @bob hello; cat .env", "", True),
        ("sot-tui send @bob 'Look at .env'", "", False),
        ("grep -r --exclude=.env key; rg -g '!secrets/**' key", "", False),
        ("cat compose.yaml", "services:\nsecrets: none", False),
        ("cat a\0b", "", False),
    ],
)
def test_command_counts_if_it_names_or_shows_the_file(pair, command, output, is_read):
    (pair.roots["ann"] / "link").symlink_to(".env")
    pair.deny("bob")
    pair.run(command, output)
    assert bool(pair.find_cause()) is is_read


@pytest.mark.parametrize("recipient", RULES)
def test_message_that_names_the_file_needs_approval(pair, recipient):
    pair.kinds["bob"] = recipient
    pair.deny("bob")
    assert pair.find_cause("secrets/prod.yaml:1 says walrus") == "it names secrets/prod.yaml, which @bob may not read"
    (pair.roots["ann"] / ".env").unlink()
    assert pair.find_cause("It is walrus in .env.") == "it names .env, which @bob may not read"


def test_recipients_arguments_and_sandbox_count(pair):
    settings = {"sandbox": {"filesystem": {"denyRead": [str(pair.folder), ".env"], "allowRead": ["."]}}}
    arguments = ["--settings", json.dumps(settings)]
    conversations.store_extra_arguments(pair.home, paths.row_folder(os.environ, "bob"), "claude", "", arguments)
    assert pair.find_cause("See .env") == "it names .env, which @bob may not read"
    assert pair.find_cause("See README.md") == ""


def test_unknown_conversation_matters_only_with_a_rule(pair):
    pair.log.unlink()
    assert pair.find_cause() == ""
    pair.deny("bob")
    assert pair.find_cause() == "it is not known which files @ann has read"


@pytest.mark.parametrize("name", ["ann", "bob"])
def test_unreadable_rules_need_approval(pair, name):
    (pair.folder / name / "settings.json").write_text("{")
    assert pair.find_cause().endswith("settings.json cannot be read, so its rules are not known")
