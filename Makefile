# Everything a person types. `make` alone lists the targets.
VENV   := .venv
# onnxruntime and pillow-jxl-plugin have no wheels for a later Python than that in .python-version, so it comes first.
TESTED := python$(file < .python-version)
PYTHON ?= $(shell for each in $(TESTED) python$(PYTHON_NEWEST) python3; do $$each -c '' 2> /dev/null && break; done; echo $$each)
BIN    := $(VENV)/bin
STAMP  := $(VENV)/.installed
TO_RUN := $(VENV)/.installed-to-run
PIP    := $(BIN)/pip install --quiet --disable-pip-version-check --constraint requirements.lock
# uv installs in a fifth of the time. pip takes over where only pip knows the way to the packages.
INSTALL = { test -x $(BIN)/uv || $(PIP) uv; } 2> /dev/null && $(BIN)/uv pip install --quiet --python $(BIN)/python \
	--compile-bytecode --constraint requirements.lock --editable '.[$(1)]' 2> /dev/null || $(PIP) --editable '.[$(1)]'
EXTRAS := video,jxl
LOWEST := .venv-lowest
NEWEST := .venv-newest
PYTHON_NEWEST := 3.15
# Programs for the proofs, from Debian (program:package) and conda-forge, and the folder of the latter. package.json lists those from npm.
TEST_PACKAGES := kcat:kcat pebble:pebble mkfs.btrfs:btrfs-progs exiftool:libimage-exiftool-perl curl:curl \
	systemd-sysusers:systemd redis-server:redis-server nginx:nginx-light pg_ctlcluster:postgresql nghttp:nghttp2-client
# Only the release set needs these, for its hosts in network namespaces, its Debian with systemd, the image, and `many-files`.
RELEASE_PACKAGES := ip:iproute2 nft:nftables dnsmasq:dnsmasq-base haproxy:haproxy debootstrap:debootstrap \
	systemd-nspawn:systemd-container buildah:buildah restic:restic rsync:rsync
WEBKIT_PACKAGES := webkit2gtk-driver xvfb xauth dbus-x11 gstreamer1.0-libav gstreamer1.0-plugins-good gstreamer1.0-plugins-bad
CONDA_PROGRAMS := docker-compose garage rclone
PROGRAMS := .programs
WITH_PROGRAMS := PATH="$$PATH:$(CURDIR)/$(PROGRAMS)/bin"
NPM_STAMP := node_modules/.installed
QUICK  := tests/storage tests/node/http tests/node/images tests/node/web tests/cli/operator/test_operator.py
SIMULATED := tests/cluster/simulation tests/cluster/raft
# $(call PYTEST,processes,paths). ONLY=… names one test or file to run instead, alone; only the shell reads it, so any name works.
PYTEST = $(BIN)/python -m pytest --dist worksteal -rfEs $(if $(value ONLY),"$$ONLY",--numprocesses $$(($(1))) $(2))
# The tests form two sets: those with the marker `release`, and those of a landing. SET=… runs only one.
SET    :=
# Paths or options with which `proofs-real` and `test-web` run only some of their files.
WITHIN :=
MARKS_landing := not release
MARKS_release := release
IN_SET = $(or $(MARKS_$(SET)),$(error SET is landing or release, not $(SET)))
# $(call MARKED,expression). tests/conftest.py imports only the files that have a marker of its first term.
MARKED = -m '$(1)$(if $(SET), and $(IN_SET))'
# Tests make and drop hundreds of nodes. If malloc keeps freed memory, in large pages, they have far fewer page faults.
KEEP_MEMORY := GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.trim_threshold=268435456:glibc.malloc.mmap_threshold=33554432
SUDO   := $(if $(filter 0,$(shell id -u)),,sudo)

# A second node on this machine needs an admin listener of its own: a free port, which the commands find by its data.
ADMIN_PORT := $(if $(filter-out 8000,$(PORT)),--admin 127.0.0.1:0)

