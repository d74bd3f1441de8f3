"""Tab in the real shells, and the man page."""

import json
import os
import re
import subprocess

import pexpect
import pytest

from sot_tui.cli import dispatch
from sot_tui.cli.manual import completion, man, usage
from tests.support.programs import require_program

LINES = {
    "sot-tui worktree-n": "worktree-new",
    "sot-tui hooks install --agent=ge": "hooks|install|--agent=gemini",
    "sot-tui send @do": "send|@Docs-box",
    "sot-tui send @Docs-box --file my\\ n": "send|@Docs-box|--file|my notes",
    "sot-tui merge do": "merge|Docs-box",
    "sot-tui leave --name @do": "leave|--name|@Docs-box",
    "sot-tui spawn my": "spawn|my project",
    "sotd topology pl": "topology|plan",
}


@pytest.fixture
def _things(tmp_path, comm_home):
    (tmp_path / "my project").mkdir()
    (tmp_path / "my notes").touch()
    comm_home.mkdir(mode=0o700)
    (comm_home / "registry.json").write_text(
        json.dumps({"protocol_version": 1, "agents": {"Docs-box": {}, "do;x": {}}})
    )


@pytest.mark.usefixtures("_things")
@pytest.mark.parametrize(
    ("command", "setup"),
    [
        ("bash --norc", 'eval "$(sot-tui completion bash)"'),
        ("zsh -f", 'bindkey -e; autoload compinit; compinit -uD; eval "$(sot-tui completion zsh)"'),
    ],
    ids=["bash", "zsh"],
)
def test_tab_completes_the_line_in_a_shell(tmp_path, command, setup):
    require_program(command.split()[0])
    with pexpect.spawn(
        command, cwd=tmp_path, env={**os.environ, "TERM": "vt100"}, encoding="utf-8", timeout=240
    ) as shell:
        shell.sendline(setup + """; show() { shift; local IFS='|'; echo "<<$*>>"; }; PS1=rea''dy""")
        for typed, wanted in LINES.items():
            shell.expect("ready")
            shell.sendline(f"{typed}\t\x01show ")
            shell.expect("<<(.*?)/?>>")
            assert shell.match[1] == wanted
        shell.sendline("exit")
        shell.expect(pexpect.EOF)


@pytest.mark.usefixtures("_things")
def test_fish_offers_the_same_completions(tmp_path):
    require_program("fish")
    script = "sot-tui completion fish | source; for line in $argv; complete -C $line; end"
    said = subprocess.check_output(["fish", "-c", script, *LINES], cwd=tmp_path, text=True)
    assert [line.split("\t")[0].rstrip("/") for line in said.splitlines()] == [
        one.split("|")[-1] for one in LINES.values()
    ]


def test_options_shown_in_a_help_text_are_completed():
    for verb in dispatch.SUBCOMMANDS:
        text = dispatch.SUBCOMMANDS[verb].load().USAGE
        assert usage.load_subcommand_help(verb) == text
        own = re.sub(r" -- --\S+", "", text)  # what follows -- is the agent's
        shown = " ".join(re.findall(rf"(?m)^  (?:sot-tui {verb} |(?=--))(\S+(?: \S+)*)", own))
        assert set(re.findall(r"--[a-z-]+", shown)) <= set(completion.list_completions("sot-tui", [verb], "-")), verb
    assert {"working", "idle", "done"} <= set(completion.list_completions("sot-tui", ["status"], ""))


@pytest.mark.usefixtures("_things")
@pytest.mark.parametrize(
    ("line", "wanted"),
    [
        ("sot-tui wait ", "@Docs-box"),
        ("sot-tui changes do", "Docs-box"),
        ("sot-tui ask docs-box ", ""),
        ("sot-tui notify ", "test answers"),
        ("sot-tui notify answers ", "on off"),
        ("sot-tui notify answers on ", ""),
        ("sot-tui notify test ", ""),
        ("sot-tui relay send ", "@Docs-box"),
        ("sot-tui hook pro", "prompt"),
        ("sot-tui status ", "working idle blocked waiting done"),
        ("sot-tui help mer", "merge"),
    ],
)
def test_completion_offers_only_what_may_follow_the_earlier_words(line, wanted):
    program, *before, word = line.split(" ")
    assert [one.split("\t")[0] for one in completion.list_completions(program, before, word)] == wanted.split()


def test_man_page_has_every_help_text_and_formats_without_a_warning():
    require_program("groff")
    command = ["groff", "-man", "-Tutf8", "-ww", "-P-cbou"]
    ran = subprocess.run(command, input=man.render_man_page(), capture_output=True, encoding="utf-8", check=True)
    assert ran.stderr == ""
    page = "".join(ran.stdout.split())
    for verb in dispatch.SUBCOMMANDS:
        assert "".join(usage.load_subcommand_help(verb).split()) in page
