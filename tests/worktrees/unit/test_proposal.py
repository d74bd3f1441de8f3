"""What is proposed from a project's CI, task runner and pre-commit settings, and what the notes say."""

import json
import subprocess

import pytest

from sot_tui.work.checks.steps import classify_step, keep_only_tests
from sot_tui.work.working_copy.proposal import propose_commands

NPM = {"package.json": json.dumps({"scripts": {"test": "node --test", "lint": "eslint ."}}), "package-lock.json": ""}
PYTHON = {"pyproject.toml": "[tool.pytest]", "test_a.py": ""}
PIP = "python3 -m venv .venv && .venv/bin/pip install -q pytest"


@pytest.fixture
def propose(tmp_path):
    def run(files):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        subprocess.run("git init -q && git add -A", shell=True, cwd=tmp_path, check=True)
        setup, check, notes = propose_commands(str(tmp_path))
        return setup, check, "\n".join(notes)

    return run


def workflow(*steps, name="ci", **job):
    steps = [{"run": step} if isinstance(step, str) else step for step in steps]
    return {f".github/workflows/{name}.yml": json.dumps({"on": ["push"], "jobs": {"check": {"steps": steps, **job}}})}


def below(folder, files):
    return {f"{folder}/{name}": text for name, text in files.items()}


def test_workflow_when_it_does_more_than_check_then_only_known_steps_are_taken_and_the_rest_named(propose):
    others = ("sudo make test", "git push", "docker compose down -v", "npm test -- ${{ matrix.x }}", "sh build-x.sh")
    files = workflow("npm ci\nscripts/compile.sh  # words", *others, "npm run lint && npm test")
    files |= workflow("npm run test:db", name="db", services={}) | {"build-x.sh": "sudo rm x"}
    setup, check, notes = propose(NPM | files)
    assert (setup, check) == ("npm ci && scripts/compile.sh", "npm run lint && npm test")
    assert f"Left out: {', '.join(others)}, the job check in db.yml" in notes
    assert "From .github/workflows/ci.yml: scripts/compile.sh, npm run lint, npm test" in notes


def test_parts_when_ci_or_make_tests_only_one_then_the_others_are_added_or_named(propose):
    files = below("services/tax", PYTHON) | below("web", NPM) | {"api/app.rb": "", "tool/go.mod": ""}
    files |= {"Makefile": "test: go\ngo:\n\tcd tool && go test ./...\n"}
    setup, check, notes = propose(files)
    assert check == "(cd web && npm run lint) && make test && (cd web && npm test) && (cd services/tax && .venv/bin/python -m pytest)"  # fmt: skip  # noqa: E501
    assert f"(cd services/tax && {PIP})" in setup
    assert "Not checked: Ruby in api" in notes


def test_code_without_a_manifest_when_ci_runs_its_tests_then_it_is_not_called_unchecked(propose):
    jobs = {"test": {"steps": [{"run": "python -m unittest discover"}]}}
    files = {".github/workflows/ci.yml": json.dumps({"on": "push", "jobs": jobs}), "shop/a.py": "", "web/a.js": ""}
    assert propose(files)[2].split("\n")[0] == "Not checked: JavaScript in web"


def test_notes_name_code_without_a_manifest_and_a_test_job_with_unknown_tools(propose):
    jobs = {"test": {"steps": [{"run": "hatch run cov"}]}, "greet": {"steps": [{"run": "greet --latest"}]}}
    files = {".github/workflows/ci.yml": json.dumps({"on": "push", "jobs": jobs}), "tool/a.go": "", "web/a.js": ""}
    notes = propose(PYTHON | files)[2].split("\n")
    assert notes[:2] == ["Not checked: Go in tool, JavaScript in web", "Left out: hatch run cov"]


@pytest.mark.parametrize(
    ("files", "setup", "check"),
    [
        (
            PYTHON | workflow("python -m pip install -U pip\npip install --system ruff", "ruff check", "pytest -x"),
            f"{PIP} && .venv/bin/pip install -q ruff",
            "ruff check && pytest -x",
        ),
        (
            PYTHON | {".pre-commit-config.yaml": "repos: []"},
            f"{PIP} && .venv/bin/pip install -q pre-commit",
            "pre-commit run -a && .venv/bin/python -m pytest",
        ),
        (
            below("web", NPM) | workflow({"run": "npm run test:unit", "working-directory": "./web"}),
            "(cd web && npm ci)",
            "(cd web && npm run lint && npm run test:unit)",
        ),
        (NPM | {".gitlab-ci.yml": "a:\n  script: [npx tsc]"}, "npm ci", "npm run lint && npx tsc && npm test"),
        (NPM | {".github/workflows/a.yml": "on: [push\n"}, "npm ci", "npm run lint && npm test"),
        (NPM | workflow({"run": "npx tsc", "working-directory": ".."}), "npm ci", "npm run lint && npm test"),
        (workflow("./build.sh", "npx tsc") | {"build.sh": "touch a{1,2}"}, "bash ./build.sh", "npx tsc"),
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
            "make test",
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
def test_proposal_for_a_kind_of_project(propose, files, setup, check):
    assert propose(files)[:2] == (setup, check)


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
