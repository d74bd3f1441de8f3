"""What the evidence comes to: the table of cases, and whole recorded sessions."""

import json
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.agents import catalog, custom_agents, report, terminal_status
from sot_tui.agents.report import BackgroundTask, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.cli import dispatch
from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.fleet import from_registry
from sot_tui.fleet.evidence import AgentStateInputs, Moment, derive_agent_state, derive_state_ignoring_background_tasks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.notify import unhooked_needs

SESSIONS = Path(__file__).parents[3] / "data" / "sessions"
REPORTS = json.loads((SESSIONS / "reports.json").read_text())
NOW = 10_000.0
DIALOG = StatusReport("blocked", "Bash command", "screen", 1)
HELPER = BackgroundTask("a", "working", "Read on", 1)
BUILD = BackgroundTask("b", "working", "make", NOW - 599, True)
SERVER = BackgroundTask("b", "working", "serve", NOW - 600, True)
UNSURE = StatusReport("working", "ls", "session file", unsure=True)
RESTING = StatusReport("idle", "", "session file")
SEEN = Session("claude", "s", answer="missed", finished=NOW - 9, turn_started=NOW - 19.5)
ANSWERED = SEEN.replace(unseen=True)


def said(state, words="", *parts):
    return StatusReport(state, words, "report", NOW - 9, parts=parts)


def facts(**fields):
    return from_registry.parse_agent("h", fields)


def idle_since(time):
    return facts(state="idle", status_at=format_timestamp(time))


CASES = [
    (AgentStateInputs(facts(floor="user"), report=said("blocked"), ended="exit 3"), "ended: exit 3 (process)"),
    (AgentStateInputs(report=said("blocked", "approve Bash: ls"), screen=DIALOG), "blocked: approve Bash: ls (report)"),
    (AgentStateInputs(report=said("blocked"), screen=DIALOG), "blocked: Bash command (report)"),
    (AgentStateInputs(report=said("done"), screen=DIALOG), "blocked: Bash command (screen)"),
    (
        AgentStateInputs(report=said("error", "", BackgroundTask("a", "blocked", "may I?", 1))),
        "blocked: may I? (report)",
    ),
    (AgentStateInputs(report=said("blocked", "which?", HELPER)), "blocked: which? (report)"),
    (AgentStateInputs(facts(done=True), report=said("error", "400", HELPER)), "error: 400 (report)"),
    (AgentStateInputs(facts(dialog="old"), report=said("working", "Testing")), "working: Testing (report)"),
    (AgentStateInputs(facts(floor="user", note="index"), report=said("working")), "working: index (report)"),
    (AgentStateInputs(facts(done=True), report=said("done", "", HELPER)), "working: Read on (report)"),
    (AgentStateInputs(facts(done=True), report=said("done", "", BUILD)), "working: make (report)"),
    (
        AgentStateInputs(facts(done=True, note="up"), report=said("done", "", SERVER)),
        "done: up · still running: serve (report)",
    ),
    (AgentStateInputs(facts(floor="user", dialog="old"), report=said("idle")), "idle:  (report)"),
    (AgentStateInputs(facts(state="idle"), report=said("done")), "idle:  (report)"),
    (AgentStateInputs(idle_since(NOW - 60), session_report=RESTING, session=ANSWERED), "done: missed (session file)"),
    (AgentStateInputs(idle_since(NOW - 20), session_report=RESTING, session=ANSWERED), "idle: missed (session file)"),
    (AgentStateInputs(idle_since(NOW - 60), report=said("done"), session=SEEN), "done: missed (report)"),
    (AgentStateInputs(idle_since(NOW - 60), report=said("idle"), session=SEEN), "idle: missed (report)"),
    (AgentStateInputs(facts(done=True), report=said("idle")), "done:  (report)"),
    (AgentStateInputs(report=said("done")), "done:  (report)"),
    (AgentStateInputs(facts(question="q?", waiting="CI"), report=said("done")), "blocked: q? (report)"),
    (
        AgentStateInputs(facts(question="q?", waiting="CI"), HandleSessionLink(asked="q?"), report=said("idle")),
        "waiting: CI (report)",
    ),
    (AgentStateInputs(session_report=UNSURE, report=said("idle")), "idle:  (report)"),
    (
        AgentStateInputs(facts(floor="user"), session_report=UNSURE),
        "working: running, or asking to run: ls (session file)",
    ),
    (AgentStateInputs(facts(dialog="Allow?"), session_report=UNSURE), "blocked: Allow? (registry)"),
    (AgentStateInputs(facts(floor="user"), HandleSessionLink(gone=True)), "ended: its session has ended (process)"),
    (AgentStateInputs(facts(question="q?"), HandleSessionLink(gone=True)), "blocked: q? (registry)"),
    (
        AgentStateInputs(facts(floor="user"), HandleSessionLink(gone=True), running="", in_row=True),
        "shell: at its prompt (process)",
    ),
    (AgentStateInputs(facts(waiting="CI"), running=""), "waiting: CI (registry)"),
    (AgentStateInputs(running="vim"), "shell: running vim (process)"),
    (AgentStateInputs(), "no signal: no status reported yet (none)"),
]


