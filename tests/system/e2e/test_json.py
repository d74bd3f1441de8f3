"""`--json`, and the commands that say what is: strict JSON, every key documented, nothing foreign let through."""

import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.jsonline import decode_strict_json
from sot_tui.comm.home import CommHome
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox
from tests.support.isolation import SYSTEM_PATH
from tests.support.programs import QUOTED_COMMAND
from tests.support.screens.real_engine import hold_lock, kill

pytestmark = pytest.mark.e2e

PAGE = Path(__file__).resolve().parents[3] / "docs" / "reference" / "json.md"
HOSTILE = "[/] \x1b]0;title\x07 \x9b31m \u202edesrever\u202c \ufe0f 项目 \x7f"


@pytest.fixture
def joined(joined: CliSandbox) -> CliSandbox:
    """Return a box with alpha and beta on it, and the scripts in its comm home: one on which all is well."""
    assert joined.run("install")[0] == 0
    return joined


def asked(box: CliSandbox, *words: str, code: int = 0) -> dict[str, Any]:
    """Return what a command answers as JSON: strict, and alone on stdout."""
    got, out, err = box.run(*words, "--json")
    assert (got, err) == (code, b""), (got, err)
    found = decode_strict_json(out, unique_keys=True)
    assert isinstance(found, dict)
    assert keys_of(found) <= documented(), keys_of(found) - documented()
    return found


def keys_of(value: object) -> set[str]:
    if isinstance(value, dict):
        return set(value).union(*(keys_of(below) for below in value.values()))
    if isinstance(value, list):
        return set().union(*(keys_of(below) for below in value))
    return set()


def documented() -> set[str]:
    return set(re.findall(r"`([^`]+)`", PAGE.read_text(encoding="utf-8")))


def put(box: CliSandbox, **entries: dict[str, object]) -> None:
    """Add entries of this box, live and stamped now unless they say otherwise."""
    book = box.read_registry()
    now = format_timestamp(time.time())
    for name, said in entries.items():
        plain = {"host": "box", "workspace_id": "", "last_seen": now, "status_at": now}
        book["agents"][name.replace("_", "-")] = {**plain, **said}
    box.comm.joinpath("registry.json").write_text(json.dumps(book), encoding="utf-8")


# -- list -------------------------------------------------------------------------------------------------------------


@pytest.mark.guard
@pytest.mark.local_disk
def test_json_list_has_the_needs_first_and_every_handle_in_the_navs_order(joined: CliSandbox) -> None:
    begun = time.time()
    put(
        joined,
        red_box={
            "state": "blocked",
            "question": "q?",
            "expertise": ["tests"],
            "status_at": format_timestamp(time.time() - 90),
        },
        green_box={"state": "done", "done": True, "status_at": format_timestamp(time.time() - 60)},
        far_box={"state": "done", "done": True, "host": "far"},
        busy_box={"state": "working", "floor": "user", "status_at": format_timestamp(time.time() - 400)},
        gone_box={"state": "idle", "last_seen": format_timestamp(time.time() - 7200)},
        operator_box={},
    )
    assert joined.run("send", "@operator-box", "numbers please")[0] == 0
    assert joined.run("send", "@busy-box", "numbers please")[0] == 0
    found = asked(joined, "list")
    assert [wanted["kind"] for wanted in found["needs_you"]] == ["blocked", "done", "mail"]
    by_handle = {one["handle"]: one for one in found["agents"]}
    assert set(by_handle) == set(joined.read_registry()["agents"])
    assert [one["handle"] for one in found["agents"][:3]] == ["red-box", "green-box", "operator-box"]
    assert (found["me"], found["operator"], found["host"], found["protocol_version"]) == (
        "alpha-box",
        "operator-box",
        "box",
        1,
    )
    counts = found["counts"]
    assert (counts["needs_you"], counts["mail"], counts["blocked"], counts["stale"]) == (3, 1, 1, 1)
    red = by_handle["red-box"]
    busy = by_handle["busy-box"]
    assert (red["state"], red["needs_you"], red["fact"], red["expertise"]) == (
        "blocked",
        "blocked",
        "question",
        ["tests"],
    )
    assert (busy["word"], busy["doubtful"], busy["turn_by"], busy["mail"]["unread"]) == ("working?", True, "user", 1)
    assert 400 <= busy["age_s"] < 402 + time.time() - begun
    assert (by_handle["far-box"]["here"], by_handle["far-box"]["needs_you"]) == (False, None)
    assert (by_handle["gone-box"]["state"], by_handle["gone-box"]["live"]) == ("stale", False)
    assert by_handle["alpha-box"]["state"] == "no signal"
    assert found["registry_lock"] == {
        "state": "free",
        "record": None,
        "holder": None,
        "age_s": None,
        "dead": False,
        "verdict": None,
        "recovery": None,
    }


