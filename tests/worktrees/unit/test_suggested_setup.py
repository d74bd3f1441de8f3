"""What is proposed from a project's manifests and task runner, what is offered from its CI, and what the notes say."""

import json
import shutil
import subprocess

import pytest

from sot_tui.git.checks.steps import classify_step, keep_only_tests
from sot_tui.git.working_copy.question import read_question
from sot_tui.git.working_copy.suggested_setup import suggest_setup
from sot_tui.git.working_copy.toolchains import ProjectFolder, read_project_folder
from sot_tui.git.working_copy.values import OptionalStep
from tests.worktrees.linked import write_files

NPM = {"package.json": json.dumps({"scripts": {"test": "node --test", "lint": "eslint ."}}), "package-lock.json": ""}
PYTHON = {"pyproject.toml": "[tool.pytest]", "test_a.py": ""}
PIP = "python3 -m venv .venv && .venv/bin/pip install -q pytest"
STEP = "npm run test:extra"
CI = ".github/workflows/ci.yml"


@pytest.fixture
def suggest(tmp_path):
    def run(files):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        subprocess.run("git init -q && git add -A", shell=True, cwd=tmp_path, check=True)
        return suggest_setup(read_project_folder(str(tmp_path)))

    return run


def workflow(*steps, name="ci", **job):
    steps = [{"run": step} if isinstance(step, str) else step for step in steps]
    return {f".github/workflows/{name}.yml": json.dumps({"on": ["push"], "jobs": {"check": {"steps": steps, **job}}})}


def below(folder, files):
    return {f"{folder}/{name}": text for name, text in files.items()}


def test_ci_changes_nothing_in_the_proposal_and_its_steps_are_offered_or_named(suggest):
    shards = "npm test -- --shard=${{ matrix.x }}"
    files = workflow("npm ci\nscripts/compile.sh  # words", "npm run smoke", shards, "sh tools.sh", "npm run lint")
    files |= workflow("npm run test:db", name="db", services={}) | {"tools.sh": "sudo apt install x", ".travis.yml": ""}
    suggestion = suggest(NPM | files | {"scripts/compile.sh": "#!/bin/sh\ntouch words\n"})
    assert (suggestion.setup, suggestion.check) == ("npm ci", "npm run lint && npm test")
    assert suggestion.optional_steps == [
        OptionalStep("scripts/compile.sh", "setup", "ci.yml", ("scripts/compile.sh runs: touch words",)),
        OptionalStep("npm run smoke", "check", "ci.yml"),
    ]
    assert list(filter(None, suggestion.notes)) == [
        "Left out, since it installs outside the worktree: sh tools.sh",
        f"Left out, since it needs CI or runs only sometimes: {shards}, the job check in db.yml",
        "Not read: .travis.yml",
    ]


def test_parts_that_make_does_not_test_are_added_or_named(suggest):
    files = below("services/tax", PYTHON) | below("web", NPM) | {"api/app.rb": "", "tool/go.mod": ""}
    suggestion = suggest(files | {"Makefile": "test: go\ngo:\n\tcd tool && go test ./...\n"})
    assert suggestion.check == "(cd web && npm run lint) && make test && (cd web && npm test) && (cd services/tax && .venv/bin/python -m pytest)"  # fmt: skip  # noqa: E501
    assert f"(cd services/tax && {PIP})" in suggestion.setup
    assert suggestion.unchecked == "Not checked: Ruby in api"


def test_code_without_a_manifest_is_not_called_unchecked_if_a_task_runs_its_tests(suggest):
    files = {"Makefile": "test:\n\tpython3 -m unittest discover\n", "shop/a.py": "", "web/a.js": ""}
    assert suggest(files).unchecked == "Not checked: JavaScript in web"


def test_question_shows_every_script_that_the_commands_run(suggest, tmp_path):
    scripts = {"postinstall": "husky", "pretest": "dropdb shop", "test": "run-s test:*", "test:a": "make -C .. all"}
    make = "TOOL = vercel\nall: site\n\t./ship.sh\nsite:\n\t$(TOOL) \\\n\t--prod\nother:\n\trm x\n"
    suggest({"web/package.json": json.dumps({"scripts": scripts}), "Makefile": make, "ship.sh": "# why\nscp a b\nls\n"})
    assert read_question(str(tmp_path)).notes == (
        "postinstall in web/package.json runs: husky",
        "pretest in web/package.json runs: dropdb shop",
        "test in web/package.json runs: run-s test:*",
        "test:a in web/package.json runs: make -C .. all",
        "all in Makefile runs: site; ./ship.sh",
        "site in Makefile runs: vercel --prod",
        "ship.sh runs: scp a b; ls",
    )