@pytest.mark.parametrize(("known", "line"), CASES, ids=[line for _, line in CASES])
def test_first_matching_piece_of_evidence_decides_the_state(known, line):
    found = derive_agent_state(known, Moment(NOW))
    assert f"{found.state.value}: {found.summary} ({found.source})" == line


@pytest.mark.parametrize("name", REPORTS)
def test_replayed_session_has_the_reported_state_and_text_at_each_moment(name, capsys):
    assert dispatch.main(["screen", str(SESSIONS / name), "--every", "--json"]) == 0
    printed = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    by_moment = {round(line["at"], 3): line for line in printed}
    standing = {}
    for one in REPORTS[name]:
        standing[one.get("id")] = one
        states = {key: last["state"] for key, last in standing.items() if last["state"] != "clear"}
        first = next((state for state in ("blocked", "error", "working") if state in states.values()), None)
        wanted = (
            first or states.get(None, "no signal"),
            standing.get(None, {}).get("msg", ""),
            "report" if states else "none",
        )
        line = by_moment[one["at"]]
        assert (line["state"], line["says"], line["evidence"]) == wanted, one
    assert not [line["at"] for line in printed if line["wake"] != "no" and line["state"] in {"blocked", "working"}]


def told(*texts):
    found = terminal_status.NO_TERMINAL_STATUS
    for text in texts:
        found = terminal_status.update_terminal_status(
            found, *(text if isinstance(text, tuple) else ("report", text)), NOW
        )
    return found


def test_lone_background_command_counts_as_work_for_ten_minutes_and_blocks_no_wake():
    found = terminal_status.terminal_status_to_status_report(
        told("state=working:id=by15vslu7", "state=working:app=claude-code:msg=MSBzaGVsbCBzdGlsbCBydW5uaW5n")
    )
    assert [derive_agent_state(AgentStateInputs(report=found), Moment(NOW + age)).state for age in (599, 600)] == [
        State.WORKING,
        State.DONE,
    ]
    assert derive_state_ignoring_background_tasks(found) is State.DONE


@pytest.mark.parametrize(
    ("texts", "agent", "state"),
    [
        ([("title", "✋  Action Required (api)")], "gemini", "blocked"),
        ([("title", "✦  Working… (api)")], "gemini", "working"),
        ([("title", "✦  Working… (api)")], "claude", ""),
        ([("progress", "3")], "copilot", "working"),
        ([("progress", "3"), ("progress", "0")], "copilot", "idle"),
        (["state=working", ("title", "[ ! ] Action Required")], "codex", "working"),
        (["state=working", "state=dancing"], "codex", "working"),
        (["state=working", "state=blocked:id=a", "state=clear"], "codex", ""),
    ],
)
def test_status_signals_are_interpreted_by_the_table_of_each_agent(texts, agent, state):
    found = terminal_status.terminal_status_to_status_report(told(*texts), catalog.BUILT_IN[agent])
    assert (found.state, found.parts) == (state, ())