def test_list_honours_the_doubt_and_operator_settings(joined: CliSandbox) -> None:
    put(joined, busy_box={"state": "working", "status_at": format_timestamp(time.time() - 400)}, anna={})
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir()
    folder.joinpath("tui.toml").write_text("operator = 'anna'\ndoubt_secs = 1000\n")
    found = asked(joined, "list")
    by_handle = {one["handle"]: one for one in found["agents"]}
    assert (found["operator"], by_handle["anna"]["state"], by_handle["busy-box"]["word"]) == ("anna", "you", "working")
    assert "may have stopped" not in asked(joined, "explain", "@busy-box")["reasons"][0]["text"]
    folder.joinpath("tui.toml").write_text("doubt_secs = 60\n")
    assert "may have stopped" in asked(joined, "explain", "@busy-box")["reasons"][0]["text"]


def test_list_shows_the_lock_of_a_dead_process_as_a_need(joined: CliSandbox) -> None:
    home = CommHome(str(joined.comm))
    holder = hold_lock(home)
    kill(holder)
    file = joined.comm / ".registry.lock"
    os.utime(file, (time.time() - 60, time.time() - 60))
    found = asked(joined, "list")
    lock = found["registry_lock"]
    assert found["needs_you"][0]["kind"] == "wedged"
    assert (lock["state"], lock["dead"], lock["record"]) == ("held", True, file.read_text().strip())
    assert lock["age_s"] >= 60
    assert found["counts"]["needs_you"] == 1


def test_list_gives_a_null_count_for_an_inbox_that_is_being_written(joined: CliSandbox) -> None:
    import fcntl

    joined.write_inbox(b'{"from":"b","to":"alpha-box","msg":"x"}\n')
    with open(joined.comm / "inbox" / "alpha-box.lock", "w+b") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        found = asked(joined, "list")
    alpha = next(one for one in found["agents"] if one["handle"] == "alpha-box")
    assert alpha["mail"] == {
        "counted": False,
        "unread": None,
        "waiting": 0,
        "oldest": None,
        "words": "the inbox for @alpha-box is being written; try again",
    }


def test_list_prints_an_error_and_no_json_if_the_registry_is_unreadable(joined: CliSandbox) -> None:
    joined.comm.joinpath("registry.json").write_text("{")
    assert joined.run("list", "--json") == (
        1,
        b"",
        b"FAILED: the registry could not be read; nothing was listed\n",
    )


def test_list_with_bad_settings_prints_a_note_on_stderr_and_strict_json_on_stdout(joined: CliSandbox) -> None:
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir()
    folder.joinpath("tui.toml").write_text("x\x1b = 1")
    code, out, err = joined.run("list", "--json")
    assert code == 0
    assert decode_strict_json(out)["host"] == "box"
    assert err.startswith(b"note: ")
    assert err.count(b"\n") == 1


# -- explain ----------------------------------------------------------------------------------------------------------


