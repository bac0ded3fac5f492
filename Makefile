# Sets up .venv from the locks with nothing but Python's own venv and pip, then runs one thing.
# make help lists the targets.  The special suites are in mk/.
#
# PYTHON=python3.15 make ...   chooses the interpreter (3.14 or newer) of a new .venv.

# Ray has no build for a newer Python than that of .python-version.
PYTHON ?= $(or $(shell command -v python$$(cat .python-version)),python3)
VENV := .venv
BIN := $(VENV)/bin
UV ?= uv
# Processes of make test.  For two cores: live tests mostly wait.
WORKERS ?= 3

# Live runs without containers need Linux.
ifeq ($(shell uname -s),Linux)
LIVE := yes
DEMO := --on local --rounds 4 --duration 1
else
DEMO := --on sim --no-saturate
PORTABLE := -m "not local and not cluster" $(addprefix tests/,core jobs conformance releases/test_trace_hashes.py)
endif

# Some machines forbid Python to keep byte code.  Then each of the tests' many processes compiles all that it
# imports, which takes longer than what most of them do.  It is kept with the environment.
unexport PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX := $(CURDIR)/$(VENV)/pycache

# Wheels only: a missing wheel is one clear line, not a compiler's error.  Byte code is made for what is
# imported, not for everything: that is 70 MB less.
PIP_INSTALL := $(BIN)/python -m pip install --quiet --no-compile --disable-pip-version-check --no-input
# A lock is complete.  Without --no-deps, an older pip looks for the newest release of a package that another
# asks for with an extra, and then refuses it for lack of a hash.
PIP_LOCKED := $(PIP_INSTALL) --no-deps --require-hashes --only-binary :all:

# A stamp is the record that a lock was installed; it is older than the lock when the lock changed.
INSTALLED := $(VENV)/.installed
TRIED := $(VENV)/.tried
INSTALLED_DEV := $(VENV)/.installed-dev
INSTALLED_BENCH := $(VENV)/.installed-bench
CONDA := $(firstword $(foreach name,micromamba mamba conda,$(shell command -v $(name))))
INSTALLED_DOCS := $(VENV)/.installed-docs
INSTALLED_BROWSER := $(VENV)/.installed-browser
INSTALLED_FAST := $(VENV)/.installed-fast
INSTALLED_ZIG := $(VENV)/.installed-zig
INSTALLED_CLUSTER := $(VENV)/.installed-cluster

BUILD_KERNEL := POLYARCH_KERNEL=python $(BIN)/python compiled/build.py
BUILD_TRACER := $(BIN)/python -m polyarch.checking.foreign.tracer.build
BUILD_CLOCK := $(BIN)/python -m polyarch.own_systems.instruments.clock.build
UNLIMITED := -o faulthandler_timeout=0

.PHONY: install demo test test-all test-rest fast wheel docs lint clean help
.DELETE_ON_ERROR:

install: $(INSTALLED_FAST) ## Install Polyarch into .venv, and try it once
	@$(BUILD_KERNEL) --optional
	@$(BUILD_TRACER)
	@$(BUILD_CLOCK)
	@test -z "$(LIVE)" || test -e $(TRIED) || $(MAKE) --no-print-directory $(TRIED)

# A first start makes byte code and PostgreSQL's empty data folder, and waits until the installation has reached
# the disk.  The simulator needs none of that, so a failure is only reported.
$(TRIED):
	@echo "Starting each shop once"
	@$(BIN)/polyarch compare shop --on local --rounds 1 --duration 0.1 --no-saturate --no-kills \
		--report $@-report >/dev/null || echo "polyarch: make demo may not work on this machine" >&2
	@rm -rf $@-report
	@touch $@

demo: install ## Compare the shop's architectures on this machine
	$(BIN)/polyarch compare shop $(DEMO) --report out/report --json out/compare.json

test: install $(INSTALLED_DEV) ## The quick tests; without Linux, those of the simulator
	$(BIN)/python -m pytest -n $(WORKERS) --dist loadfile --quick $(PORTABLE)

