"""Which of Codex's requests its server's helper approves. The shells are real."""

import os
import shlex
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.channels import server_forms
from sot_tui.agents.doors import server_companion
from sot_tui.agents.sandboxes import codex_requests
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.sessions import codex_settings
from sot_tui.agents.sessions.codex_settings import ThreadMode, ThreadSettings
from sot_tui.agents.talk import trusted_program
from sot_tui.agents.talk.trusted_program import WritableFolders
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import row_setup
from tests.support.programs import QUOTED_COMMAND

pytestmark = pytest.mark.guard

APPROVED = "approved"
PLAN = "sot-tui plan - <<'END'\n- Add refunds\nEND"


class Codex:
    """A thread in the folder `shop`, started as sot-tui starts it."""

    def __init__(self, folder, monkeypatch):
        self.shop = folder / "shop"
        (self.shop / "docs").mkdir(parents=True)
        self.config = Path.home() / ".codex"
        # The tests' own folders are temporary ones.
        monkeypatch.setattr(trusted_program, "find_writable_folders", lambda _, *own: WritableFolders(own))
        monkeypatch.setenv("SOT_WORKSPACE_ID", "ws-1")
        monkeypatch.setenv("SOT_WORKSPACE_ROOT", str(self.shop))
        definition = catalog.BUILT_IN["codex"]
        monkeypatch.setenv("PATH", row_setup.put_launcher_first(definition, os.environ, str(self.shop)))
        row_setup.write_agent_launch_files(get_current_comm_home(), definition, os.environ)
        self.launcher = shlex.quote(trusted_program.get_launcher_path(os.environ))
        self.thread = ThreadSettings(
            id="t1",
            mode=ThreadMode("workspaceWrite", "on-request", is_planning=False),
            folder=str(self.shop),
            writable_folders=(),
            variables={"PATH": os.environ["PATH"]},
            is_subagent=False,
        )
        monkeypatch.setattr(codex_settings, "fetch_thread_settings", lambda *_: self.thread)

    def set_variables(self, **variables):
        self.thread = self.thread._replace(variables={**self.thread.variables, **variables})

    def write(self, name, text):
        (self.config / name).parent.mkdir(parents=True, exist_ok=True)
        (self.config / name).write_text(text)

    def build_request(self, line, shell="/bin/sh", option="-c", **fields):
        proposed_rule = [shell, option, line] if "<<" in line else line.split()[:2]
        command = shlex.join([shell, option, line])
        return {"command": command, "cwd": str(self.shop), "proposedExecpolicyAmendment": proposed_rule, **fields}

    def judge(self, line, **options):
        try:
            codex_requests.require_approvable(self.build_request(line, **options), os.environ, "unused")
        except RefusedError as refused:
            return refused.message
        return APPROVED


@pytest.fixture
def codex(tmp_path, monkeypatch):
    return Codex(tmp_path, monkeypatch)


@pytest.mark.parametrize("line", ["sot-tui poll", "comm-poll.sh", f"{QUOTED_COMMAND} poll", "sot-tui context", PLAN])
def test_our_own_commands_are_approved_behind_a_folder_of_the_project(codex, line):
    launcher_folder, rest = os.environ["PATH"].split(":", 1)
    codex.set_variables(PATH=f"{launcher_folder}:{codex.shop}/.venv/bin:{rest}")
    assert codex.judge(line) == APPROVED


@pytest.mark.parametrize(
    ("line", "options", "cause"),
    [
        ("make", {}, "no message command"),
        ("sot-tui merge @tax", {}, "may run only"),
        ("./sot-tui context", {}, "must be named"),
        ("sot-tui poll", {"shell": "myshell"}, "user's shell"),
        ("sot-tui poll", {"environmentId": "cloud"}, "further permissions"),
        ("sot-tui poll", {"networkApprovalContext": {"host": "example.com"}}, "further permissions"),
        ("sot-tui poll", {"proposedExecpolicyAmendment": None}, "user's rules"),
        (r"sot-tui send @vat 'a\' '; id; \'", {"shell": "/bin/fish"}, "backslash"),
        (PLAN, {"shell": "/bin/fish"}, "its input"),
    ],
)
def test_other_requests_are_not_approved(codex, monkeypatch, line, options, cause):
    monkeypatch.setenv("SHELL", "/bin/fish")
    assert cause in codex.judge(line, **options)


def test_only_the_launcher_is_approved_if_the_snapshot_points_python_at_the_project(codex):
    codex.write("shell_snapshots/t1.17.sh", f"export PYTHONPATH={codex.shop} PATH={codex.shop}\n")
    assert codex.judge("sot-tui poll", option="-lc") == APPROVED
    assert codex.judge(f"{QUOTED_COMMAND} poll", option="-lc") == "the program must be named sot-tui"