def test_explain_gives_the_same_reasons_as_the_navs_detail(joined: CliSandbox) -> None:
    put(joined, red_box={"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?", "root": "/src/red"})
    code, out, err = joined.run("explain", "@red-box")
    lines = out.decode().splitlines()
    assert (code, err) == (0, b"")
    assert lines[0].startswith("@red-box  blocked  Allow Bash?  ")
    assert lines[1].startswith("  why        its agent shows a dialog, ")
    assert "  needs you  it is waiting for your answer" in lines
    assert "  folder     /src/red" in lines
    found = asked(joined, "explain", "@red-box")
    assert [reason["label"] for reason in found["reasons"]] == ["why", "needs you", "live", "mail", "root"]
    assert found["needs_you"] == "blocked"


def test_explain_suggests_a_handle_if_the_given_one_is_not_listed(joined: CliSandbox) -> None:
    assert joined.run("explain", "@beta-bix") == (
        1,
        b"",
        b"FAILED: no agent is called @beta-bix, perhaps @beta-box is meant; nothing was explained\n",
    )


@pytest.mark.guard
def test_explain_fails_without_a_comm_home_and_creates_none(box: CliSandbox) -> None:
    code, out, err = box.run("explain", "@x")
    assert (code, out) == (1, b"")
    assert err == b"FAILED: the registry could not be read; nothing was listed\n"
    assert not box.comm.exists()


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["explain"], "sot-tui explain: name one agent"),
        (["explain", "a", "b"], "sot-tui explain: name one agent"),
        (["explain", "--x", "a"], "sot-tui explain: unknown option --x"),
        (["list", "--json", "x"], "comm-list.sh: unknown argument x"),
        (["doctor", "x"], "sot-tui doctor: unknown argument x"),
        (["info", "--json", "x"], "sot-tui info: unknown argument x"),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, list) else "",
)
def test_command_with_wrong_arguments_prints_one_sentence_and_the_usage(
    joined: CliSandbox, words: list[str], said: str
) -> None:
    code, out, err = joined.run(*words)
    assert (code, out) == (2, b"")
    assert err.decode().splitlines()[0] == said
    assert b"Usage: sot-tui " in err


# -- doctor and info --------------------------------------------------------------------------------------------------


def tree(box: CliSandbox) -> dict[str, tuple[int, ...]]:
    """Return everything there is on the box, as a look finds it."""
    found: dict[str, tuple[int, ...]] = {}
    for path in sorted(box.comm.parent.rglob("*")):
        seen = path.lstat()
        found[str(path)] = (seen.st_ino, seen.st_mode, seen.st_size, seen.st_mtime_ns)
    return found


def levels(box: CliSandbox, code: int = 0) -> dict[str, tuple[str, str | None]]:
    """Return what the doctor says that is not ok: its level and the next step, by what was looked at."""
    found = asked(box, "doctor", code=code)
    assert found["ok"] is (code == 0)
    return {one["what"]: (one["level"], one["step"]) for one in found["findings"] if one["level"] != "ok"}


@pytest.mark.parametrize("verb", ["doctor", "info"])
@pytest.mark.parametrize("there", ["a comm home", "none"])
@pytest.mark.guard
@pytest.mark.local_disk
def test_read_only_commands_create_stamp_and_write_nothing(box: CliSandbox, verb: str, there: str) -> None:
    if there == "a comm home":
        box.join()
        box.write_inbox(b'{"from":"b","to":"alpha-box","msg":"x"}\n')
    before = tree(box)
    assert box.run(verb)[0] == 0
    assert box.run(verb, "--json")[0] == 0
    assert tree(box) == before


def test_doctor_is_brief_if_all_is_well(joined: CliSandbox) -> None:
    code, out, err = joined.run("doctor")
    lines = out.decode().splitlines()
    assert (code, err) == (0, b"")
    assert lines[-2:] == ["", "No problems found."]
    assert [line.partition(":")[0] for line in lines[:-2]] == [
        "ok    machine",
        "ok    messages to you",
        "ok    background service",
    ]
    assert levels(joined) == {}


@pytest.mark.local_disk
def test_doctor_lists_the_unused_parts_of_an_empty_home_only_in_json(box: CliSandbox) -> None:
    assert levels(box) == {"comm home": ("warn", "sot-tui join")}
    listed = {finding["what"] for finding in asked(box, "doctor")["findings"]}
    assert listed >= {"topology", "relay", "service", "pushes", "hooks of claude", "hooks of codex"}
    code, out, _ = box.run("doctor")
    assert (code, out.count(b"\n"), b"warn" in out) == (0, 5, False)
    assert out.endswith(b"\nNo problems found.\n")


