"""The allow-list of programs that only read, test or build, and the arguments that keep them harmless.

A command with an unlisted option does not count as harmless, so `sort -o` or `rg --pre` need no rule of their own.
"""

import re
from collections.abc import Callable, Iterator, Sequence

from sot_tui.base.records import Record

ANY_TEXT = r"(?s).*"
_FLAG = ""
_PATH = "="
_TEXT = ":"
_NUMBER = "#"


class HarmlessProgramArguments(Record):
    """The command-line arguments with which one program counts as harmless.

    Positional arguments are checked as paths, unless `first` or `operands` gives a regular expression for them.
    """

    options: str = ""
    """`[abc]` lists one-letter flags. `-x=` takes a path inside the project, `-x:` any text and `-x#` a number."""
    first: str = ""
    """A regular expression for the first operand, such as the script of `sed`."""
    operands: str = ""
    """A regular expression for every operand, such as the targets of `make`."""
    most_operands: int | None = None
    forwards: bool = False
    """Arguments after `--` go to another program, and are checked as options too."""
    first_leads: bool = False
    """The first operand must precede all options, because the program may not read their values as this table does."""

    def are_all_arguments_allowed(self, arguments: Sequence[str], is_allowed_path: Callable[[str], bool]) -> bool:
        """Return whether every argument is allowed for this program."""
        known = self._map_options_to_value_kinds()
        operands: list[str] = []
        first = self.first
        if self.first_leads and not (arguments and re.fullmatch(first, arguments[0])):
            return False
        remaining = iter(arguments)
        for argument in remaining:
            if argument == "--":
                if not self.forwards:
                    operands.extend(remaining)
            elif argument == "-" or not argument.startswith("-"):
                operands.append(argument)
            else:
                option = _parse_allowed_option(argument, remaining, known)
                if option is None:
                    return False
                name, value = option
                if value and known[name] != _TEXT and not is_allowed_path(value):
                    return False
                # With these options a search takes no pattern as an operand, so its first operand is a path too.
                if name in {"-e", "--regexp", "--files"} and first == ANY_TEXT:
                    first = ""
        if self.most_operands is not None and len(operands) > self.most_operands:
            return False
        if first and operands and not re.fullmatch(first, operands.pop(0)):
            return False
        return all(
            re.fullmatch(self.operands, operand) if self.operands else is_allowed_path(operand) for operand in operands
        )

    def _map_options_to_value_kinds(self) -> dict[str, str]:
        known = {"": _FLAG}
        for entry in self.options.split():
            if entry.startswith("["):
                known |= {f"-{letter}": _FLAG for letter in entry[1:-1]}
            else:
                name = entry.rstrip(_PATH + _TEXT + _NUMBER)
                known[name] = entry[len(name) :]
        return known


def _parse_allowed_option(argument: str, remaining: Iterator[str], known: dict[str, str]) -> tuple[str, str] | None:
    """Return a command-line option's name and value, or None if the option is not allowed.

    For combined short options like `-rnA3`, return the last option (`-A`) and its value.
    """
    if re.fullmatch(r"-[0-9]+", argument):  # a count, as in `head -20`
        return "", ""
    name, equals, value = argument.partition("=")
    if name not in known:
        for end, letter in enumerate(argument[1:], 2):
            name = f"-{letter}"
            equals = ""
            value = argument[end:]
            if name not in known:
                return None
            if known[name] != _FLAG:
                break
    if known[name] != _FLAG and not (equals or value):
        value = next(remaining, "")
        if re.match(r"-[^0-9]", value):  # where this option's value is optional, this is another option
            return None
    return None if known[name] == _NUMBER and not re.fullmatch(r"[0-9]*", value) else (name, value)