@given(st.lists(st.tuples(st.sampled_from([*report.STATES, "clear"]), st.text(), st.text()), max_size=60))
@pytest.mark.slow
def test_reports_of_any_text_stay_within_bounds_and_survive_a_json_round_trip(fields):
    found = told(*(f"state={state}:id={name}:msg={words * 500}" for state, name, words in fields))
    assert len(found.report.summary) <= report.TEXT_LIMIT
    assert len(found.report.parts) <= report.PARTS_LIMIT
    assert (
        terminal_status.terminal_status_from_json(json.loads(capsule_protocol.encode_line({"signs": found}))["signs"])
        == found
    )


HERE = Session("claude", "s", pid=7)


@pytest.mark.parametrize(
    ("agent", "session", "reported", "ended_ago", "pushed"),
    [
        ("codex", None, said("blocked"), 0, True),
        ("codex", None, said("blocked").replace(since=NOW - 1), 0, False),
        ("codex", HERE.replace(agent="codex"), said("done"), 9, True),
        ("codex", HERE.replace(agent="codex"), said("done"), 1, False),
        ("claude", HERE, said("blocked"), 0, False),
        ("claude", HERE, said("done"), 9, False),
        ("claude", HERE, said("done", "", SERVER), 590, True),
        ("claude", HERE, said("done", "", SERVER.replace(port=8000, since=NOW - 9)), 0, True),
        ("claude", HERE, said("done", "", SERVER.replace(since=1.0)), 9, False),
    ],
)
def test_engine_pushes_a_need_that_no_hook_has_pushed(agent, session, reported, ended_ago, pushed):
    entry = facts(host="box", workspace_id="r", done=True, status_at=format_timestamp(NOW - ended_ago))
    row = RowSnapshot("r", "r", "r", "/", agent, "ready", report=reported)
    fleet = Fleet(
        host="box", registry_entries={"h": entry}, rows={"r": row}, sessions={"row:r": session} if session else {}
    )
    assert len(list(unhooked_needs.build_pushes_for_waiting_agents(fleet, "box", NOW, lambda _: True))) == pushed


@pytest.mark.parametrize(("session", "pushed"), [(HERE, 0), (None, 1), (HERE.replace(elsewhere=True), 1)])
def test_engine_pushes_a_dialog_from_a_container_despite_the_hooks(session, pushed):
    row = RowSnapshot("r", "r", "r", "/", "claude", "ready", report=said("blocked"))
    fleet = Fleet(host="box", rows={"r": row}, sessions={"row:r": session} if session else {})
    assert len(list(unhooked_needs.build_pushes_for_waiting_agents(fleet, "box", NOW, lambda _: True))) == pushed


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("woken = true", "the key 'woken' is not known"),
        ('progam = "x"', "perhaps 'program' is meant"),
        ('start = "--fast"', "start must be a list of strings"),
        ('program = ""', "program must not be empty"),
        ('[titles]\nbusy = "x"', "the states are idle, working"),
        ('[titles]\nidle = "("', "no regular expression for idle"),
        ('[environment]\n"A=B" = "x"', "cannot set 'A=B'"),
        ("name = ", "Invalid value"),
    ],
)
def test_invalid_custom_agent_file_is_reported_in_one_sentence_and_not_used(tmp_path, text, words):
    (tmp_path / "sot/agents").mkdir(parents=True)
    (tmp_path / "sot/agents/codex.toml").write_text(text)
    known = custom_agents.load_agent_definitions(Disk(), {"XDG_CONFIG_HOME": str(tmp_path)})
    assert words in known.errors["codex"]
    assert known.tables == catalog.BUILT_IN | {"qwen": known.tables["qwen"]}