def test_doctor_does_not_contradict_itself_if_agents_are_partly_set_up(joined: CliSandbox) -> None:
    def report() -> list[str]:
        lines = joined.run("doctor")[1].decode().splitlines()
        return [line.partition(":")[0] for line in lines if "Claude Code" in line or "Codex" in line]

    for name in (".claude", ".codex"):
        Path(joined.env["HOME"], name).mkdir()
    assert report() == ["warn  Claude Code hooks", "warn  Codex hooks"]
    assert joined.run("hooks", "install")[0] == 0
    assert report() == ["warn  Claude Code plugin", "ok    Codex"]
    assert joined.run("setup", "--yes")[0] == 0
    assert report() == ["ok    Claude Code", "ok    Codex"]


def test_doctor_lists_errors_with_their_fixes_before_warnings(joined: CliSandbox) -> None:
    joined.comm.joinpath("bin", "comm-poll.sh").unlink()  # checked before the variable
    joined.env["SOT_INBOX_READ_WAIT_SECS"] = "soon"
    code, out, _ = joined.run("doctor")
    problems, passed, summary = (section.splitlines() for section in out.decode().split("\n\n"))
    assert [line.partition(":")[0] for line in problems[::2]] == ["FAULT environment", "warn  message scripts"]
    assert problems[1::2] == ["      next: unset SOT_INBOX_READ_WAIT_SECS", "      next: sot-tui install"]
    assert {line[:6] for line in passed} == {"ok    "}
    assert (code, summary) == (1, ["1 fault, 1 warning"])


def test_doctors_fix_lets_the_scripts_find_the_command(joined: CliSandbox) -> None:
    assert joined.run("install")[0] == 0
    script = joined.comm / "bin" / "comm-poll.sh"
    home = Path(joined.env["HOME"])
    joined.env["PATH"] = f"{home}/.local/bin:{SYSTEM_PATH}"
    ran = subprocess.run([script], env=joined.env, cwd=joined.work, capture_output=True, check=False)
    assert ran.returncode == 1
    step = f"mkdir -p ~/.local/bin && ln -s {QUOTED_COMMAND} ~/.local/bin/"
    assert levels(joined) == {"command": ("warn", step)}
    assert joined.run("doctor")[1].endswith(b"\n1 warning\n")
    subprocess.run(["bash", "-c", step], env=joined.env, check=True)
    assert levels(joined) == {}
    ran = subprocess.run([script], env=joined.env, cwd=joined.work, capture_output=True, check=False)
    assert (ran.returncode, ran.stdout) == (0, b"No new messages.\n")


def test_doctor_shows_its_full_path_in_fixes_if_its_name_is_not_on_the_path(box: CliSandbox) -> None:
    box.env["PATH"] = SYSTEM_PATH
    found = levels(box)
    assert found["comm home"] == ("warn", f"{QUOTED_COMMAND} join")
    assert str(found["command"][1]).endswith(' && export PATH="$HOME/.local/bin:$PATH"')


def test_error_is_gone_after_doctors_next_step_is_done(joined: CliSandbox) -> None:
    """Each step that can be done here is done as it is printed, by a shell, and the doctor asked again."""
    (joined.comm / "inbox" / "x.jsonl").write_text("")
    (joined.comm / "inbox" / "x.jsonl").chmod(0o644)
    assert levels(joined) == {"modes": ("warn", f"chmod -R go-rwx {joined.comm}/inbox")}
    heal(joined, "modes")
    joined.comm.chmod(0o755)
    heal(joined, "comm home", code=1)
    holder = hold_lock(CommHome(str(joined.comm)))
    kill(holder)
    heal(joined, "registry lock", code=1)
    joined.comm.joinpath(".registry.lock").touch(0o600)  # it names nobody, so no reclaim can clear it
    heal(joined, "registry lock", code=1)
    joined.comm.joinpath(".registry.lock").mkdir(0o700)
    heal(joined, "registry lock", code=1)
    assert levels(joined) == {}
    joined.comm.joinpath("registry.json").write_text("{")
    heal(joined, "registry", code=1)
    assert levels(joined) == {"registry": ("warn", "sot-tui join")}
    heal(joined, "registry")
    joined.comm.joinpath("inbox-lock-manager").write_text("local another\nanother\n")
    heal(joined, "filing mail", code=1)
    assert levels(joined) == {"filing mail": ("warn", "sot-tui")}


