"""Whatever folders are called, and however sessions come and go, mail is read by the project it was meant for."""

import os
import random
import re
import tempfile
from collections import defaultdict
from pathlib import Path

import pytest
from hypothesis import example, given, settings, strategies as st

from sot_tui.engine.client import CreateRow
from sot_tui.engine.terminals import new_row, start_checks, store
from sot_tui.engine.terminals.environment import agent_environment
from sot_tui.engine.terminals.environment.agent_shell import AgentShell
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.identity import joining
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.fake_session import FakeSession

pytestmark = pytest.mark.mail
NAMES = ("web", "Web", "文档", "代码", "my-company-frontend-web", "my-company-frontend-admin", "web-a", "web-wt-x")
names = st.sampled_from(NAMES) | st.text(st.characters(categories=["L", "N", "Pd", "So"]), min_size=1, max_size=60)
places = st.sampled_from(["a", "b", "b/a", "客户", "a/worktrees", "b/worktrees"])
folders = st.lists(st.builds("{}/{}".format, places, names), min_size=2, max_size=6, unique=True)


@settings(max_examples=12)
@given(folders)
@example(["a/web", "b/a/web", "c/a/web", "a/文档", "a/代码", "a/" + "n" * 255, "b/" + "n" * 255])
@pytest.mark.slow
def test_handles_and_slugs_are_distinct_and_stable_for_any_folder_names(paths):
    with tempfile.TemporaryDirectory() as top:
        program = Path(top, "claude")
        program.touch(0o700)
        environ = {"HOME": top, "PATH": top}
        made = []
        for path in paths:
            session = FakeSession(Path(top).resolve(), path).write_registry({})
            home = session.home
            asked = CreateRow("", str(session.cwd), "claude")
            kept = store.TerminalRecordStore(home, environ, "box-a")  # only the files remember, as after a restart
            plan = new_row.plan_new_terminal(home, environ, asked)
            assert not isinstance(plan, TerminalRequestRefused)
            place = agent_environment.EngineLocations(host="box-a", home=home.path, socket="", program=top)
            row = start_checks.validate_new_terminal(
                home, AgentShell.without_shell(environ), place, kept.load()[0], new_row.build_terminal_spec(plan, asked)
            )
            assert not isinstance(row, TerminalRequestRefused)
            assert row.label == session.cwd.name
            kept.save(row)
            made.append((session, row))
        assert len({row.slug for _, row in made}) == len({row.agent_name for _, row in made}) == len(paths)
        for session, row in reversed(made):
            session.environ["HOME"] = top
            assert session.in_row(row.id).assert_joins().handle == row.agent_name


@settings(max_examples=12)
@given(folders)
@example(["a/web", "b/web"])
@pytest.mark.slow
def test_no_other_root_gets_the_inbox_that_a_join_leaves_behind(paths):
    with tempfile.TemporaryDirectory() as top:
        for paths_now, is_back in ((paths, False), (paths[::-1], True)):
            for path in paths_now:
                session = FakeSession(Path(top).resolve(), path)
                inbox = Path(session.assert_joins().inbox)
                assert inbox.read_bytes() == (path.encode() if is_back else b"")
                inbox.write_bytes(path.encode())
                joining.unregister_session(session.home, session.who_am_i())


@pytest.mark.e2e
@pytest.mark.parametrize(
    ("count", "steps"),
    [pytest.param(12, 10, marks=pytest.mark.stress), pytest.param(40, 200, marks=pytest.mark.torture)],
)
def test_each_message_reaches_its_intended_reader_as_sessions_end_and_move_at_random(comm_home, count, steps):
    box = CliSandbox(comm_home.parent)
    chance = random.Random(steps)
    box.join()
    roots = [box.work.parent / f"p{number // 8}" / "src" / NAMES[number % 8] for number in range(count)]
    handles: dict[int, str] = {}
    meant = defaultdict(list)
    read = defaultdict(list)

    def run(who, *words):
        env = {**box.env, "SOT_COMM_SELF_FILE": str(box.comm / "self" / f"s{who}.txt")}
        code, out, err = box.run(*words, cwd=roots[who], env=env)
        assert code == 0, err
        return out.decode()

    def join(who):
        roots[who].mkdir(parents=True, exist_ok=True)
        handles[who] = re.findall(r"as @(\S+)", run(who, "join", "--repin"))[0]
        assert len(set(handles.values())) == len(handles)

    def poll(who):
        read[roots[who]] += re.findall(r"letter-\d+", run(who, "poll"))

    for who in range(count):
        join(who)
    for step in range(steps):
        who = chance.randrange(count)
        act = chance.choice(["end", "rename", "move", "read"])
        if who not in handles:
            join(who)
        run(who, "status", "idle")  # live, however long the run takes
        assert box.run("send", f"@{handles[who]}", f"letter-{step}")[0] == 0
        old = roots[who]
        meant[old].append(f"letter-{step}")
        if act == "end":
            run(who, "leave")
            del handles[who]
            continue
        poll(who)
        new = old.with_name(chance.choice(NAMES)) if act == "rename" else box.work.parent / f"m{step}/src" / old.name
        if act != "read" and not new.exists():
            os.renames(old, new)
            roots[who] = new
            join(who)
    for who in range(count):
        if who not in handles:
            join(who)
        poll(who)
    assert {root: letters for root, letters in read.items() if letters} == meant