.PHONY: help install run demo check check-tests test test-slow test-release test-programs conda-programs npm-programs proofs proofs-real proofs-simulated test-lowest test-newest test-web test-web-needs test-web-programs screenshots reference figures lint lint-scripts bench bench-needs simulate fuzz chaos clean
help:
	@sed -n 's/^\([a-z-]*\):.*## /  make \1	/p' $(MAKEFILE_LIST) | expand -t 20

# The stamps make a second `make run` start at once: the install is redone only when its inputs change.
$(TO_RUN): .python-version setup.cfg pyproject.toml requirements.lock | $(BIN)/pip
	@echo 'Installing what Heliograph needs into $(VENV); once, and again when that changes. It may take a minute.'
	@$(call INSTALL,$(EXTRAS))
	@touch $@

$(STAMP): .python-version setup.cfg pyproject.toml requirements.lock | $(BIN)/pip
	@echo 'Installing Heliograph and the tools for its development into $(VENV). It may take a minute.'
	@$(call INSTALL,dev)
	@touch $@ $(TO_RUN)

# The environment is made anew when the project moves to another Python.
$(BIN)/pip: .python-version
	@$(PYTHON) -c 'import sys; (3, 14) <= sys.version_info < (3, 16) or sys.exit("Heliograph needs Python 3.14 or 3.15, \
		not %d.%d; choose one with: make PYTHON=/path/to/python3.14 run" % sys.version_info[:2])'
	@$(PYTHON) -m venv --clear $(VENV)

install: $(STAMP)  ## make the environment in .venv

run: $(TO_RUN)  ## start one node on http://127.0.0.1:8000, data in ./heliograph-data; PORT=… and DATA=… for others
	@$(BIN)/heliograph node run --data $(or $(DATA),heliograph-data) --http 127.0.0.1:$(or $(PORT),8000) $(ADMIN_PORT)

demo: $(TO_RUN)  ## a throw-away node with twelve people and their pictures; PHOTOS=dir for your own, PORT=… for another port
	@$(BIN)/heliograph demo --http 127.0.0.1:$(or $(PORT),8000) $(if $(value PHOTOS),--photos "$$PHOTOS")

lint: $(STAMP)  ## style and types; of scripts too, if npm is installed
	$(BIN)/ruff check .; style=$$?; $(BIN)/mypy storage cluster node cli && exit $$style
	@if command -v npm > /dev/null; then $(MAKE) --no-print-directory lint-scripts; else echo 'scripts are not checked; install Node.js 26'; fi

lint-scripts: $(NPM_STAMP)  ## ESLint and TypeScript on new scripts
	$(PYTHON) -m tests.landing.scripts

IS_SLOW := $(filter-out 0,$(SLOW))
check: $(STAMP) $(if $(IS_SLOW),test-programs conda-programs npm-programs bench-needs)  ## lint, and the quick tests of what differs from BASE=HEAD; SLOW=1 adds slow tests, small proofs and the release set
	@$(MAKE) --no-print-directory --keep-going --jobs 2 lint check-tests; status=$$?; \
		$(if $(if $(value ONLY),,$(IS_SLOW)),tests=$$($(BIN)/python -m tests.landing.changes --browser '$(or $(BASE),HEAD)') \
		&& { test -z "$$tests" || $(MAKE) --no-print-directory test-web WITHIN="$$tests"; } &&) exit $$status

# Fewer processes with proofs, because these run in any order here, and three large ones overload their nodes.
check-tests:
	@tests=$$($(BIN)/python -m tests.landing.changes '$(or $(BASE),HEAD)') && $(if $(IS_SLOW),$(WITH_PROGRAMS) PROOFS=small,$(KEEP_MEMORY)) \
		$(call PYTEST,$$(nproc) $(if $(IS_SLOW),,+ 2),$$tests) $(if $(IS_SLOW),,-m 'not proof and not release and (budget or not slow)')

# More than two tests per core, because quick tests wait half of their time for disks and other processes.
test: $(STAMP)  ## the quick tests, in a few minutes
	$(KEEP_MEMORY) $(call PYTEST,2 * $$(nproc) + 1) -m 'not proof and not slow and not release'

