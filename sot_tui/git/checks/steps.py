"""Tells what kind of step a shell command is, by its tool or by the name of its task or script. No I/O."""

import re
from enum import Enum


class StepKind(Enum):
    INSTALL = "install"
    PREPARE = "prepare"
    LINT = "lint"
    TYPES = "types"
    TEST = "test"


SIMPLE_COMMAND = re.compile(r"""(?:\$\([^()]*\)|\\.|>&|'[^']*'|"[^"]*"|[^&;|()\n'"])+""")
"""One command between the shell's operators, such as `pytest -k "a|b" 2>&1`."""
_WRAPPERS = re.compile(
    r"(?:\w+=\S*\s+|\S*/bin/|(?:uvx|npx|bunx|(?:uv|poetry|coverage) run|(?:pnpm|npm) exec)\s+"
    r"(?:(?:--(?:with|extra|group|only-group|python|package|source)|-p)\s+\S+\s+|-\S+\s+)*"
    r"|python[\d.]*\s+(?:-[WX] ?\S+\s+)*-\w*m\s+)*"
)
"""What comes before the real program, as in `CI=1 uv run pytest` or `python -m pytest`."""
_TOOLS = {
    StepKind.INSTALL: r"(?:uv )?pip3? install|uv sync|poetry install|(?:npm|pnpm|yarn|bun) (?:ci|i|install)"
    r"|yarn(?: --[\w-]+)*$|go mod download|cargo fetch",
    StepKind.PREPARE: r"go generate|manage\.py compilemessages|prisma generate|pybabel compile",
    StepKind.LINT: r"ruff|flake8|black|isort|pylint|codespell|pre-commit run|eslint|prettier|biome|oxlint|xo|standard"
    r"|cargo (?:fmt|clippy)|go vet|golangci-lint run|staticcheck|shellcheck|rubocop",
    StepKind.TYPES: r"mypy|(?:based)?pyright|ty check|(?:vue-)?tsc|tsd|cargo check",
    StepKind.TEST: r"pytest|unittest|manage\.py test|jest|vitest|mocha|ava|node --test|(?:cargo|go) test|cargo nextest"
    r"|(?:\./)?(?:mvnw?|gradlew?) (?:\S+ )*(?:test|verify|package|check|build)",
}
_TASKS = re.compile(
    r"(?:npm|pnpm|yarn|bun)(?: (?:--filter|-F|--prefix|--dir|-C|workspace) \S+| -\S+)*(?: run(?:-script)?)?(?: -\S+)*"
    r" ([\w:.-]+)|(?:make|just|task)(?: -C \S+| -\S+)*((?: [\w:./-]+(?!\S))+)|(?:tox(?: run)? -e|nox -s) ?([\w,.-]+)"
    r"|(?:[\w.-]*/)+([\w.-]+)|([\w-]+)\.(?:sh|py|[cm]?js)\b"
)
"""Captures the name of a task or script, as in `npm run lint`, `make test`, `tox -e py312` or `./check.sh`."""
_NAMES = {  # the first match counts, so that `test:types` and `format-check` are no tests
    StepKind.TEST: r"(?:^|-)and-|^(?:ci|check|verify|py\d*)$",
    StepKind.TYPES: r"\b(?:types?|typecheck|typing|tsc|mypy|pyright)\b",
    StepKind.LINT: r"lint|\b(?:fmt|format|style|prettier|clippy|ruff|flake8|vet)\b",
    StepKind.PREPARE: r"\b(?:build|compile|gen|generate|codegen|prepare)\b",
}


def strip_wrappers(command: str) -> str:
    """Remove what only finds or starts the program, such as variables, `uv run` and `python -m`."""
    command = _WRAPPERS.sub("", " ".join(command.split()), count=1)
    return re.sub(r"^(?:(?:ba)?sh|python[\d.]*|node) (?!-)", "", command)


def classify_step(command: str) -> StepKind | None:
    """Return the kind of a simple command, or None if it is not recognised."""
    command = strip_wrappers(command)
    tools = (command, re.sub(r"^(?:pnpm|yarn|bun) ", "", command))  # these run installed programs too
    for kind, pattern in _TOOLS.items():
        if any(re.match(rf"(?:{pattern})(?!\S)", text) for text in tools):
            return kind
    kinds = {_classify_name(name) for name in _list_task_names(command)}
    # A command with several tasks is unknown if any of them is. Otherwise it has the kind that runs latest.
    return None if None in kinds else next((kind for kind in reversed(StepKind) if kind in kinds), None)


def _list_task_names(command: str) -> list[str]:
    match = _TASKS.match(strip_wrappers(command))
    return re.findall(r"[^\s,]+", "".join(match.groups(""))) if match else []


def _classify_name(name: str) -> StepKind | None:
    name = name.lower().replace("_", "-")
    is_test = re.search(r"tests?\b|\b(?:specs?|unit|cov|cover|coverage)\b", name)
    return next((kind for kind in _NAMES if re.search(_NAMES[kind], name)), StepKind.TEST if is_test else None)


def keep_only_tests(check: str) -> str:
    """Return a check without its lint and type steps, whose failure is not that of a test."""

    def is_static(command: str) -> bool:
        return classify_step(command) in {StepKind.LINT, StepKind.TYPES}

    if all(is_static(command) for command in SIMPLE_COMMAND.findall(check) if command.strip()):
        return check
    return SIMPLE_COMMAND.sub(lambda match: " true " if is_static(match[0]) else match[0], check)