def test_name_is_refused_where_the_login_files_put_the_project_first(codex):
    (Path.home() / ".profile").write_text(f"echo Welcome; PATH={codex.shop}/bin:$PATH\n")
    assert "must be named" in codex.judge("sot-tui poll", option="-lc")
    assert codex.judge(f"{codex.launcher} poll", option="-lc") == APPROVED


def test_login_files_are_not_tried_with_a_writable_folder_on_path(codex):
    (Path.home() / ".profile").write_text(f"touch {codex.shop}/tried\n")
    codex.write("shell_snapshots/t1.17.sh", "")
    codex.set_variables(PATH=f"{os.environ['PATH']}:{codex.shop}/bin")
    assert codex.judge("sot-tui poll", option="-lc") == APPROVED
    assert "`login` set to false" in codex.judge("sot-tui poll", option="-lc", cwd=str(codex.shop / "docs"))
    assert not (codex.shop / "tried").exists()


def test_further_writable_folders_of_the_thread_count_too(codex):
    codex.thread = codex.thread._replace(writable_folders=("/opt/tools",))
    codex.set_variables(PATH=f"{os.environ['PATH']}:/opt/tools/bin")
    assert codex.judge("sot-tui context") == APPROVED
    assert "may start git" in codex.judge(PLAN)
    codex.set_variables(LD_LIBRARY_PATH="/opt/tools/lib")
    assert "LD_LIBRARY_PATH" in codex.judge("sot-tui context")


@pytest.mark.parametrize(
    ("rule", "is_approved"),
    [
        ('prefix_rule(pattern=["sot-tui", ["plan", "poll"]], decision="forbidden")', False),
        ('prefix_rule(\n  pattern=["sot-tui"],\n  decision="prompt",\n)', False),
        ('prefix_rule(pattern=["rm"], decision="forbidden")', True),
        (
            '# sot-tui\nhost_executable(name="sot-tui", paths=[])\nprefix_rule(pattern=["sot-tui"], decision="allow")',
            True,
        ),
    ],
)
def test_rule_for_the_name_also_holds_where_codex_would_miss_it(codex, rule, is_approved):
    codex.write("rules/own.rules", rule)
    assert [codex.judge(line) == APPROVED for line in (PLAN, f"{codex.launcher} poll")] == [is_approved] * 2


def test_rule_holds_also_if_the_model_proposes_a_rule_for_a_line_that_codex_cannot_split(codex):
    codex.write("rules/own.rules", 'prefix_rule(pattern=["sot-tui", "plan"], decision="forbidden")')
    assert "user's rules" in codex.judge(PLAN, proposedExecpolicyAmendment=["sot-tui", "plan"])
    assert codex.judge("sot-tui poll") == APPROVED


def test_subagent_is_told_to_report_to_its_parent(codex):
    codex.thread = codex.thread._replace(is_subagent=True)
    assert "Report to the agent" in codex.judge("sot-tui poll")


@pytest.mark.parametrize(("is_night", "declined"), [(False, [2]), (True, [1, 2, 3])])
def test_helper_declines_by_day_only_what_the_model_can_put_right(codex, monkeypatch, is_night, declined):
    if is_night:
        monkeypatch.setenv(SANDBOX_VARIABLE, "1")
    codex.set_variables(PYTHONPATH=str(codex.shop))
    requests = [
        (server_forms.COMMAND, codex.build_request("sot-tui poll")),
        (server_forms.EDIT, codex.build_request("sot-tui poll")),
        (server_forms.COMMAND, codex.build_request(f"{QUOTED_COMMAND} poll")),
        (server_forms.COMMAND, {"command": "'"}),
    ]
    messages = [{}, *({"id": at, "method": method, "params": params} for at, (method, params) in enumerate(requests))]
    messages += [
        {"method": "thread/status/changed", "params": {"status": {"activeFlags": flags}}}
        for flags in (["waitingOnApproval"], [])
    ]
    sent = []

    class Server:
        def __init__(self, *_):
            pass

        set_deadline = connect = __init__

        def send(self, **message):
            sent.append(message)

        def receive(self):
            if not messages:
                raise OSError("closed")
            return messages.pop(0)

    monkeypatch.setattr(server_companion, "WebSocket", Server)
    server_companion._run_codex_server_helper("unused")
    decisions = {message["id"]: message["result"]["decision"] for message in sent if "result" in message}
    assert decisions == {0: "accept"} | dict.fromkeys(declined, "decline")
    assert "must be named sot-tui" in str(sent)
    assert sent[-1]["method"] == "thread/unsubscribe"