test-slow: $(STAMP)  ## the tests that take half a second or more each, most of them with a node or a cluster
	$(KEEP_MEMORY) $(call PYTEST,2 * $$(nproc)) $(call MARKED,(slow or release) and not proof)

# Each part takes at most half an hour on two slow cores.
RELEASE_PARTS := slow simulated proofs hosts shipped benchmarks web python
PART_slow       := test-slow
PART_simulated  := proofs-simulated PROOFS=small
PART_proofs     := proofs-real PROOFS=small WITHIN="--ignore=tests/bench --ignore=tests/hosts --ignore=tests/shipped"
PART_hosts      := proofs-real PROOFS=small WITHIN=tests/hosts
PART_shipped    := proofs-real WITHIN=tests/shipped
PART_benchmarks := proofs-real PROOFS=small WITHIN=tests/bench
PART_web        := test-web
PART_python     := test-newest
test-release: $(STAMP)  ## the tests that .ci/run leaves out; PART=slow, simulated, proofs, hosts, shipped, benchmarks, web or python for one part
	$(if $(value ONLY),$(error ONLY=… needs the target of its test: test-slow, proofs-real, proofs-simulated or test-web))
	$(BIN)/python -m tests.landing.stages $(foreach part,$(or $(PART),$(RELEASE_PARTS)),\
		'make $(or $(PART_$(part)),$(error PART is one of $(RELEASE_PARTS), not $(part))) SET=release')

check proofs-real: TEST_PACKAGES += $(if $(filter landing,$(SET)),,$(RELEASE_PACKAGES))
# What cannot be installed is left out, and the summary of the tests names what was skipped.
# Debian starts a newly installed HAProxy, but the tests run their own.
test-programs:
	@PATH=$$PATH:/usr/sbin:/sbin; for pair in $(TEST_PACKAGES); do \
		command -v $${pair%:*} > /dev/null || missing="$$missing $${pair#*:}"; done; test -z "$$missing" \
		|| { $(SUDO) apt-get update -q && $(SUDO) apt-get install -y -q --no-install-recommends $$missing; } > /dev/null \
		|| echo "some tests are left out; install these packages:$$missing"; \
		case "$$missing" in *haproxy*) { $(SUDO) service haproxy stop; $(SUDO) systemctl disable haproxy; } > /dev/null 2>&1 || true;; esac

conda-programs:
	@PATH=$$PATH:$(PROGRAMS)/bin; for program in $(CONDA_PROGRAMS); do command -v $$program > /dev/null || missing=yes; done; \
		test -z "$$missing" || { command -v micromamba && rm -rf $(PROGRAMS) && micromamba create --yes --quiet \
		--prefix $(CURDIR)/$(PROGRAMS) --override-channels --channel conda-forge $(CONDA_PROGRAMS); } > /dev/null \
		|| echo 'some proofs are left out; install micromamba, or these programs: $(CONDA_PROGRAMS)'

$(NPM_STAMP): package.json package-lock.json
	@npm install --include=dev > /dev/null
	@touch $@

npm-programs:
	@$(MAKE) --silent $(NPM_STAMP) || echo 'some tests are left out; install Node.js 26'

# One process per core: starved nodes spend more on heartbeats, elections and retries, so further processes take longer.
# Each gets one proof at a time, in the order of tests/proof_scale.py.
proofs-real: $(STAMP) test-programs conda-programs npm-programs bench-needs
	$(WITH_PROGRAMS) PROOFS=$(PROOFS) \
		$(call PYTEST,$$(nproc),$(addprefix --ignore ,$(SIMULATED)) $(WITHIN)) --dist load --maxschedchunk 1 $(call MARKED,proof)

proofs-simulated: $(STAMP)
	$(KEEP_MEMORY) PROOFS=$(PROOFS) $(call PYTEST,$$(nproc),$(SIMULATED)) $(call MARKED,proof)

proofs: proofs-simulated proofs-real  ## the long proofs: kills, power cuts, simulated histories, upgrades; PROOFS=small for their small form

