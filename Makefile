# Every target describes itself; `make` prints them. A fresh machine needs git, make and Python 3.11 or newer.

# The system's own Python comes first: it is built with optimisations, and starts a hook in two thirds of the time of
# one that a version manager has compiled.
PYTHONS := /usr/bin/python3 python3.11 python3.12 python3.13 python3
FITS := import ensurepip, sys; sys.exit(sys.version_info < (3, 11))
PYTHON ?= $(shell for one in $(PYTHONS); do $$one -c '$(FITS)' 2>/dev/null && echo $$one && break; done)
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.made-from-pyproject

# Tests wait for processes and terminals most of the time, and start thousands that would each compile the source.
WORKERS ?= $(shell echo $$(( $$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN) * 4 )))
unexport PYTHONDONTWRITEBYTECODE
# A fresh clone's tests are compiled once, in two halves at a time, and not by each worker.
COMPILE := $(BIN)/python -m pytest --collect-only > /dev/null
HALF := tests/unit tests/contract tests/notify tests/faults

.DEFAULT_GOAL := help
.PHONY: help env run install uninstall dist demo test fast check bench mutants torture live snapshots pictures docs

help: ## print this list
	@awk -F ':.*## ' '/^[a-z]+:.*## / {printf "  make %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

env: $(STAMP) ## make the environment in .venv (again when pyproject.toml changes)

$(STAMP): pyproject.toml
	$(if $(PYTHON),,$(error no Python 3.11 or newer was found; name one: make PYTHON=...))
	$(BIN)/python -c pass 2>/dev/null || $(PYTHON) -m venv $(VENV)
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --upgrade 'pip>=25.1'
	$(BIN)/python -m pip install --quiet --editable . --group dev
	@touch $@

run: $(STAMP) ## open the dashboard on the comm home (SOT_COMM_HOME, else ~/.sot-comm)
	@$(BIN)/sot-tui

install: $(STAMP) ## link sot-tui and sotd into ~/.local/bin (ARGS=/another/folder); never over what is not ours
	@$(BIN)/python tools/links.py install $(ARGS)

uninstall: $(STAMP) ## remove exactly these links
	@$(BIN)/python tools/links.py uninstall $(ARGS)

dist: $(STAMP) ## build the wheel and the source distribution into dist/
	rm -f dist/sot_tui-*
	$(BIN)/python -m hatchling build

demo: $(STAMP) ## open the dashboard on pretend agents, in a folder of its own (ARGS="--headless 60")
	@$(BIN)/python tools/demo.py $(ARGS)

test: $(STAMP) ## run every test but the torture ones, on all cores (minutes)
	@test -d tests/screens/__pycache__ || { $(COMPILE) $(HALF) & $(COMPILE) $(HALF:%=--ignore=%); wait; }
	$(BIN)/python -m pytest -n $(WORKERS) --dist worksteal
fast: $(STAMP) ## run what one runs between edits: the unit tests and the contract's rules (under a minute)
	$(BIN)/python -m pytest -n $$(( $(WORKERS) * 3 / 8 )) --dist worksteal -q tests/unit tests/contract

check: $(STAMP) ## lint, format, types, arrows, circles, weight, clauses, dependencies
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/python tools/circles.py
	$(BIN)/python -m pytest -q tests/test_imports.py
	$(BIN)/python tools/clauses.py
	$(BIN)/deptry .

bench: $(STAMP) ## take the figures beside their peers, and write docs/internals/benchmarks.md (eight minutes)
	-@$(BIN)/python -m pip install --quiet --disable-pip-version-check --group peers
	@$(BIN)/python -m bench --write

mutants: $(STAMP) ## weaken every guard of comm, wake and the claims, and list those that no test notices (an hour)
	$(BIN)/python -m tools.mutants --write

torture: $(STAMP) ## run the long forms of the stress tests (hours), or all of PART=mail|lock|disk|daemon|bytes|install|walks|soak
	-@$(BIN)/python -m pip install --quiet --disable-pip-version-check --only-binary :all: --group fuzz
	$(BIN)/python -m pytest -rP -m "$(or $(PART),torture)"

live: $(STAMP) ## install the newest agents, drive them against a stand-in for their API (ARGS=--pinned: as CI does)
	$(BIN)/python tools/live.py $(ARGS)

snapshots: $(STAMP) ## write the screens' snapshots anew; look at each before it is committed
	$(BIN)/python -m pytest tests/screens --snapshot-update

pictures: $(STAMP) ## take the pictures in docs/pictures/ anew; look at each before it is committed
	$(BIN)/python -m tools.pictures

docs: $(STAMP) ## write the pages that are made of the product's tables, and the page on scale from its simulation
	$(BIN)/python tools/pages.py
	$(BIN)/python -m tools.scale --write > /dev/null
