"""A proposed set-up or check has only steps that are safe here, and its notes name the rest."""

import json
import shutil

import pytest

from sot_tui.work import git
from sot_tui.work.working_copy.proposal import propose_commands
from sot_tui.work.working_copy.toolchains import ProjectFolder
from tests.worktrees.linked import write_files
from tests.worktrees.unit.test_proposal import NPM, PYTHON, below, workflow

pytestmark = pytest.mark.guard

STEP = "npm run test:extra"
CI = ".github/workflows/ci.yml"


@pytest.fixture
def propose(tmp_path, monkeypatch):
    monkeypatch.setattr(shutil, "which", lambda _: None)

    def run(files):
        write_files(tmp_path, files)
        monkeypatch.setattr(git, "read_nul_separated_output", lambda *_: list(files))
        setup, check, notes = propose_commands(str(tmp_path))
        return f"{setup}\n{check}", "\n".join(notes)

    return run


@pytest.mark.parametrize(
    ("files", "left_out"),
    [
        (workflow(STEP, name="release"), STEP),
        (workflow(STEP, services={}), STEP),
        (workflow(STEP, **{"continue-on-error": "true"}), STEP),
        (workflow({"run": STEP, "continue-on-error": "true"}), STEP),
        (workflow(f"if true; then\n{STEP}\nfi"), STEP),
        (workflow(f"{STEP} -- $SHARD"), STEP),
        ({".github/workflows/site.yml": "on: push\njobs: {site: {steps: [run: npm run build]}}"}, "build"),
        ({CI: json.dumps({"on": ["schedule"], "jobs": {"test": {"steps": [{"run": STEP}]}}})}, STEP),
        ({".gitlab-ci.yml": json.dumps({".template": {"script": [STEP]}})}, STEP),
        (workflow("pip install dist/a.whl", "pytest"), "dist/"),
        (workflow("pip install --system extra", "pytest") | PYTHON, "--system"),
        (workflow("shellcheck a.sh", STEP), "shellcheck"),
        ({"Makefile": "lint:\n\tsudo eslint .\n"}, "make"),
        ({"Makefile": "lint:\n\tflake8\n"}, "make"),
        ({"Makefile": "test:\n\tpip install tox; tox\n"}, "make"),
        (below("examples/a", PYTHON), "examples"),
        ({"pyproject.toml": "[project]\ndependencies = ['--index-url=x']"}, "--index-url"),
        ({"pyproject.toml": "", "test_a.py": "def test(): ..."}, "unittest"),
    ],
)  # fmt: skip
def test_step_when_it_is_unsafe_or_needs_ci_then_it_is_not_proposed(propose, files, left_out):
    assert left_out not in propose(NPM | files)[0]


@pytest.mark.parametrize(
    ("files", "note"),
    [
        ({CI: "on: [unclosed"}, "could not be read"),
        ({CI: "- a list"}, "could not be read"),
        (workflow({"uses": "some/linter@v1"}, STEP), "Left out: some/linter"),
        ({CI: 'on: push\njobs: {test: {steps: [run: "mystery \\e[2K"]}}'}, "mystery"),
        ({"pyproject.toml": ""}, "pyproject.toml (no tests found)"),
        ({"lib/a.rb": ""}, "Not checked: Ruby in lib"),
    ],
)
def test_notes_name_what_is_not_checked(propose, files, note):
    notes = propose(NPM | files)[1]
    assert note in notes
    assert "\x1b" not in notes


def test_proposal_quotes_folders_and_installs_into_the_projects_own_venv(propose):
    commands, _ = propose(below("a;b", NPM) | PYTHON | workflow("pip install extra", "pytest", STEP))
    assert "(cd 'a;b' && npm ci)" in commands
    assert "pytest && .venv/bin/pip install -q extra" in commands.replace("(cd 'a;b' && npm ci) && ", "")
    assert STEP in commands


def test_manifest_when_untracked_or_not_text_then_it_proposes_nothing(tmp_path):
    (tmp_path / "untracked").write_text("x")
    (tmp_path / "binary").write_bytes(b"\xe9")
    (tmp_path / "device").symlink_to("/dev/zero")
    (tmp_path / "tox.ini").write_text("no section")
    folder = ProjectFolder(str(tmp_path), frozenset({"binary", "device", "tox.ini"}))
    assert folder.read("untracked") == folder.read("binary") == folder.read("device") == ""
    assert folder.read_table("tox.ini") == {}