@pytest.mark.parametrize(
    ("files", "offers"),
    [
        (
            PYTHON | workflow("python -m pip install -U pip\npip install --system ruff", "ruff check"),
            [".venv/bin/pip install -q ruff", "ruff check"],
        ),
        (
            PYTHON | {".pre-commit-config.yaml": "repos: []"},
            [".venv/bin/pip install -q pre-commit", "pre-commit run -a"],
        ),
        (below("web", NPM) | workflow({"run": "npx tsc", "working-directory": "./web"}), ["(cd web && npx tsc)"]),
        (NPM | {".gitlab-ci.yml": "a:\n  script: [npx tsc, npm run test]"}, ["npx tsc"]),
        (NPM | workflow({"run": "npx tsc", "working-directory": ".."}), []),
        (workflow("./build.sh") | {"build.sh": "touch a{1,2}"}, ["bash ./build.sh"]),
        (PYTHON | {"Makefile": "bootstrap:\n\ttrue\ntest:\n\tnot-installed -v\n"}, ["make bootstrap", "make test"]),
        (
            {
                ".github/workflows/a.yml": "on: pull_request\njobs: {a: {uses: ./.github/workflows/b.yml}}",
                ".github/workflows/b.yml": "on: workflow_call\njobs: {b: {steps: [run: npx tsc]}}",
            },
            ["npx tsc"],
        ),
    ],
)
def test_offers_for_a_kind_of_project(suggest, files, offers):
    assert [offer.command for offer in suggest(files).optional_steps] == offers


def test_offer_is_added_to_a_chain_and_removed_from_it():
    offer = OptionalStep("npm test", "check", "ci.yml")
    chains = ("", "npm test", "npm test:a", "a && npm test && b")
    assert list(map(offer.toggle_in, chains)) == ["npm test", "", "npm test:a && npm test", "a && b"]


@pytest.mark.parametrize(
    ("files", "setup", "check"),
    [
        (NPM | {".github/workflows/a.yml": "on: [push\n"}, "npm ci", "npm run lint && npm test"),
        (
            {"package.json": json.dumps({"scripts": {"test": "npm run lint && jest", "lint": "eslint"}})},
            "npm install --no-package-lock",
            "npm test",
        ),
        (
            {"package.json": json.dumps({"scripts": {"test:unit": "jest"}})},
            "npm install --no-package-lock",
            "npm run test:unit",
        ),
        (NPM | {"Makefile": "test:\n\tnpm run smoke\n"}, "npm ci", "npm run lint && make test && npm test"),
        (PYTHON | {"Makefile": "test:\n\ttox\nlint:\n\t@pyright .\n"}, PIP, ".venv/bin/python -m pytest"),
        (
            PYTHON | {"Makefile": "lint:\n\tpyright .\n", "requirements.txt": "pyright==1"},
            PIP.replace("pytest", "-r requirements.txt pytest"),
            "make lint && .venv/bin/python -m pytest",
        ),
        (
            PYTHON | {"tox.ini": "[testenv]\ndeps =\n  mock>=4  # why\n  py38: old\n  {[a]deps}\n  -rmore.txt\n"},
            PIP.replace("pytest", "'mock>=4' -rmore.txt pytest"),
            ".venv/bin/python -m pytest",
        ),
        (
            PYTHON | {"setup.py": "setup(extras_require={'tests': []})", "setup.cfg": "[options.extras_require]\ndev="},
            PIP.replace("pytest", "-e '.[dev,tests]' pytest"),
            ".venv/bin/python -m pytest",
        ),
        (
            {"package.json": json.dumps({"scripts": {"test": "make test"}}), "Makefile": "test:\n\t./all\n"},
            "npm install --no-package-lock",
            "npm test",
        ),
        (
            {"pyproject.toml": "[project]\ndependencies = ['a_core>1']", "test_a.py": "", "core/test_b.py": ""}
            | {"core/pyproject.toml": "[build-system]\n[project]\nname = 'a-core'"},
            PIP.replace("pytest", "'a_core>1' pytest && (cd core && ../.venv/bin/pip install -q -e . pytest)"),
            ".venv/bin/python -m pytest && (cd core && ../.venv/bin/python -m pytest)",
        ),
        ({"bun.lock": "", "a.test.ts": ""}, "bun install --frozen-lockfile", "bun test"),
        ({"pom.xml": "", "mvnw": "", "core/pom.xml": ""}, "", "./mvnw -B verify"),
        ({"build.gradle.kts": ""}, "", "gradle --no-daemon check"),
    ],
)
def test_proposal_for_a_kind_of_project(suggest, files, setup, check):
    suggestion = suggest(files)
    assert (suggestion.setup, suggestion.check) == (setup, check)


@pytest.mark.parametrize(
    ("command", "kind"),
    [
        ("uv run --with x --locked python -Im pytest -q", "test"),
        ("make lint test", "test"),
        ("npm run lint-and-test", "test"),
        ("pnpm --filter web test:types", "types"),
        ("yarn format:check", "lint"),
        ("tox run -e typing", "types"),
        ("yarn --frozen-lockfile", "install"),
        ("bash ci/generate_protos.sh", "prepare"),
        ("make test deploy", None),
        ("make install", None),
    ],
)
def test_kind_of_step(command, kind):
    assert getattr(classify_step(command), "value", None) == kind