test-all: install $(INSTALLED_DEV) ## Also the long repetitions, the matrices and the laws
	$(BIN)/python -m pytest -n $(WORKERS) --dist loadfile $(PORTABLE)

# BRIEF=yes leaves most slow tests to GitHub's workflow, as .ci/run does.
test-rest: install $(INSTALLED_DEV) ## What make test leaves out, and what depends on the machine
	$(BIN)/python -m pytest -n $(WORKERS) --dist loadfile --rest --durations 20 $(if $(BRIEF),--brief) $(PORTABLE)

fast: $(INSTALLED_FAST) $(if $(shell command -v $(firstword $(CC))),,$(INSTALLED_ZIG)) ## Compile the simulator's kernel, even without a C compiler
	@$(BUILD_KERNEL)
	@$(BUILD_TRACER)
	@$(BUILD_CLOCK)

wheel: fast ## A wheel with that kernel, in dist
	$(BIN)/python -m hatchling build -t wheel

# POLYARCH_DOCS_SECONDS=0 runs the long commands to their end too, for hours.
# MARKED=docs leaves out the tests that make test-all has too.
TESTS_OF_DOCS := tests/docs tests/api/test_readme.py $(addprefix tests/cli/test_,readme_commands.py course.py claims.py)
docs: $(INSTALLED_DOCS) ## Build the site in out/site, and run its commands
	rm -rf out/site
	$(BIN)/python docs/pages.py out/site-source
	POLYARCH_KERNEL=python $(BIN)/python -m sphinx -q -W --keep-going out/site-source out/site
	$(BIN)/python -m pytest -n 3 --dist worksteal -m "$(MARKED)" $(if $(POLYARCH_DOCS_SECONDS),$(UNLIMITED)) $(TESTS_OF_DOCS)
	@echo "out/site/index.html"

lint: $(INSTALLED_DEV) ## ruff and mypy
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(BIN)/mypy

# The two lines before `venv` name what is missing: Debian ships python3 without ensurepip.
$(BIN)/python:
	@command -v $(PYTHON) >/dev/null || { echo "polyarch: no $(PYTHON) on the path; install Python 3.14 or newer, or run: make PYTHON=/path/to/python3" >&2; exit 1; }
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 14))' || { echo "polyarch: $(PYTHON) is older than Python 3.14; run: make PYTHON=python3.14 (or newer)" >&2; exit 1; }
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { echo "polyarch: $(PYTHON) cannot make virtual environments; run: sudo apt-get install python3-venv" >&2; exit 1; }
	$(PYTHON) -m venv $(VENV)

# The project itself is installed in place, by the build backend that the lock pins.  The kernel is left to
# `install` and `fast`, which also compile it again after a change.
$(INSTALLED): requirements/base.lock pyproject.toml | $(BIN)/python
	@echo "Installing into $(VENV) (once; about 250 MB)"
	$(PIP_LOCKED) -r requirements/base.lock
	POLYARCH_KERNEL=python $(PIP_INSTALL) --no-deps --no-build-isolation -e .
	@touch $@

$(VENV)/.installed-%: requirements/%.lock $(INSTALLED)
	$(PIP_LOCKED) -r $<
	@touch $@

$(INSTALLED_DOCS) $(INSTALLED_BROWSER) $(INSTALLED_CLUSTER): $(INSTALLED_DEV)

include $(addprefix mk/,suites.mk systems.mk engine.mk kafka.mk stores.mk real.mk benchmarks.mk generated.mk)

help: ## This list
	@awk -F ':.*## ' 'FNR == 1 && NR > 1 { print "" } /^[a-z-]+:.*## / { printf "%-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

clean: ## Remove everything that these targets made
	rm -rf $(VENV) $(PROGRAMS) $(FOR_ENGINE) $(REAL) $(BUILT) out web/node_modules .pytest_cache .mypy_cache .ruff_cache .hypothesis
	find src tests benchmarks -name __pycache__ -prune -exec rm -rf {} +
