"""What is proposed for a project, and what accepting, editing and declining it do."""

import json
import shlex

import pytest

from sot_tui.base.task_text import make_commit_subject, make_worktree_name
from sot_tui.git.working_copy import question, setup_command
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.support.machine import AgentInRow
from tests.support.screens.real_engine import joined_dashboard

PACKAGE = {"package.json": '{"scripts": {"test": "node --test"}}'}
PYTHON = {
    "pyproject.toml": '[project.optional-dependencies]\ndev = ["pytest"]\n[build-system]\n',
    "tests/test_a.py": "",
}
PIP = "python3 -m venv .venv && .venv/bin/pip install -q"


@pytest.mark.parametrize(
    ("files", "setup", "check"),
    [
        ({**PYTHON, "uv.lock": 'name = "pytest"'}, "uv sync --extra dev --locked", "uv run python -m pytest"),
        (
            {**PYTHON, "poetry.lock": ""},
            "POETRY_VIRTUALENVS_IN_PROJECT=1 poetry install -E dev",
            "poetry run python -m pytest",
        ),
        (PYTHON, f"{PIP} -e '.[dev]' pytest", ".venv/bin/python -m pytest"),
        (
            {"requirements.txt": "", "tests/test_a.py": "TestCase"},
            f"{PIP} -r requirements.txt",
            ".venv/bin/python -m unittest discover -s tests",
        ),
        ({"pyproject.toml": '[project]\ndependencies = ["a>1; $(x)", "-ix"]'}, f"{PIP} 'a>1; $(x)'", ""),
        ({**PACKAGE, "package-lock.json": ""}, "npm ci", "npm test"),
        ({**PACKAGE, "pnpm-lock.yaml": ""}, "pnpm install --frozen-lockfile", "pnpm test"),
        ({**PACKAGE, "yarn.lock": ""}, "yarn install --frozen-lockfile", "yarn test"),
        ({"package.json": "[not json"}, "npm install --no-package-lock", ""),
        ({"Cargo.toml": "[workspace]", "crate/Cargo.toml": ""}, "cargo fetch", "cargo test --workspace"),
        ({"go.mod": "", "my web/package-lock.json": ""}, "go mod download && (cd 'my web' && npm ci)", "go test ./..."),
        ({"Makefile": "install:\ndeps:\ntest: deps\n"}, "", "make test"),
    ],
)
def test_proposal_has_the_commands_of_a_tracked_toolchain(project, files, setup, check):
    project.save(project.work, files)
    assert question.read_question(str(project.work)).proposed == ProjectRecipe("", setup, check, "")


@pytest.fixture
def shop(project):
    project.save(project.work, {".gitignore": ".env*\nnode_modules\n", "Makefile": "test:\n\tcat .env 'my api/.env'\n"})
    project.write(
        project.work, dict.fromkeys((".env", "my api/.env", ".env.production", "node_modules/a/.env"), "KEY=1")
    )
    return project


def test_commands_explain_how_to_configure_a_project_and_the_advice_works(shop):
    advice = [line.strip() for line in shop.run("worktree-new", "a")[1].splitlines() if line.startswith("  git ")]
    findings = json.loads(shop.box.run("doctor", "--json")[1])["findings"]
    assert advice == [finding["step"] for finding in findings if finding["what"] == "project"]
    for command in advice:
        shop.git(*shlex.split(command)[1:])
    tree = shop.agent("b")
    assert sorted(str(path.relative_to(tree)) for path in tree.rglob(".env*")) == [".env", "my api/.env"]
    said = shop.merge("b")
    assert "Check make test" in said
    assert "not set up" not in said


def test_all_waiting_worktrees_continue_with_the_edited_command(shop, machine):
    shop.git("config", "sot-tui.setup", "touch unapproved")
    machine.start()
    fields = {"label": "", "root": str(shop.work), "agent": "none", "command": ["sh", "-c", "echo agent runs; cat"]}
    rows = [
        AgentInRow(machine, machine.run_engine_command("create_row", **fields, worktree=name)["row"]) for name in "ab"
    ]
    for row in rows:
        row.wait_for_text("[y/N]")
    answer = {"copy": ".env", "setup": "cp .env ran"}
    assert machine.run_engine_command("save_project_settings", folder=str(shop.work), answer=answer)["good"]
    for name, row in zip("ab", rows, strict=True):
        row.wait_for_text("agent runs")
        assert [(shop.tree(name) / file).exists() for file in ("ran", "unapproved")] == [True, False]
    assert not shop.git("status", "--porcelain")


@pytest.mark.usefixtures("forked_subprocesses")
async def test_declined_dialog_does_not_reappear_but_can_be_opened_and_edited(shop, comm_home):
    async def press(*keys, until):
        await opened.pilot.press(*keys)
        await opened.until(lambda: until in " ".join(opened.screen_text().split()), until)

    shop.write(shop.agent("a"), {".env.mine": "only here"})
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await press("M", until="Check make test")
        await press("A", until="Check Not set")
        await press("escape", "M", until="Check Not set")
        await press("equals_sign", until="like this?")
        await press("down", "down", "down", *" -s", "ctrl+s", until="Yes, merge (y)")
        assert shop.git("config", "sot-tui.check") == "make test -s\n"
        await press(until="Check make test -s")  # the earlier plan is shown until the new one has arrived
        await press(until="exist only there: .env.mine")
        await press("up", "right", until="For good, the ignored .env.mine")
        await press("ctrl+s", until="Removed its worktree")
    assert not shop.tree("a").exists()


