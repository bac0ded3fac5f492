# The private engine is Debian's.  Compose, and the PostgreSQL of its test image, are conda-forge's.
ENGINE ?= docker
FOR_ENGINE := .venv-engine
ENGINE_PACKAGES := docker.io docker-registry iptables iproute2 busybox-static nginx-light redis-server python3 \
	$(if $(filter podman,$(ENGINE)),podman netavark aardvark-dns)
ON_ENGINE := PATH="$(CURDIR)/$(BIN):$$PATH:/usr/sbin:$(CURDIR)/$(FOR_ENGINE)/compose" tests/engine/private_engine.sh $(ENGINE)

# BRIEF=yes leaves out long tests, as CI does.
LONGEST := $(addprefix tests/engine/test_containers.py::test_,the_shop_has_the_same_weaknesses setups_are_compared a_service_is_scaled) \
	$(addprefix tests/engine/test_,exports_start.py replicas_in_containers.py events_in_containers.py other_hosts.py \
		upgrades_in_containers.py standby_in_a_container.py exported_plan_starts.py \
		calls_in_containers.py::test_sqlite_in_a_volume calls_in_containers.py::test_all_four_faults \
		check_in_containers.py::test_a_power_cut facts_of_images.py::test_the_remedies) \
	$(call commands_in,docker)
docker-test: $(INSTALLED_DEV) $(FOR_ENGINE)/.installed-$(ENGINE) ## --on docker, on a private engine; needs root (ENGINE=podman)
	$(ON_ENGINE) sh -c 'python tests/engine/images.py && python -m pytest -m "docker and not further" $(if $(BRIEF),$(addprefix --deselect ,$(LONGEST)) -k "not (conformance and another and kernel)") --durations 10 tests/engine tests/systems/test_markers.py tests/systems/test_markers_in_exports.py'

docker-bench: install $(FOR_ENGINE)/.installed-$(ENGINE) ## Measure on that engine
	$(ON_ENGINE) sh -c 'python tests/engine/images.py && python benchmarks/engine.py'

# RUNLEVEL: the packages do not start their servers.
$(FOR_ENGINE)/.installed-%:
	@test "$$(id -u)" = 0 && command -v apt-get >/dev/null && test -n "$(CONDA)" || { \
		echo "polyarch: a private engine needs root, Debian's apt-get, and micromamba or conda" >&2; exit 1; }
	dpkg --status $(ENGINE_PACKAGES) >/dev/null 2>&1 || { apt-get update -qq && RUNLEVEL=1 \
		DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(ENGINE_PACKAGES) >/dev/null; }
	test -x $(FOR_ENGINE)/bin/docker-compose || $(CONDA) create --yes --quiet --prefix $(CURDIR)/$(FOR_ENGINE) \
		--override-channels --channel conda-forge docker-compose postgresql >/dev/null
	mkdir -p $(FOR_ENGINE)/compose && ln -sf ../bin/docker-compose $(FOR_ENGINE)/compose/
	@touch $@

.PHONY: docker-test docker-bench
