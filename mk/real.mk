# make real: released applications, each used once for polyarch break, and once for polyarch init.
#
#   APPS="kinto gitea"   only these; kinto:docker runs on a private engine, which needs root
#   MOVES=replicas       the architectures of the second table; MOVES= leaves that out
#   PAIRS=kinto-25.0.0   the pairs of releases of the third table, each named after its newer release; PAIRS= leaves it out
#   PLANS=kinto          the applications of the fourth table, for polyarch choose; PLANS= leaves it out
#   KEEP=FOLDER          where the drafted projects, their answers, their records and released.json are kept (out/real)
#
# tests/real/reproduce.py, reproduce_moves.py and reproduce_releases.py show the known findings without Polyarch.
#
# WordPress, MariaDB and Chromium are Debian's, Gitea is conda-forge's, and Parse Server is npm's.
# To upgrade the others:
#   uv pip compile --universal --python-version 3.14 --generate-hashes --no-annotate --no-header \
#       --upgrade tests/real/programs.in -o tests/real/programs.lock

APPS ?= wordpress gitea oscar wagtail synapse ihatemoney helpdesk parse kinto kinto:docker
MOVES ?= all
PAIRS ?= kinto-25.0.0:docker helpdesk-2.4.0 helpdesk-2.6.0 ihatemoney-7.0.0 ihatemoney-7.0.1 ihatemoney-7.2.0
PLANS ?= $(filter-out %:docker,$(APPS))
KEEP ?= out/real
REAL := .venv-real
PAIRS_ON_ENGINE = $(filter %:docker,$(PAIRS))
chosen = $(if $(filter $(1),$(APPS)),$(2))
REAL_PACKAGES := iproute2 pgbouncer $(call chosen,gitea,redis-server) $(call chosen,wordpress gitea oscar wagtail ihatemoney helpdesk,chromium) \
	$(call chosen,wordpress,wordpress wordpress-theme-twentytwentythree php php-cgi php-cli php-xml nginx-light mariadb-server)

.PHONY: real real-exploring real-packages real-releases predictions
real: ## Break released applications (APPS=kinto chooses one)
real: real-packages $(INSTALLED_DEV) $(call chosen,wordpress gitea oscar wagtail ihatemoney helpdesk,$(INSTALLED_BROWSER)) \
		$(call chosen,oscar wagtail synapse ihatemoney helpdesk kinto%,$(REAL)/.installed) $(call chosen,gitea,$(REAL)/conda/bin/gitea) \
		$(call chosen,parse,$(REAL)/npm/.installed) $(if $(filter %:docker,$(APPS) $(PAIRS)),$(FOR_ENGINE)/.installed-$(ENGINE)) \
		$(if $(PAIRS),real-releases)
	$(call chosen,%:docker,$(ON_ENGINE)) $(BIN)/python tests/real/yardstick.py --keep $(KEEP) $(APPS)
	$(if $(MOVES),$(BIN)/python tests/real/moves.py --keep $(KEEP) --as $(MOVES) $(filter-out %:docker,$(APPS)))
	$(if $(PAIRS),$(if $(PAIRS_ON_ENGINE),$(ON_ENGINE)) $(BIN)/python tests/real/since.py --keep $(KEEP) $(PAIRS))
	$(if $(PLANS),$(BIN)/python tests/real/plans.py --keep $(KEEP) $(PLANS))

EXPLORED = $(filter wordpress gitea oscar wagtail ihatemoney helpdesk kinto,$(APPS))
real-exploring: real-packages $(INSTALLED_DEV) $(REAL)/.installed $(call chosen,gitea,$(REAL)/conda/bin/gitea) ## Explore released applications
	$(BIN)/python tests/real/exploring.py $(EXPLORED)

# Predictions against live runs, on an idle machine and without a route out.  ONLY=lock,kinto selects some.
predictions: install real-packages $(REAL)/.installed $(REAL)/conda/bin/gitea ## Predictions about real programs, against live runs
	mkdir -p out/benchmarks
	PATH="$(CURDIR)/$(REAL)/bin:$$PATH:/usr/sbin:$(CURDIR)/$(REAL)/conda/bin" \
		unshare --net $$(test "$$(id -u)" = 0 || echo --map-root-user) sh -c 'ip link set lo up && exec "$$@"' - \
		$(BIN)/python benchmarks/predictions.py --only "$(ONLY)" --keep out/benchmarks --json out/benchmarks/predictions.json

real-packages:
	@dpkg --status $(REAL_PACKAGES) >/dev/null 2>&1 || { test "$$(id -u)" = 0 || { \
		echo "polyarch: run this first: sudo apt-get install $(REAL_PACKAGES)" >&2; exit 1; }; apt-get update -qq && \
		RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(REAL_PACKAGES) >/dev/null; }

# With byte code beside the sources, because what a service writes is gone with its run.
$(REAL)/.installed: tests/real/programs.lock | $(BIN)/python
	$(BIN)/python -m venv $(REAL)
	PYTHONPYCACHEPREFIX= $(REAL)/bin/python -m pip install --quiet --disable-pip-version-check --no-input --no-deps --require-hashes -r $<
	@touch $@

# Each release has an environment of its own.  The releases of an application share the pins of what they need,
# unless a release has a file of its own.
real-releases: $(INSTALLED_DEV)
	@releases=$$($(BIN)/python tests/real/releases.py $(PAIRS)) && \
		$(MAKE) --no-print-directory --silent $$(printf '$(REAL)/releases/%s/.installed ' $$releases)

NEEDS_kinto = kinto==$(1) psycopg2-binary sqlalchemy zope.sqlalchemy
NEEDS_helpdesk = django-helpdesk==$(1) gunicorn packaging psycopg2-binary whitenoise
NEEDS_ihatemoney = ihatemoney==$(1) gunicorn
application = $(firstword $(subst -, ,$*))
environment = $(or $(realpath $(REAL)),$(REAL))/releases/$*
# Its Werkzeug needs ast.Str, which Python 3.14 has removed.
PYTHON_ihatemoney-6.1.5 := 3.12
OLDER_ENVIRONMENT = rm -rf $(environment) && $(or $(CONDA),$(error $* needs micromamba or conda)) create --yes --quiet \
	--prefix $(abspath $(environment)) --override-channels --channel conda-forge python=$(PYTHON_$*) >/dev/null

$(REAL)/releases/%/.installed: $(wildcard tests/real/pins/*.txt) | $(BIN)/python
	$(if $(PYTHON_$*),$(OLDER_ENVIRONMENT),$(BIN)/python -m venv --clear --without-pip $(environment))
	PYTHONPYCACHEPREFIX= $(BIN)/python -m pip --python $(environment)/bin/python \
		install --quiet --disable-pip-version-check --no-input $(call NEEDS_$(application),$(*:$(application)-%=%)) \
		--constraint $(firstword $(wildcard tests/real/pins/$*.txt) tests/real/pins/$(application).txt)
	@touch $@

$(REAL)/conda/bin/gitea:
	@test -n "$(CONDA)" || { echo "polyarch: Gitea needs micromamba or conda" >&2; exit 1; }
	$(CONDA) create --yes --quiet --prefix $(CURDIR)/$(REAL)/conda --override-channels --channel conda-forge gitea=1.25.5 >/dev/null

$(REAL)/npm/.installed:
	npm install --prefix $(REAL)/npm --silent --ignore-scripts --no-audit --no-fund parse-server@9.12.0
	@touch $@