@pytest.mark.usefixtures("forked_subprocesses")
async def test_dialog_with_long_notes_keeps_its_buttons_and_hints_on_a_small_screen(project, comm_home):
    project.save(project.work, {f"service-{name}/go.mod": "" for name in "abcdefgh"} | {"app.rb": ""})
    project.save(project.work, {f".github/workflows/unreadable-{number}.yml": "" for number in range(20)})
    project.git("config", "sot-tui.setup", "true")
    project.agent("a")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("equals_sign")
        wanted = ("Not checked: Ruby", "Do without these (D)", "esc cancel")
        await opened.until(lambda: all(text in opened.screen_text() for text in wanted), "the whole dialog")


@pytest.mark.usefixtures("forked_subprocesses")
async def test_step_of_ci_is_added_by_ticking_it_and_its_script_is_shown(project, comm_home):
    files = {
        "Makefile": "test:\n\ttrue\nsmoke:\n\techo puff\n",
        ".gitlab-ci.yml": "a: {script: [make docs, make smoke]}",
    }
    project.save(project.work, files)
    project.agent("a")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("equals_sign")
        await opened.until(lambda: "test in Makefile runs: true" in opened.screen_text(), "the proposal's script")
        assert "puff" not in opened.screen_text()
        await opened.pilot.press("up", "down", "space")
        await opened.until(lambda: "smoke in Makefile runs: echo puff" in opened.screen_text(), "the step's script")
        assert "[ ] make docs" in opened.screen_text()
        assert "[x] make smoke" in opened.screen_text()
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "like this?" not in opened.screen_text(), "the dialog to close")
    assert project.git("config", "sot-tui.check") == "make test && make smoke\n"


@pytest.mark.usefixtures("forked_subprocesses")
async def test_dialog_shows_the_scripts_that_do_not_fit_before_it_accepts(project, comm_home):
    names = [f"part{number}" for number in range(12)]
    rules = "".join(f"{name}:\n\techo {name}\n" for name in names)
    project.save(project.work, {"Makefile": f"test: {' '.join(names)}\n{rules}"})
    project.agent("a")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("equals_sign")
        await opened.until(lambda: "echo part0" in opened.screen_text(), "the first scripts")
        assert "echo part11" not in opened.screen_text()
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "echo part11" in opened.screen_text(), "the last script")
        assert "sot-tui.check" not in project.git("config", "--list")
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: "like this?" not in opened.screen_text(), "the dialog to close")
    assert project.git("config", "sot-tui.check") == "make test\n"


@pytest.mark.usefixtures("forked_subprocesses")
async def test_teardown_that_cannot_be_shown_in_full_is_neither_approved_nor_run(project, comm_home, tmp_path):
    project.git("config", "sot-tui.teardown", "true" + "\n" * 40 + f"touch {tmp_path}/ran")
    project.git("config", "sot-tui.check", "true")
    project.agent("a")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        for key, text in (
            ("M", "like this?"),
            ("ctrl+s", "too long"),
            ("A", "Yes, merge (y)"),
            ("ctrl+s", "not approved"),
        ):
            await opened.pilot.press(key)
            await opened.until(lambda text=text: text in opened.screen_text(), text)
        await opened.until(lambda: opened.app.screen is opened.nav)
    assert project.tree("a").exists()
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("task", "name", "subject"),
    [
        ("Please raise the tax to 21 percent", "raise-tax-21", "Raise the tax to 21 percent"),
        ("Hi, could you fix cart.py, please? It fails.", "fix-cart-py", "Fix cart.py"),
        ("# Größe ändern\nmehr", "grosse-andern-mehr", "Größe ändern"),
        ("do it", "do-it", "Do it"),
        ("/review", "review", ""),
        ("word " * 30, "word-word-word", ""),
        ("Round the tax per line, because " + "totals differ " * 9, "round-tax-per", "Round the tax per line"),
    ],
)
def test_name_and_subject_leave_out_the_filler_words_of_a_task(task, name, subject):
    assert (make_worktree_name(task), make_commit_subject(task)) == (name, subject)


def test_answer_after_a_declined_question_sets_up_existing_worktrees_later(shop):
    question.save_answer(str(shop.work), None)
    tree = shop.agent("a")
    assert "run it again" in "".join(question.save_answer(str(shop.work), ProjectRecipe(setup="true")))
    assert setup_command.read_pending_command(str(tree)) == "true"


@pytest.mark.usefixtures("forked_subprocesses")
async def test_check_that_would_be_refused_is_not_saved_and_a_wrapped_field_is_cleared_whole(project, comm_home):
    project.save(project.work, {"src/cart.py": ""})
    project.agent("a")
    refused = f"cd {project.work}/src && {'true && ' * 12}true"
    project.git("config", "sot-tui.check", refused)
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("equals_sign")
        await opened.until(lambda: "like this?" in opened.screen_text())
        await opened.pilot.press("down", "down", "down", "ctrl+s")
        await opened.until(lambda: "check would be refused: it would test" in opened.screen_text())
        await opened.pilot.press("home", "end", "ctrl+u", *"ls", "ctrl+s")
        await opened.until(lambda: project.git("config", "sot-tui.check") == "ls\n")