# In an environment of its own: exactly the lower bounds of setup.cfg, which nobody else installs.
test-lowest: ## the quick tests with the lowest versions that setup.cfg allows
	@$(PYTHON) -m venv $(LOWEST)
	@$(PYTHON) -m tests.lowest > $(LOWEST)/pins.txt
	@$(LOWEST)/bin/pip install --quiet --disable-pip-version-check --constraint $(LOWEST)/pins.txt --editable '.[dev]'
	$(LOWEST)/bin/python -m pytest -m 'not proof' $(QUICK)

# The variable lets pyenv ignore .python-version.
test-newest: ## the quick tests with the newest supported Python
	@PYENV_VERSION=$(PYTHON_NEWEST) $(MAKE) --no-print-directory test VENV=$(NEWEST) PYTHON=python$(PYTHON_NEWEST)

test-web-needs: $(STAMP) test-web-programs
	@$(PIP) --editable '.[web]'

test-web-programs:
	@PATH=$$PATH:/usr/sbin; command -v chromium > /dev/null && command -v chromium-headless-shell > /dev/null && command -v nginx > /dev/null \
		&& command -v firefox-esr > /dev/null && ldconfig -p | grep -q libavcodec \
		&& ! dpkg-query --show --showformat '$${db:Status-Status}\n' $(WEBKIT_PACKAGES) 2>&1 | grep -qvx installed \
		|| { $(SUDO) apt-get update -q && $(SUDO) apt-get install -y -q --no-install-recommends \
		chromium chromium-headless-shell firefox-esr libavcodec-extra fonts-noto-core nginx-light $(WEBKIT_PACKAGES); }

test-web: test-web-needs npm-programs  ## the web app in Debian's Chromium, Firefox and WebKit; PHOTOS=dir for your own photographs
	HELIOGRAPH_BROWSER=$$(command -v chromium) HELIOGRAPH_PHOTOS=$(PHOTOS) $(call PYTEST,$$(nproc) + 1,$(or $(WITHIN),tests/browser)) \
		$(if $(SET),-m '$(IN_SET)')

screenshots: test-web-needs  ## the pictures in docs/web, taken anew
	HELIOGRAPH_BROWSER=$$(command -v chromium) $(BIN)/python -m tests.browser.screenshots

reference: $(STAMP)  ## the reference of settings and commands in docs/operators, written anew
	$(BIN)/python -m cli.reference

figures: $(STAMP)  ## the figures in the docs, written anew from the results in bench/published; RESULTS=file adds to these
	$(BIN)/python -m bench.pages $(RESULTS)

bench-needs: $(STAMP)
	@$(PIP) --editable '.[bench]' \
		|| echo 'without the packages for the comparison with Redis and PostgreSQL, which is left out'

bench: bench-needs conda-programs  ## the speed table, against Redis, PostgreSQL and nginx where they are installed
	$(WITH_PROGRAMS) $(BIN)/python -m bench $(BENCH)

simulate: $(STAMP)  ## 5,000 histories of a cluster in virtual time; SEEDS=… and FROM=… for others
	$(BIN)/heliograph simulate --seed $(or $(FROM),0) --seeds $(or $(SEEDS),5000) --jobs $(or $(JOBS),2) --minutes 0.5

fuzz: $(STAMP)  ## images, the HTTP surface, links between nodes, and properties on new examples
	$(PIP) --editable '.[fuzz]'
	$(BIN)/python -m tests.fuzz
	$(BIN)/python -m pytest -m hypothesis --hypothesis-profile=random --numprocesses auto

chaos: $(STAMP) conda-programs  ## five nodes as processes, killed, frozen and cut under load; MINUTES=30
	$(WITH_PROGRAMS) $(BIN)/python -m tests.chaos --minutes $(or $(MINUTES),30) $(CHAOS)

clean:  ## remove the environment, not the data
	rm -rf $(VENV) $(LOWEST) $(NEWEST) $(PROGRAMS) node_modules tsconfig.json build *.egg-info .test-data