def test_check_without_its_linters_keeps_its_shape():
    check = "flake8 $(git ls-files) && (cd 'a;b' && npx tsc 2>&1 && npm test)"
    assert " ".join(keep_only_tests(check).split()) == "true && (cd 'a;b' && true && npm test)"


@pytest.fixture
def read_suggestion(tmp_path, monkeypatch):
    """Return the proposed and the offered commands, and the notes."""
    monkeypatch.setattr(shutil, "which", lambda _: None)

    def run(files):
        write_files(tmp_path, files)
        suggestion = suggest_setup(ProjectFolder(str(tmp_path), frozenset(files)))
        commands = (suggestion.setup, suggestion.check, *(offer.command for offer in suggestion.optional_steps))
        return "\n".join(commands), "\n".join((suggestion.unchecked, *suggestion.notes))

    return run


@pytest.mark.parametrize(
    ("files", "left_out"),
    [
        (workflow(STEP, **{"if": "github.event_name == 'schedule'"}), STEP),
        (workflow({"run": STEP, "if": "github.ref == 'refs/heads/main'"}), STEP),
        (workflow({"run": STEP, "env": {"KEY": "${{ secrets.KEY }}"}}), STEP),
        (workflow(STEP, environment="production"), STEP),
        (workflow({"uses": "actions/download-artifact@v4"}, "rm -rf src"), "rm -rf"),
        ({".gitlab-ci.yml": json.dumps({"paid": {"when": "manual", "script": [STEP]}})}, STEP),
        (workflow("npm install -g tool"), "tool"),
        (workflow("go install tool@latest"), "tool"),
        (workflow(STEP, services={}), STEP),
        (workflow(STEP, **{"continue-on-error": "true"}), STEP),
        (workflow({"run": STEP, "continue-on-error": "true"}), STEP),
        (workflow(f"if true; then\n{STEP}\nfi"), STEP),
        (workflow(f"{STEP} -- $SHARD"), STEP),
        ({CI: "on: {push: {branches: [main]}}\njobs: {site: {steps: [run: npm run build]}}"}, "build"),
        ({CI: json.dumps({"on": ["schedule"], "jobs": {"test": {"steps": [{"run": STEP}]}}})}, STEP),
        ({".gitlab-ci.yml": json.dumps({".template": {"script": [STEP]}})}, STEP),
        (workflow("pip install --system extra", "pytest") | PYTHON, "--system"),
        ({"Makefile": "lint:\n\tsudo eslint .\n"}, "make"),
        (below("examples/a", PYTHON), "examples"),
        ({"pyproject.toml": "[project]\ndependencies = ['--index-url=x']"}, "--index-url"),
        ({"pyproject.toml": "", "test_a.py": "def test(): ..."}, "unittest"),
    ],
)  # fmt: skip
@pytest.mark.guard
def test_step_that_is_unsafe_or_needs_ci_is_not_proposed(read_suggestion, files, left_out):
    assert left_out not in read_suggestion(NPM | files)[0]


@pytest.mark.parametrize(
    ("files", "note"),
    [
        ({CI: "on: [unclosed"}, f"Not read: {CI}"),
        ({CI: "- a list"}, f"Not read: {CI}"),
        (workflow({"uses": "some/linter@v1"}, STEP), "Not read: some/linter"),
        ({CI: 'on: push\njobs: {test: {steps: [run: "mystery $A \\e[2K"]}}'}, "mystery"),
        ({"pyproject.toml": ""}, "pyproject.toml (no tests found)"),
        ({"lib/a.rb": ""}, "Not checked: Ruby in lib"),
        ({"a.rb": ""}, "Not checked: Ruby in the project's folder"),
    ],
)
@pytest.mark.guard
def test_notes_name_what_is_not_checked(read_suggestion, files, note):
    notes = read_suggestion(NPM | files)[1]
    assert note in notes
    assert "\x1b" not in notes


@pytest.mark.guard
def test_proposal_quotes_folders_and_installs_into_the_projects_own_venv(read_suggestion):
    commands, _ = read_suggestion(below("a;b", NPM) | PYTHON | workflow("pip install extra", "pytest", STEP))
    assert "(cd 'a;b' && npm ci)" in commands
    assert "\n.venv/bin/pip install -q extra\n" in commands
    assert STEP in commands


@pytest.mark.guard
def test_untracked_or_binary_manifest_proposes_nothing(tmp_path):
    (tmp_path / "untracked").write_text("x")
    (tmp_path / "binary").write_bytes(b"\xe9")
    (tmp_path / "device").symlink_to("/dev/zero")
    (tmp_path / "tox.ini").write_text("no section")
    folder = ProjectFolder(str(tmp_path), frozenset({"binary", "device", "tox.ini"}))
    assert folder.read("untracked") == folder.read("binary") == folder.read("device") == ""
    assert folder.read_table("tox.ini") == {}