def test_doctors_fix_repairs_a_pipe_in_place_of_an_inbox_or_the_registry(joined: CliSandbox) -> None:
    os.mkfifo(joined.comm / "inbox" / "beta-box.jsonl", 0o600)
    heal(joined, "inboxes", code=1)
    assert levels(joined) == {}
    joined.comm.joinpath("registry.json").unlink()
    os.mkfifo(joined.comm / "registry.json", 0o600)
    heal(joined, "registry", code=1)
    joined.comm.joinpath("registry.json").symlink_to("nowhere")
    heal(joined, "registry", code=1)
    heal(joined, "registry")


def test_doctor_names_a_dangling_link_on_the_way_to_the_state_root(joined: CliSandbox, tmp_path: Path) -> None:
    link = tmp_path / "unplugged"
    link.symlink_to(tmp_path / "disk")
    joined.env["XDG_STATE_HOME"] = str(link / "state")
    assert levels(joined, 1) == {"state root": ("FAULT", f"ls -l {link}")}
    tmp_path.joinpath("disk").mkdir()
    assert levels(joined) == {}


def test_doctors_fix_for_an_invalid_read_cursor_shows_the_mail_again(joined: CliSandbox) -> None:
    for name, said in (("alpha-box", "garbage"), ("beta-box", "2026-01-02T03:04:05Z")):
        path = joined.comm.joinpath("read", f"{name}.cursor")
        path.write_text(said)
        path.chmod(0o600)
    heal(joined, "cursors")
    assert not joined.comm.joinpath("read", "alpha-box.cursor").exists()
    assert joined.comm.joinpath("read", "beta-box.cursor").exists()


def heal(box: CliSandbox, what: str, code: int = 0, consent: str = "") -> None:
    """Run the one step that the doctor names, and see its finding changed."""
    box.env["PATH"] = f"{Path(COMMAND).parent}:{os.environ['PATH']}"
    found = levels(box, code)
    assert set(found) == {what}
    subprocess.run(["bash", "-c", f"{found[what][1]}{consent}"], cwd=box.work, env=box.env, check=True)
    assert levels(box).get(what) != found[what]


@pytest.mark.guard
@pytest.mark.local_disk
def test_doctor_names_each_invalid_variable_and_setting(joined: CliSandbox) -> None:
    joined.env |= {"COMM_LIVE_SECS": "soon", "SOT_INBOX_READ_WAIT_SECS": "-1"}
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir()
    folder.joinpath("tui.toml").write_text("operator = 'no handle'\nthem = 1\n")
    found = asked(joined, "doctor", code=1)
    told = [(one["what"], one["step"]) for one in found["findings"] if one["level"] != "ok"]
    assert told == [
        ("operator", f"${{EDITOR:-vi}} {folder}/tui.toml"),
        ("settings", f"${{EDITOR:-vi}} {folder}/tui.toml"),
        ("environment", "unset COMM_LIVE_SECS"),
        ("environment", "unset SOT_INBOX_READ_WAIT_SECS"),
    ]


def test_doctor_reports_an_unreadable_snooze_file_and_no_need_is_hidden(joined: CliSandbox) -> None:
    put(joined, red_box={"state": "blocked", "question": "q?"})
    own = Path(os.environ["XDG_STATE_HOME"], "sot", "tui")
    own.mkdir(parents=True, exist_ok=True)
    own.joinpath("aside.json").write_text("{")
    assert asked(joined, "list")["counts"]["needs_you"] == 1
    heal(joined, "set aside")
    assert levels(joined) == {}


