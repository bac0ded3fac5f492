# The programs that `make systems` runs are no part of this project: they have an environment of their own.
# Redis, nginx and Node.js are the machine's or, where one is missing, conda-forge's.
PROGRAMS := .venv-systems
SERVERS := redis-server nginx npm etcd
# With byte code: what a service writes while it runs is gone with the run.
PIP_PROGRAMS := $(patsubst $(BIN)/%,$(PROGRAMS)/bin/%,$(filter-out --no-compile,$(PIP_LOCKED)))
WITH_PROGRAMS := PATH="$(CURDIR)/$(PROGRAMS)/bin:$(CURDIR)/$(PROGRAMS)/npm/node_modules/.bin:$$PATH:/usr/sbin:$(CURDIR)/$(PROGRAMS)/servers/bin"
INSTALLED_PROGRAMS := $(PROGRAMS)/.installed

# BRIEF=yes tries all commands that must spare real data behind the fence, and a few in the other sandboxes.
COMMANDS_BEHIND_THE_FENCE := break-journey break-visits break-explore break-ask break-all break-as break-since replay \
	init run-tests run-duration run-serve check compare scale calibrate export choose
commands_in = $(COMMANDS_BEHIND_THE_FENCE:%="tests/systems/test_markers.py::test_real_data_stays_as_it_is[$(1)-%]")

# It also leaves out the tests that are marked as further, as CI does.  One test runs all programs of a
# release, which can take more than ten minutes on a busy machine, so the releases begin first.
systems: $(INSTALLED_DEV) $(INSTALLED_PROGRAMS) ## Other people's programs, run unmodified and broken
	$(WITH_PROGRAMS) $(BIN)/python -m pytest -n $(WORKERS) --dist loadfile -m "systems$(if $(BRIEF), and not further)" $(if $(BRIEF),$(addprefix --deselect ,$(call commands_in,namespaces))) -o faulthandler_timeout=1500 --no-loadscope-reorder --durations 20 tests/releases tests/systems tests/evidence/machines tests/runtimes/test_isolation.py tests/catalogue/architectures/test_edges.py

$(INSTALLED_PROGRAMS): requirements/systems.lock | $(BIN)/python
	@echo "Installing into $(PROGRAMS) (once; about 200 MB)"
	$(BIN)/python -m venv --clear $(PROGRAMS)
	PYTHONPYCACHEPREFIX= $(PIP_PROGRAMS) -r requirements/systems.lock
	@for name in $(SERVERS); do PATH="$$PATH:/usr/sbin" command -v $$name >/dev/null || { \
		test -n "$(CONDA)" || { echo "polyarch: install $$name first (apt-get install $(SERVERS))" >&2; exit 1; }; \
		echo "There is no $$name on this machine: conda-forge's are taken"; \
		$(CONDA) create --yes --quiet --prefix $(PROGRAMS)/servers --override-channels --channel conda-forge \
			redis-server nginx nodejs etcd >/dev/null; break; }; done
	$(WITH_PROGRAMS) npm install --prefix $(PROGRAMS)/npm --silent --ignore-scripts --no-audit --no-fund json-server@0.17.4
	@touch $@

.PHONY: systems
