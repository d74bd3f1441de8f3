"""Command lines as people type them."""

import json
import subprocess
from pathlib import Path

import pytest

from sot_tui import sotd
from sot_tui.base import options
from sot_tui.cli import dispatch
from sot_tui.setup.scripts import SCRIPTS
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox

FILES = Path(__file__).parents[2] / "data" / "input"
BEFORE_TEXT = ["send @beta-box", "send --broadcast", "relay send @beta-box", "relay send --all", "status working"]


@pytest.fixture
def box(comm_home):
    box = CliSandbox(comm_home.parent)
    box.join()
    return box


def sent(box):
    there = (box.comm / "inbox" / "beta-box.jsonl").exists()
    return [json.loads(line)["msg"] for line in box.sent.splitlines()] if there else []


@pytest.mark.parametrize("start", BEFORE_TEXT)
def test_unknown_option_or_help_is_never_taken_as_the_text(box, start):
    before = box.read_registry()
    for option in ("--flie", "-f", "--flie=x"):
        code, _, err = box.run(*start.split(), option, "x")
        assert (code, b"unknown option" in err) == (2, True)
    assert box.run(*start.split(), "--help")[1].startswith(b"Examples:")
    assert (sent(box), box.read_registry()) == ([], before)


@pytest.mark.parametrize("start", BEFORE_TEXT[:3])
def test_text_that_only_resembles_an_option_is_sent(box, start):
    for words in (["- first item"], ["-1"], ["-x is wrong"], ["--", "--help"], ["try", "--help", "--"]):
        assert box.run(*start.split(), *words)[0] == 0
    assert sent(box) == ["- first item", "-1", "-x is wrong", "--help", "try --help --"]


def test_help_option_inside_a_status_or_prompt_is_part_of_the_text(box):
    assert box.run("status", "working", "document", "--help")[0] == 0
    assert "document --help" in str(box.read_registry())
    code, out, _ = box.run("prompt", "@nobody", "document", "--help")
    assert (code, out) == (1, b""), "a prompt that was not sent must not pass for sent"


@pytest.mark.parametrize("verb", ["ask", "answer", "find"])
def test_text_may_start_with_a_dash_even_if_options_may_follow_it(verb):
    usage = dispatch.SUBCOMMANDS[verb].load().USAGE
    words = ["- first item", "-1", "-x is wrong", "->"]
    assert options.parse_args(words, usage) == ([], words)
    with pytest.raises(options.CommandLineError, match="put -- before text"):
        options.parse_args(["--force"], usage)


@pytest.mark.guard
def test_next_option_is_not_taken_for_a_missing_value():
    with pytest.raises(options.CommandLineError, match="--message needs a value"):
        options.parse_args(["--message", "--into=dev"], "Usage: x [--message TEXT] [--into BRANCH]")


@pytest.mark.parametrize("verb", dispatch.SUBCOMMANDS)
def test_help_is_still_found_after_each_option_in_a_verbs_usage(verb, capfd):
    usage = dispatch.SUBCOMMANDS[verb].load().USAGE
    for option, valued in options.read_syntax(usage).options.items():
        assert dispatch.main([verb, f"{option}=x" if valued else option, "--help"]) == 0
        assert capfd.readouterr().out == usage


@pytest.mark.guard
@pytest.mark.local_disk
def test_file_is_read_if_its_encoding_is_certain_and_refused_otherwise(box):
    assert box.run("send", "@beta-box", f"--file={FILES}/utf16.md")[0] == 0
    assert box.run("send", "--file=~/utf16.md", "@beta-box", env=box.env | {"HOME": str(FILES)})[0] == 0
    code, _, err = box.run("send", "@beta-box", "--file", f"{FILES}/latin1.md")
    assert (code, b"line 1 is not UTF-8" in err) == (1, True)
    assert box.run("send", "@beta-box", "--file=a", "--file=b")[0] == 2
    assert sent(box) == ["hi\n", "hi\n"]


@pytest.mark.parametrize("spelled", ["@{}-box", "{}-BOX", "@{}-Box "])
def test_every_verb_finds_a_handle_spelled_another_way(box, spelled):
    own = spelled.format("alpha")
    other = spelled.format("beta")
    assert b"as @alpha-box " in box.run("join", "--name", own)[1]
    assert b"handle=alpha-box " in box.run("session-start", env=box.env | {"SOT_COMM_NAME": own})[1]
    assert box.run("send", other, "hi")[1] == box.run("relay", "send", other, "hi")[1] == b"  filed -> @beta-box\n"
    assert box.run("explain", other)[1].startswith(b"@beta-box")
    assert box.run("leave", "--name", other)[0] == 0
    assert list(box.read_registry()["agents"]) == ["alpha-box"]


@pytest.mark.guard
def test_handles_that_differ_only_in_case_are_not_confused(box):
    assert b"only in letter case" in box.run("join", "Beta-box")[2]
    assert b"could be @Beta-box or @beta-box" in box.run("send", "@BETA-box", "hi")[2]
    for _ in range(2):
        box.run("leave", "--name", "Beta-box")
    assert (box.read_registry()["agents"]["beta-box"]["root"], sent(box)) == ("/elsewhere", [])


@pytest.mark.guard
def test_spelling_that_another_machine_may_have_is_not_delivered_here(box):
    box.run("join", "api")
    (box.work / "hosts.toml").write_text('hub = "box"\n[host.box]\ndaemon = true\n')
    code, _, err = box.run("send", "@API", "hi", env=box.env | {"SOT_HOSTS": str(box.work / "hosts.toml")})
    assert (code, b"did you mean @api?" in err) == (1, True)


def test_registry_stays_small_if_given_huge_texts(box):
    huge = "word," * 20_000
    asked = {"tool_name": "AskUserQuestion", "tool_input": {"questions": [{"question": huge * 10}]}}
    assert box.run("join", "--expertise", huge)[0] == 0
    for verb in ("working", "waiting", "dialog"):
        assert box.run("status", verb, huge)[0] == 0
    box.run("hook", "blocked", body=json.dumps(asked).encode())
    assert box.read_registry()["agents"]["alpha-box"]["question"].endswith("…")
    assert len(json.dumps(box.read_registry())) < 15_000


def test_hooks_turned_off_by_another_word_do_nothing(box):
    before = box.read_registry()
    box.run("hook", "prompt", body=b'{"prompt":"go"}', env=box.env | {"SOT_COMM_HOOKS": "False"})
    assert box.read_registry() == before


@pytest.mark.guard
def test_sotd_comm_with_a_scripts_name_answers_as_that_script(capfd):
    for script, verb in SCRIPTS.items():
        for word in ("--help", "--nosuch"):
            expected = dispatch.main([verb, word]), capfd.readouterr()
            assert (sotd.main(["comm", script[5:-3], word]), capfd.readouterr()) == expected
    assert {sotd.main(["comm", *words]) for words in ([], ["doctor"], ["lock-clear"], ["../poll"])} == {2}


def test_sotd_comm_sends_as_the_session_that_runs_it(box):
    words = [Path(COMMAND).with_name("sotd"), "comm", "send", "@beta-box", "--", "-h"]
    subprocess.run(words, cwd=box.work, env=box.env, capture_output=True, check=True)
    assert sent(box) == ["-h"]