def test_install_that_doctor_names_fixes_an_agent_without_hooks(joined: CliSandbox) -> None:
    folder = Path(os.environ["HOME"], ".claude")
    folder.mkdir()
    heal(joined, "hooks of claude", consent=" --yes")
    assert levels(joined) == {}
    folder.joinpath("settings.json").write_text("{")
    assert levels(joined, 1) == {"hooks of claude": ("FAULT", f"${{EDITOR:-vi}} {folder}/settings.json")}


def test_doctor_questions_the_clock_if_a_stamp_is_in_the_future(joined: CliSandbox) -> None:
    put(joined, far_box={"host": "far", "last_seen": format_timestamp(time.time() + 120)})
    found = asked(joined, "doctor")
    clock = next(one for one in found["findings"] if one["what"] == "clock")
    assert clock["level"] == "warn"
    assert clock["fact"].startswith("the timestamp of @far-box on far is ")


def test_doctor_assesses_its_terminal_if_it_has_one(joined: CliSandbox) -> None:
    joined.env |= {"TERM": "xterm-256color", "COLORTERM": "truecolor", "LC_ALL": "C.UTF-8"}
    code, seen = joined.run_on_terminal("doctor")
    text = seen.decode()
    assert code == 0
    assert "ok    terminal: xterm-256color\r\n" in text
    joined.env["LC_ALL"] = "POSIX"
    assert b"warn  symbols: the locale is not UTF-8" in joined.run_on_terminal("doctor")[1]


def listed(*lines: str) -> Path:
    """Write a list of boxes."""
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir(exist_ok=True)
    folder.joinpath("hosts.toml").write_text("\n".join(lines) + "\n")
    return folder / "hosts.toml"


BOXES = ('hub = "atlas"', "[host.atlas]", "daemon = true", "[host.box]", "frontend = true")


def test_info_gives_the_role_and_the_daemon_endpoints_if_machines_are_listed(joined: CliSandbox) -> None:
    listed(*BOXES)
    found = asked(joined, "info")
    role = "a frontend of the hub atlas"
    assert found["topology"] == {"role": role, "hub": "atlas", "boxes": ["atlas", "box"], "fault": None}
    ways = found["endpoints"]
    assert (ways["daemon"], ways["relay"], ways["notes"]) == (None, "ssh:atlas", [])
    assert ways["socket"].endswith("/sot/sessions/sot.sock")
    lines = joined.run("info")[1].decode().splitlines()
    for told in (f"role                      {role}", f"socket                    {ways['socket']}"):
        assert told in lines
    assert "hub                       ssh:atlas" in lines


def test_doctor_names_the_file_of_an_unusable_machine_list(joined: CliSandbox) -> None:
    path = listed(*BOXES[:3])
    assert levels(joined, code=1) == {"topology": ("FAULT", f"${{EDITOR:-vi}} {path}")}
    listed("hub = 3")
    assert levels(joined, code=1) == {"topology": ("FAULT", f"${{EDITOR:-vi}} {path}")}
    listed(*BOXES, "windows = 3")
    assert levels(joined) == {"topology": ("warn", f"${{EDITOR:-vi}} {path}"), "link": ("warn", "sotd run")}
    listed(*BOXES)
    assert levels(joined) == {"link": ("warn", "sotd run")}


def test_doctor_names_the_variable_of_an_endpoint_that_cannot_be_dialled(joined: CliSandbox) -> None:
    joined.env["SOT_SPAWN_ENDPOINT"] = "tcp:atlas:22"
    assert levels(joined, code=1)["daemon"] == ("FAULT", "unset SOT_SPAWN_ENDPOINT")
    assert asked(joined, "info")["endpoints"]["notes"] == [
        "comm-lib: discarding an endpoint this version cannot dial: tcp:atlas:22"
    ]


