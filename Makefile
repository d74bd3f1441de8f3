# Run `make` to list the targets. A fresh machine needs git, make and Python 3.15 or newer.
# To choose the Python, add PYTHON=/path/to/python.

VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.made-from-pyproject
CONSTRAINTS := tools/constraints.txt
PIP_OPTIONS := --constraint $(CONSTRAINTS)

# Tests spend nearly half their time waiting for processes and terminals. Three workers per core keep the cores busy;
# more only slow each test down. The quick tests wait less, and use a few workers fewer.
# Tests start thousands of processes, so keep the bytecode cache on.
WORKERS ?= $(shell echo $$(( $$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN) * 3 )))
unexport PYTHONDONTWRITEBYTECODE
# tests/conftest.py knows these expressions by their first words, and skips the files that they cannot match.
QUICK := -m "not slow and not torture and not live"
ALL = -m "$(if $(SKIPS_TEST),slow and )not hunt and not torture and not live"
# In a fresh clone, compile the tests once (two halves in parallel) instead of in every worker.
COMPILE = $(BIN)/python -m pytest --collect-only $(if $(filter test,$@),$(QUICK),$(ALL)) > /dev/null
HALF := tests/protocol tests/system tests/terminals tests/notify
PRECOMPILE = test -f $(VENV)/.compiled-$@ || { $(COMPILE) $(HALF) & $(COMPILE) $(HALF:%=--ignore=%); wait; touch $(VENV)/.compiled-$@; }
PYTEST = $(BIN)/python -m pytest -n $(WORKERS) --dist worksteal
DECLARATIONS = $$($(BIN)/python -m tests.support.suites)
# In `check`, `test` and `test-all`, ARGS goes to pytest. A test that runs make must not inherit it.
unexport ARGS
# With SKIP=test, `test-all` and `check` leave out the tests that `make test` runs.
SKIPS_TEST := $(filter test,$(SKIP))

.DEFAULT_GOAL := help
.PHONY: help env run install uninstall dist demo test test-all fast check bench mutants torture live snapshots pictures docs
.PHONY: hunt hunt-tests hunt-live hunt-nights

help: ## print this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

env: $(STAMP) ## create the virtual environment in .venv (repeated when the dependencies change)

# The stamp says where the environment was made, and with which Python. If that has changed, it is checked again.
DESCRIBE_ENV = pwd -P; "$(or $(PYTHON),$(BIN)/python)" -VV
ifneq ($(shell cat $(STAMP) 2>/dev/null),$(shell $(DESCRIBE_ENV) 2>/dev/null || true))
.PHONY: $(STAMP)
endif

$(STAMP): pyproject.toml $(CONSTRAINTS)
	@PYTHON="$(PYTHON)" sh tools/make_env.sh $(VENV) $(PIP_OPTIONS)
	@{ $(DESCRIBE_ENV); } > $@

run: $(STAMP) ## open the dashboard
	@$(BIN)/sot-tui

install: $(STAMP) ## link sot-tui and sotd into ~/.local/bin (or ARGS=/another/folder); never overwrites other programs
	@$(BIN)/python tools/links.py install $(ARGS)

uninstall: $(STAMP) ## remove the links that `make install` created
	@$(BIN)/python tools/links.py uninstall $(ARGS)

dist: $(STAMP) ## build the wheel and the source distribution into dist/
	rm -f dist/sot_tui-*
	$(BIN)/python -m hatchling build

demo: $(STAMP) ## open the dashboard with simulated agents, in a separate folder (ARGS="--headless 60")
	@$(BIN)/python tools/demo.py $(ARGS)

test: $(STAMP) ## run the quick tests, with one journey for each everyday task (under five minutes on two cores)
	@$(PRECOMPILE)
	$(BIN)/python -m pytest -n $$(( $(WORKERS) * 5 / 6 )) --dist worksteal $(QUICK) $(ARGS)

test-all: $(STAMP) ## run the quick and the slow tests (SKIP=test: only those that `make test` leaves out)
	@$(PRECOMPILE)
	$(PYTEST) --durations 20 $(ALL) $(ARGS)

hunt: ## look for rare faults, with the newest agents and dependencies (hours), or one PART=tests|live|nights
	$(MAKE) --always-make --keep-going VENV=$(VENV)/newest PIP_OPTIONS="--upgrade --upgrade-strategy eager" \
	  $(addprefix hunt-,$(or $(PART),tests live nights))

hunt-tests: $(STAMP)
	$(PYTEST) --hypothesis-profile=here $(ARGS)

hunt-live: live

hunt-nights: $(STAMP)
	$(BIN)/python -m pytest -rP -m "nights and torture" tests/nights

fast: $(STAMP) ## run the unit and protocol tests (under a minute)
	$(BIN)/python -m pytest -n $$(( $(WORKERS) / 2 )) --dist worksteal -q tests/*/unit tests/protocol/contract

check: $(STAMP) ## check lint, format, types, portability, imports, protocol coverage, dependencies and declarations
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(BIN)/mypy --platform linux
	$(BIN)/mypy --platform darwin --no-warn-unreachable --cache-dir .mypy_cache/darwin
	$(BIN)/python tools/platform_paths.py
	$(BIN)/lint-imports
	$(BIN)/python tools/import_cycles.py
	$(BIN)/python tools/clauses.py
	$(BIN)/deptry .
	$(if $(SKIPS_TEST),,$(BIN)/python -m pytest -q -n 2 --dist worksteal $(DECLARATIONS) $(ARGS))

bench: $(STAMP) ## run the benchmarks and write docs/internals/benchmarks.md (about forty minutes)
	-@$(BIN)/python tools/live.py --pinned --install-only
	@$(BIN)/python -m bench --write

mutants: $(STAMP) ## run mutation tests on the critical packages and list the survivors (an hour)
	$(BIN)/python -m tools.mutants --write

torture: $(STAMP) ## run the long stress tests (hours), or one PART=mail|lock|disk|daemon|bytes|install|walks|soak|nights
	-@$(BIN)/python -m pip install --quiet --disable-pip-version-check --only-binary :all: --group fuzz
	-@$(BIN)/python -m pip install --quiet --disable-pip-version-check --group peers
	$(if $(PART),,$(BIN)/python -m pytest -m "hypothesis and not torture and not live" --hypothesis-profile=thorough)
	$(BIN)/python -m pytest -rP -m "$(or $(PART),torture)"

live: $(STAMP) ## install the newest agents and test them against a fake API (ARGS=--pinned: the versions and tests of CI)
	$(BIN)/python tools/live.py $(ARGS)

snapshots: $(STAMP) ## regenerate the screen snapshots; review each before you commit it
	$(BIN)/python -m pytest tests/*/screens --snapshot-update

pictures: $(STAMP) ## regenerate the pictures in docs/pictures/; review each before you commit it
	$(BIN)/python -m tools.pictures
	cp 'snapshots/test_cockpit/test_picture[list-80x24].txt' docs/pictures/list.txt

docs: $(STAMP) ## regenerate the reference pages
	$(BIN)/python tools/pages.py