_CHECKS = r"tests?|build|lint|check|type-?check|types|tsc|compile|coverage"
_SCRIPT = rf"({_CHECKS})([:_-]({_CHECKS}|unit|integration|e2e|ci|all|fast|run|dev|js|ts|css|client|server))*"
_JS_TESTS = (
    "--run --coverage --watchAll --watch --ci --silent --verbose --runInBand --bail --passWithNoTests --no-coverage "
    "--reporter= --testPathPattern: --testPathPatterns: --testNamePattern: --grep: -t: --maxWorkers: --noEmit --quiet"
)
_PACKAGE_SCRIPT = HarmlessProgramArguments(
    f"{_JS_TESTS} [s] --if-present --workspaces --workspace= -w=", first=_SCRIPT, forwards=True, first_leads=True
)
_SEARCH = (
    "-A= -B= -C= -m= -e: --regexp: --color --line-number --ignore-case --count --files-with-matches --fixed-strings "
    "--word-regexp --only-matching --invert-match --context= --max-count="
)
_GIT_HISTORY = HarmlessProgramArguments(
    "[pswuMCz] -n= -U# -S: -G: -L= --stat --shortstat --numstat --name-only --name-status --summary --patch --no-patch "
    "--cached --staged --check --oneline --graph --decorate --all --follow --reverse --no-merges --merges --color "
    "--no-color --first-parent --abbrev-commit --word-diff --unified --diff-filter --exit-code --quiet --merge-base "
    "--no-ext-diff --pretty --format: --date: --since: --until: --after: --before: --author: --grep: --max-count= "
    "--count --left-right"
)
_CARGO = HarmlessProgramArguments(
    "[qv] -p: -j: -D: -W: -A: --package: --release --workspace --all --all-targets --all-features --features: --lib "
    "--no-default-features --bins --bin: --tests --test: --doc --locked --offline --quiet --no-run --no-fail-fast "
    "--nocapture --exact --test-threads: --message-format:",
    forwards=True,
)
_GO = HarmlessProgramArguments(
    "[v] -race -short -cover -failfast -json -run: -count: -timeout: -tags: -bench:", operands=r"\.[\w./-]*"
)
_GRADLE = HarmlessProgramArguments(
    "[qi] --tests: --info --stacktrace --offline --no-daemon --console:",
    operands=r"(:[\w-]+:)?(test|build|check|assemble|lint|compile(Test)?(Java|Kotlin))",
)
_MAVEN = HarmlessProgramArguments(
    "[qBo] -Dtest -DskipTests -pl= -am", operands=r"compile|test-compile|test|package|verify"
)
_DOTNET = HarmlessProgramArguments("-c: -v: --configuration: --filter: --no-restore --no-build --nologo --verbosity:")
_GH_VIEW = HarmlessProgramArguments("--json: --comments --state: --limit: --name-only", operands=r"[0-9]+")
_LINES = r"([0-9]+|\$)(,([0-9]+|\$))?p"