def test_doctors_fix_repairs_each_state_of_the_scripts(joined: CliSandbox) -> None:
    folder = joined.comm / "bin"
    assert asked(joined, "info")["scripts"]["state"] == "installed"
    folder.joinpath("comm-poll.sh").unlink()
    assert asked(joined, "info")["scripts"]["names"] == ["comm-poll.sh"]
    heal(joined, "scripts")
    version = joined.comm.joinpath("VERSION").read_text()
    joined.comm.joinpath("VERSION").write_text("sot-tui 0.0.1\n")
    assert asked(joined, "info")["scripts"]["state"] == "another version"
    assert levels(joined) == {}  # the scripts themselves are the same in both releases
    with folder.joinpath("comm-poll.sh").open("a") as script:
        script.write("# from an older release\n")
    heal(joined, "scripts")
    assert joined.comm.joinpath("VERSION").read_text() == version
    for path in folder.iterdir():
        path.unlink()
    assert asked(joined, "info")["scripts"]["state"] == "missing"
    heal(joined, "scripts")
    folder.joinpath("comm-join.sh").write_text("#!/bin/bash\n# another client's\n")
    found = asked(joined, "info")["scripts"]
    assert (found["state"], found["names"]) == ("foreign", ["comm-join.sh"])
    assert levels(joined) == {"scripts": ("warn", "sot-tui install --force")}
    heal(joined, "scripts")


@pytest.mark.local_disk
def test_info_gives_every_path_and_value_with_its_source(joined: CliSandbox) -> None:
    joined.env |= {"COMM_LIVE_SECS": "60", "SOT_LOCK_WAIT_SECS": "never", "VISUAL": "emacs -nw"}
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir()
    folder.joinpath("tui.toml").write_text("operator = 'anna'\n")
    found = asked(joined, "info")
    assert (found["host"], found["operator"], found["versions"]["protocol"]) == ("box", "anna", 1)
    paths = {one["name"]: (one["path"], one["there"]) for one in found["paths"]}
    assert paths["comm home"] == (str(joined.comm), True)
    assert paths["registry lock"] == (f"{joined.comm}/.registry.lock", False)
    assert paths["settings"] == (f"{folder}/tui.toml", True)
    assert paths["own state"] == (f"{os.environ['XDG_STATE_HOME']}/sot/tui", True)
    settings = {one["key"]: (one["value"], one["source"]) for one in found["settings"]}
    assert settings["operator"] == ("anna", "file")
    assert settings["editor"] == ("emacs -nw", "environment")
    assert settings["mouse"] == (True, "default")
    variables = {one["name"]: (one["value"], one["source"]) for one in found["variables"]}
    assert variables["COMM_LIVE_SECS"] == (60, "environment")
    assert variables["SOT_LOCK_WAIT_SECS"] == (None, "environment")
    assert variables["SOT_INBOX_READ_WAIT_SECS"] == (3, "default")
    assert found["lock_manager"]["here"] == found["lock_manager"]["recorded"]
    code, out, _ = joined.run("info")
    assert code == 0
    for path, _ in paths.values():
        assert path in out.decode()
    assert 'editor                    "emacs -nw"  (environment)' in out.decode().splitlines()


@pytest.mark.parametrize("verb", ["doctor", "info"])
@pytest.mark.guard
def test_hostile_paths_and_variables_are_each_shown_as_one_visible_line(box: CliSandbox, verb: str) -> None:
    odd = f"{box.comm}\x1b]0;x\x07\n\u202e"
    box.env |= {"SOT_COMM_HOME": odd, "SOT_SELF_HOST": "b\x1b[2J", "EDITOR": "\x9b31m", "COMM_LIVE_SECS": "\x1b"}
    for words in ([verb], [verb, "--json"]):
        _, out, err = box.run(*words)
        assert not [sign for sign in (out + err).decode() if sign != "\n" and not sign.isprintable()]
    found = decode_strict_json(box.run(verb, "--json")[1])
    assert odd in (found["paths"][0]["path"] if verb == "info" else found["findings"][0]["fact"])


# -- the other lists --------------------------------------------------------------------------------------------------


