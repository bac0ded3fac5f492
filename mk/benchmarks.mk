# Measurements.  They need an idle machine.

bench-test: install $(INSTALLED_BENCH) ## Check that the simulator and SimPy do the same work
	$(BIN)/python benchmarks/simulator.py --quick --only "Chord 1,000"

bench: install $(INSTALLED_BENCH) ## The benchmarks, beside their peers; an hour
	mkdir -p out/benchmarks
	$(BIN)/python benchmarks/simulator.py --json out/benchmarks/simulator.json
	$(BIN)/python benchmarks/rpc.py --json out/benchmarks/rpc.json
	$(BIN)/python benchmarks/load.py --json out/benchmarks/load.json
	$(BIN)/python benchmarks/switches.py --json out/benchmarks/switches.json
	$(BIN)/python benchmarks/wires.py --json out/benchmarks/wires.json
	$(BIN)/python benchmarks/restarts.py --json out/benchmarks/restarts.json
	$(BIN)/python benchmarks/costs.py --json out/benchmarks/costs.json
	$(BIN)/python benchmarks/overlays.py --sizes 100,1000,10000 --json out/benchmarks/overlays.json
	$(BIN)/python benchmarks/waiting.py --json out/benchmarks/waiting.json
	$(BIN)/python benchmarks/traces.py --json out/benchmarks/traces.json

# Go, Rust, Java, Ruby and Node.js are conda-forge's.  tokio needs Debian's librust-tokio-dev.
REPEATS ?= 1000
languages: install ## Nodes in eight runtimes; hours, or minutes with REPEATS=10
	@test -n "$(CONDA)" || { echo "polyarch: install micromamba, or run benchmarks/languages.py with your own compilers" >&2; exit 1; }
	@test -d $(VENV)/languages || $(CONDA) create --yes --quiet --prefix $(VENV)/languages --override-channels \
		--channel conda-forge go-nocgo rust openjdk ruby nodejs >/dev/null
	mkdir -p out/benchmarks
	PATH="$$PATH:$(CURDIR)/$(VENV)/languages/bin" $(BIN)/python benchmarks/languages.py --repeats $(REPEATS) --json out/benchmarks/languages.json

# Needs MariaDB, MongoDB and Redis on the PATH.
HALF ?= seen
bench-reports: install ## Publicly reported bugs and their twins; HALF=unseen, both or services
	mkdir -p out/benchmarks
	PATH="$$PATH:/usr/sbin" $(BIN)/python benchmarks/reports.py --half $(HALF) --json out/benchmarks/reports.json

# Needs PostgreSQL, Redis, RabbitMQ and Node.js.
JOBS := $(VENV)/jobs
bench-jobs: install ## Correct and faulty applications on Celery, RQ, BullMQ and RabbitMQ; 20 minutes
	$(BIN)/python -m venv $(JOBS)
	$(JOBS)/bin/pip install --quiet celery==5.7.0 packaging redis==8.2.1 rq==3.1.0 pika==1.5.2 'psycopg[binary]==3.3.11'
	npm install --prefix $(JOBS) --silent --ignore-scripts --no-audit --no-fund bullmq@6.9.0 ioredis@6.2.0 pg@8.23.1
	mkdir -p out/benchmarks
	PATH="$(abspath $(JOBS))/bin:$$PATH:/usr/sbin" $(BIN)/python benchmarks/job_libraries.py --node-modules $(JOBS)/node_modules --json out/benchmarks/jobs.json

# Needs Redis, Node.js, Java 25 and Maven.
TIMERS := $(abspath $(VENV))/timers
SCHEDULERS := tests/systems/projects/schedulers
bench-timers: install ## A nightly job and its twin in APScheduler, Celery beat, node-cron and Spring
	$(BIN)/python -m venv $(TIMERS)
	$(TIMERS)/bin/pip install --quiet apscheduler==3.11.4 celery==5.7.0 packaging redis==8.2.1
	npm install --prefix $(TIMERS) --silent --ignore-scripts --no-audit --no-fund node-cron@4.6.2
	mvn --batch-mode --quiet --file $(SCHEDULERS)/pom.xml dependency:copy-dependencies -DoutputDirectory=$(TIMERS)/jars
	javac -cp '$(TIMERS)/jars/*' -d $(TIMERS)/jars $(SCHEDULERS)/WithSpring.java
	PATH="$(TIMERS)/bin:$$PATH:/usr/sbin" $(BIN)/python benchmarks/schedulers.py $(TIMERS)

.PHONY: bench bench-timers bench-jobs bench-reports bench-test languages