PROGRAMS = {
    "pwd": HarmlessProgramArguments("[LP]", most_operands=0),
    "true": HarmlessProgramArguments(),
    "echo": HarmlessProgramArguments("[ne]", operands=ANY_TEXT),
    "sleep": HarmlessProgramArguments(operands=r"[0-9.]+"),
    "which": HarmlessProgramArguments("[a]", operands=r"[\w.+-]+"),
    "ls": HarmlessProgramArguments("[aAlhtrRSdFiGp] --color --all"),
    "tree": HarmlessProgramArguments("[adfF] -L= -I: -P: --dirsfirst --gitignore --noreport"),
    "cat": HarmlessProgramArguments("[nbsAvet]"),
    "nl": HarmlessProgramArguments("-b= -w= -v="),
    "head": HarmlessProgramArguments("[q] -n= -c= --lines="),
    "tail": HarmlessProgramArguments("[q] -n= -c= --lines="),
    "wc": HarmlessProgramArguments("[lwcm]"),
    "du": HarmlessProgramArguments("[shkac] -d= --max-depth="),
    "stat": HarmlessProgramArguments(),
    "file": HarmlessProgramArguments("[b]"),
    "diff": HarmlessProgramArguments("[uqwbBi] -U# --color --brief"),
    "cmp": HarmlessProgramArguments("[s]"),
    "cut": HarmlessProgramArguments("[s] -d: -f: -c:"),
    "tr": HarmlessProgramArguments("[dsc]", operands=ANY_TEXT),
    "sort": HarmlessProgramArguments("[nrufhV] -k: -t:"),
    "uniq": HarmlessProgramArguments("[cdui]", most_operands=1),  # a second operand is overwritten
    "sed": HarmlessProgramArguments("[n]", first=rf"{_LINES}(; ?{_LINES})*"),
    "jq": HarmlessProgramArguments("[rcSes]", first=r"(?is)(?!.*(env|import|include)).*"),
    "grep": HarmlessProgramArguments(
        f"[EFPHhIiLlcnoqrsvwx] {_SEARCH} --include= --exclude: --exclude-dir:", first=ANY_TEXT
    ),
    "rg": HarmlessProgramArguments(
        f"[FHISUPNilcnoqsvwx] {_SEARCH} -t: -T: -g= --type: --glob= --files --no-heading --smart-case", first=ANY_TEXT
    ),
    "find": HarmlessProgramArguments(
        "-name: -iname: -path: -ipath: -type: -maxdepth: -mindepth: -mtime: -mmin: -size: -newer= -empty -not -o -or "
        "-a -and -prune -print"
    ),
    "git status": HarmlessProgramArguments("[sb] -uno -uall --short --branch --porcelain --untracked-files --ignored"),
    **dict.fromkeys(("git diff", "git log", "git show", "git rev-list", "git stash list"), _GIT_HISTORY),
    "git blame": HarmlessProgramArguments("[wMCs] -L="),
    "git grep": HarmlessProgramArguments(f"[EFPIilcnw] {_SEARCH}", first=ANY_TEXT),
    "git branch": HarmlessProgramArguments("[arv] --all --list --show-current --merged --no-merged", most_operands=0),
    "git tag": HarmlessProgramArguments("[l] --list", most_operands=0),
    "git remote": HarmlessProgramArguments("[v]", most_operands=0),
    "git worktree list": HarmlessProgramArguments("--porcelain", most_operands=0),
    "git ls-files": HarmlessProgramArguments("[mo] --others --modified --exclude-standard"),
    "git rev-parse": HarmlessProgramArguments("--abbrev-ref --short --verify --show-toplevel --is-inside-work-tree"),
    "git merge-base": HarmlessProgramArguments("--is-ancestor"),
    "git describe": HarmlessProgramArguments("--tags --always --dirty"),
    **{f"gh {name}": _GH_VIEW for name in ("pr view", "pr list", "pr diff", "pr checks", "issue view", "issue list")},
    "make": HarmlessProgramArguments("[sk] -j#", operands=rf"all|{_SCRIPT}"),
    "cmake --build": HarmlessProgramArguments("-j# --parallel --config:", most_operands=1, forwards=True),
    "ctest": HarmlessProgramArguments("[V] -j# -R: --test-dir= --output-on-failure", most_operands=0),
    **dict.fromkeys(("npm", "npm run", "pnpm", "pnpm run", "yarn", "yarn run", "bun run"), _PACKAGE_SCRIPT),
    **dict.fromkeys(("jest", "vitest", "mocha", "bun test", "playwright test"), HarmlessProgramArguments(_JS_TESTS)),
    "node --test": HarmlessProgramArguments(),
    "tsc": HarmlessProgramArguments("[b] -p= --project= --build --noEmit --pretty --skipLibCheck --strict"),
    "eslint": HarmlessProgramArguments("--ext: --max-warnings: --quiet --cache"),
    "prettier --check": HarmlessProgramArguments(),
    "pytest": HarmlessProgramArguments(
        "[xqvsl] -k: -m: -n: -r: --tb: --maxfail: --durations: --timeout: --lf --ff --co --collect-only --no-header "
        "--cov --no-cov --ignore= --deselect= --verbose --quiet --disable-warnings --color"
    ),
    "unittest": HarmlessProgramArguments("[vqfb] -s= -t= -p: -k:", operands=r"discover|test\w*([./]\w+)*"),
    "mypy": HarmlessProgramArguments("-p: --strict --ignore-missing-imports --pretty"),
    "pyright": HarmlessProgramArguments(),
    "flake8": HarmlessProgramArguments("--max-line-length: --select:"),
    "ruff check": HarmlessProgramArguments("[q] --select: --ignore: --statistics --diff --output-format:"),
    **dict.fromkeys(
        ("ruff format --check", "ruff format --diff", "black --check"), HarmlessProgramArguments("[q] --diff")
    ),
    **{f"cargo {name}": _CARGO for name in ("test", "build", "check", "clippy", "fmt --check")},
    **{f"go {name}": _GO for name in ("test", "build", "vet")},
    **dict.fromkeys(("gradle", "./gradlew"), _GRADLE),
    **dict.fromkeys(("mvn", "./mvnw"), _MAVEN),
    **dict.fromkeys(("dotnet test", "dotnet build"), _DOTNET),
    **dict.fromkeys(("swift test", "swift build"), HarmlessProgramArguments("-c: --filter:", most_operands=0)),
    "mix test": HarmlessProgramArguments("--trace --failed"),
    "rspec": HarmlessProgramArguments("-e: --format: --fail-fast"),
    **{
        f"{name} --version": HarmlessProgramArguments(most_operands=0)
        for name in ("python", "python3", "node", "npm", "pnpm", "yarn", "git", "cargo", "rustc", "ruby", "java", "uv")
    },
}
"""Keyed by a command's leading words. The longest match wins."""

_PYTHON_TOOLS = frozenset({"pytest", "unittest", "mypy", "pyright", "flake8", "ruff", "black"})
_JS_TOOLS = frozenset({"jest", "vitest", "mocha", "playwright", "tsc", "eslint", "prettier"})
LAUNCHERS = {
    **dict.fromkeys(("python -m", "python3 -m"), _PYTHON_TOOLS),
    **dict.fromkeys(("uv run", "poetry run", "pipenv run"), (_PYTHON_TOOLS - {"unittest"}) | {"python", "python3"}),
    **dict.fromkeys(("npx", "pnpm exec", "pnpm", "yarn", "bunx"), _JS_TOOLS),
    "bundle exec": frozenset({"rspec"}),
}
"""Commands that start a tool, with the tools that each may start."""

ALLOWED_ASSIGNMENTS = re.compile(
    r"(CI|NO_COLOR|FORCE_COLOR|RUST_BACKTRACE|RUST_LOG|CGO_ENABLED|PYTHONUNBUFFERED|PYTHONDONTWRITEBYTECODE|TZ|LANG"
    r"|LC_ALL)=[\w.-]*|(NODE|RAILS|MIX)_ENV=test|PYTHONPATH=(\.|src)"
)
"""Assignments that may precede a command."""