def test_context_json_matches_the_text_output(joined: CliSandbox) -> None:
    found = asked(joined, "context")
    words = dict(line.split("=", 1) for line in joined.run("context")[1].decode().splitlines())
    assert {key: value for key, value in found.items() if value} == {
        key.lower(): value for key, value in words.items() if value
    }
    assert (found["name"], found["row_id"]) == ("alpha-box", None)


def test_self_audit_json_has_every_slot_and_the_same_exit_code_as_the_text(joined: CliSandbox) -> None:
    joined.comm.joinpath("self", "box__ws-beta-1.txt").write_text("beta-box\nrepo=beta\nroot=/b\n")
    found = asked(joined, "self-audit")
    assert found["counts"]["agree"] == 1
    assert {"row": "ws-beta-1", "handle": "beta-box", "repo": "beta", "finding": "agree"} in found["slots"]
    joined.comm.joinpath("self", "box__ws-beta-1.txt").write_text("beta-box\nrepo=gamma\nroot=/b\n")
    assert asked(joined, "self-audit", code=1)["counts"]["DIFFERS"] == 1


def test_hooks_json_says_what_is_missing(joined: CliSandbox) -> None:
    Path(os.environ["HOME"], ".claude").mkdir()
    found = asked(joined, "hooks", "status", code=1)
    assert [one["agent"] for one in found["agents"]] == ["claude"]
    assert len(found["agents"][0]["missing"]) == found["agents"][0]["hooks"]


# -- foreign text -----------------------------------------------------------------------------------------------------


def hostile(box: CliSandbox) -> None:
    put(
        box,
        odd_box={"state": "blocked", "dialog": HOSTILE, "summary": HOSTILE, "root": HOSTILE + "\n", "repo": "\ud800"},
        no_entry={"host": ["x"], "expertise": [HOSTILE, 7], "last_seen": {}},
    )
    book = box.read_registry()
    book["agents"][f"h{HOSTILE}"] = 5
    book["protocol_version"] = 10**400
    box.comm.joinpath("registry.json").write_text(json.dumps(book), encoding="utf-8")


@pytest.mark.guard
def test_json_stays_strict_and_escaped_if_the_registry_has_hostile_text(joined: CliSandbox) -> None:
    hostile(joined)
    found = asked(joined, "list")
    odd = next(one for one in found["agents"] if one["handle"] == "odd-box")
    assert (odd["summary"], odd["repo"]) == (HOSTILE, "\ufffd")
    assert found["protocol_version"] is None
    for words in (["list"], ["explain", "@odd-box"], ["explain", f"@h{HOSTILE}"]):
        code, seen = joined.run_on_terminal(*words, "--json")
        text = seen.decode()
        assert code == 0
        assert not [sign for sign in text if sign < " " and sign not in "\r\n"]
        assert not set(text) & {"\x7f", "\x9b", "\u202e", "\u202c"}


@pytest.mark.guard
def test_explain_prints_one_visible_line_for_a_hostile_fact_even_to_a_pipe(joined: CliSandbox) -> None:
    hostile(joined)
    code, out, _ = joined.run("explain", "@odd-box")
    text = out.decode()
    assert code == 0
    assert len(text.splitlines()) == 6
    assert not [sign for sign in text if sign < " " and sign != "\n"]
    assert "␛]0;title␇" in text


def test_doctor_reports_a_hung_daemon_and_how_to_end_it(joined: CliSandbox) -> None:
    with subprocess.Popen(
        [Path(sys.executable).with_name("sotd"), "run"],
        env=joined.env,
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    ) as daemon:
        try:
            assert daemon.stderr is not None
            daemon.stderr.readline()
            end = time.monotonic() + 60  # the doctor gives it 2 s, which a daemon that is just starting may need
            while (ran := joined.run("doctor"))[0]:
                assert time.monotonic() < end, ran
            assert b"\nok    background service: " in ran[1]
            daemon.send_signal(signal.SIGSTOP)
            assert levels(joined, code=1)["daemon"] == ("FAULT", f"kill -CONT {daemon.pid}; kill {daemon.pid}")
        finally:
            daemon.send_signal(signal.SIGCONT)
            daemon.terminate()
