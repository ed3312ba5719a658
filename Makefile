# `make help` lists the targets.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
MAKEFLAGS += --no-print-directory
.DEFAULT_GOAL := help

CARGO ?= cargo
# Cargo's target directory.
TARGET := $(or $(CARGO_TARGET_DIR),target)
RUNNER := $(TARGET)/debug/rempart-test-runner
# Selecting an example makes cargo enable the dependency features of the tests, so the demo and the tests share one build.
BUILD := $(CARGO) build --locked --workspace --example append_latency
# Populated by scripts/test-tools.
export PATH := $(PATH):$(abspath $(TARGET))/test-tools/bin
# Prebuilt programs of the releases, as COMMIT/programs.tar.xz; see scripts/released.
export RELEASE_ARCHIVES ?= $(abspath ../shared/released)

# CI lints each crate as it builds it. Developers keep `cargo clippy`, which answers sooner and shares its build with plain cargo.
CLIPPY := $(CARGO) clippy --workspace --all-targets --locked -- -D warnings
ifeq ($(CI),true)
test: export RUSTC_WORKSPACE_WRAPPER := $(abspath scripts/rustc-with-clippy)
test: CLIPPY := $(CARGO) build --workspace --all-targets --locked
endif

# Targets share the build directory and its lock, so running them in parallel gains nothing.
.NOTPARALLEL:

.PHONY: help
help: ## Show this list
	@sed -nE 's/^([a-z-]+):.*## (.*)$$/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 24

.PHONY: check
check: setup $(if $(ONLY),,lint) test-runner ## Run format checks, lints, unit and model tests, and the quick API tests (about 5 minutes once built)
	@$(RUNNER) check $(ONLY)

.PHONY: test
test: as-root setup $(if $(ONLY),,test-tools lint) test-runner ## Run format checks, lints, licence checks and the tests of CI (ONLY=e2e::volumes:: builds and runs just those tests)
	@$(RUNNER) test $(ONLY)

.PHONY: budget
budget: as-root setup test-tools test-runner ## Time the tests of CI, and write their seconds to tests/budget.tsv (ONLY=NAME adds or updates those tests)
	@$(RUNNER) --record-times test $(ONLY)

# The parts are defined in tests/suites.toml, and their latest results are in tests/soak-results.tsv.
.PHONY: soak
soak: as-root setup test-runner ## Run one part of the slow tests, in about 30 minutes or less: PART=NAME; lists the parts without it
	@$(RUNNER) $(if $(PART),soak.$(PART) $(ONLY))

.PHONY: soak-next
soak-next: as-root setup test-runner ## Run soak parts for about 30 minutes (SOAK_MINUTES): those that have just failed, then those that have waited longest
	@$(RUNNER) soak-next

# The runner builds the test programs that it needs.
.PHONY: test-runner
test-runner: web
	$(BUILD) --bin rempart-test-runner

.PHONY: test-tools
test-tools: setup
	@scripts/stage "test tools" scripts/test-tools

.PHONY: release
release: ## Build with LTO, PGO and BOLT, and print the directory of the binaries (hours the first time; PROFILE=DIRECTORY: see scripts/release)
	@scripts/setup --release
	scripts/release $(CARGO) --locked

# Downloads the build tools on first use.
.PHONY: web
web: setup ## Build the web console into target/web
	@scripts/stage "web console and manual" sh -c 'scripts/web && scripts/manual'

# A shell command that builds optimised binaries and prints their directory. Its argument selects them, unless PGO is set.
ifeq ($(filter-out 0 no false,$(PGO)),)
build_optimised = $(CARGO) build --release --locked --workspace $(1) >&2 && realpath $(TARGET)/release
else
build_optimised = scripts/setup --release >&2 && scripts/release $(CARGO) --locked
endif

PACKAGED := rempart rempart-agent rempart-controller rempart-demo rempart-restore rempart-s3-guard terraform-provider-rempart
.PHONY: packages
packages: web ## Build the Debian packages, with checksums and SBOMs (PGO=1 builds as `make release` does; PROGRAMS=DIRECTORY packages prebuilt binaries)
	programs=$(or $(PROGRAMS),$$($(call build_optimised,$(PACKAGED:%=--bin=%)))) && \
	scripts/packages "$$programs" $(TARGET)/packages

.PHONY: controller-image
controller-image: web ## Build the container image of the Helm chart, and print its path (PGO and PROGRAMS as for packages)
	programs=$(or $(PROGRAMS),$$($(call build_optimised,--bin=rempart-controller))) && \
	REMPART_CONTROLLER=$$programs/rempart-controller images/build controller $(TARGET)/images

.PHONY: drivers-image
drivers-image: setup ## Build the container image of the CSI driver and the cloud controller, and print its path (PROGRAMS as for packages)
	$(if $(PROGRAMS),,$(CARGO) build --release --locked -p rempart-kubernetes)
	REMPART_KUBERNETES=$(or $(PROGRAMS),$(TARGET)/release)/rempart-kubernetes images/build kubernetes-drivers $(TARGET)/images

# ENGINE=PATH: a source tree or an installation of llama.cpp. The default, conda-forge's build, uses few of a modern CPU's instructions.
ENGINE_PATH := $(patsubst ~/%,$(HOME)/%,$(ENGINE))
.PHONY: endpoint-image
endpoint-image: setup ## Build and test the image for model endpoints, and print its path (ENGINE=PATH names llama.cpp's source or installation; GPU=1 adds drivers)
	@[[ -n "$(ENGINE)" ]] || scripts/test-tools llama-server
	@[[ -z "$(ENGINE)" || -e "$(ENGINE_PATH)" ]] || { echo "$(ENGINE) does not exist. Set ENGINE to a source tree or an installation of llama.cpp." >&2; exit 1; }
	@[[ ! -f "$(ENGINE_PATH)/CMakeLists.txt" ]] || scripts/setup --engine
	$(CARGO) build --release --locked -p rempart-model-gateway
	PATH="$$PATH:$(abspath $(TARGET))/test-tools/bin" REMPART_ENGINE="$(ENGINE_PATH)" \
		REMPART_GATEWAY=$(TARGET)/release/rempart-model-gateway images/build model-endpoint$(if $(filter-out 0 no false,$(GPU)),-gpu)

.PHONY: bench
bench: setup ## Benchmark release builds: requests, simulated hosts, memory, guest start, failover, packets (PGO=1 as for packages)
	programs=$$($(call build_optimised)); \
	REMPART_PROGRAMS=$$programs $(CARGO) test --release --locked -p rempart-tests --test bench -- --ignored --nocapture; \
	REMPART_PROGRAMS=$$programs $(CARGO) test --release --locked -p rempart-tests --test e2e ::figures:: -- --ignored --nocapture --test-threads=1; \
	$(CARGO) test --release --locked -p rempart-net --test packets -- --ignored --nocapture --test-threads=1

.PHONY: bench-gateway
bench-gateway: ## Measure the model gateway beside the bare engine (five minutes once built)
	scripts/test-tools models
	$(CARGO) test --release --locked -p rempart-model-gateway --test model_gateway overhead -- --ignored --nocapture

# A failing seed prints the command that reproduces it. `make test` runs only fixed seeds.
SEEDS ?= 50
.PHONY: sim
sim: ## Simulate controllers, disks, databases, clients and hosts under faults: SEEDS=n random seeds, and every injected bug
	REMPART_SIM_SEEDS=$(SEEDS) $(CARGO) test --locked --profile sim -p rempart-controller --lib simulation:: -- --include-ignored --nocapture

.PHONY: schemathesis
schemathesis: ## Fuzz a live server with schemathesis for SCHEMATHESIS_SECONDS (300); a soak part
	@$(MAKE) soak PART=schemathesis

.PHONY: go-client
go-client: new-enough-go ## Test SECA's released Go client against a live server with a guest (needs Go); a soak part
	@$(MAKE) soak PART=go-client

.PHONY: installed
installed: ## Install the packages on emulated stock Debian 12 and 13 servers, and start a guest there (an hour); two soak parts
	@$(MAKE) soak PART=installed-debian-12
	@$(MAKE) soak PART=installed-debian-13

# Debian 12's Go is too old for the client, which is downloaded as a Go module.
export GO ?= $(or $(shell command -v go),$(wildcard /usr/local/go/bin/go),go)
GO_MINIMUM = $(shell sed -n 's/^go //p' tests/go-client/go.mod)
.PHONY: lint-go-client
lint-go-client: new-enough-go
	cd tests/go-client && GOTOOLCHAIN=local $(GO) vet ./...
	@cd tests/go-client && others=$$("$$($(GO) env GOROOT)/bin/gofmt" -l .) && [[ -z $$others ]] || { \
	    echo "tests/go-client: these files need gofmt:" $$others >&2; exit 1; }

.PHONY: new-enough-go
new-enough-go:
	@install="Install Go $(GO_MINIMUM) or newer, or set its path: make go-client GO=/path/to/go"; \
	version=$$(GOTOOLCHAIN=local $(GO) env GOVERSION 2>/dev/null) || { \
	    echo "Go is not installed ($(GO) does not run). $$install" >&2; exit 1; }; \
	printf '%s\n' "$(GO_MINIMUM)" "$${version#go}" | sort --check=quiet --version-sort || { \
	    echo "$(GO) is $$version, too old for the client. $$install" >&2; exit 1; }

# The demo and the end-to-end tests run the binaries of this profile.
.PHONY: build
build: setup ## Build everything
	@scripts/web || echo "The web console was not built; everything else works without it."
	@scripts/manual || echo "The controllers will not serve the manual; read it in docs/."
	$(BUILD) --bins

# IMAGE=debian: guests with cloud-init, built in two minutes the first time.
IMAGE ?= tiny
# STORAGE=ceph: volumes in a single-node Ceph, and a host's power failure instead of a migration.
STORAGE ?= local
# AI=1: also a model endpoint. This downloads llama.cpp, which needs micromamba, and a model of 270 MB.
WITH_MODEL := $(filter-out 0 no false,$(AI))

.PHONY: demo
demo: BUILD += --exclude rempart-kubernetes
demo: known-storage as-root build ## Start a local Rempart cluster and create two instances for a tenant (IMAGE=debian; STORAGE=ceph shows a failover; AI=1 serves a language model)
	$(if $(WITH_MODEL),scripts/test-tools models)
	@$(TARGET)/debug/rempart-demo up --image $(IMAGE) --storage $(STORAGE) $(if $(WITH_MODEL),--ai)

# Checked before the build, which takes minutes.
.PHONY: known-storage
known-storage:
	@[[ "$(STORAGE)" =~ ^(local|ceph)$$ ]] || { \
	    echo "STORAGE=$(STORAGE) is not supported. Use STORAGE=local (the default) or STORAGE=ceph." >&2; exit 1; }

.PHONY: demo-down
demo-down: as-root ## Stop the demo and remove its files
	@dir=$${REMPART_DEMO_DIR:-/var/lib/rempart-demo}; \
	if [[ ! -e "$$dir" ]]; then \
	    echo "No demo found in $$dir; nothing to remove."; \
	else \
	    if [[ ! -x $(TARGET)/debug/rempart-demo ]]; then \
	        echo "rempart-demo is not in $(TARGET)/debug; building it first (a few minutes)."; \
	        $(BUILD) --bins; \
	    fi; \
	    $(TARGET)/debug/rempart-demo down; \
	fi

.PHONY: setup
setup:
	@scripts/stage "Debian packages" scripts/setup

# The tests and the demo need root to start libvirt daemons in their own mount namespaces.
.PHONY: as-root
as-root:
	@scripts/setup --as-root "make $(MAKECMDGOALS)"

.PHONY: lint
lint: ## Check formatting, lints and the web console's types; warnings are errors
	@scripts/stage "format and types" sh -c '$(CARGO) fmt --all --check && scripts/web check'
	@scripts/stage "lints and build" $(CLIPPY)

.PHONY: fmt
fmt: ## Format all code
	$(CARGO) fmt --all

.PHONY: deny
deny: ## Check licences, banned crates and sources of all dependencies, and list duplicate versions
	@scripts/test-tools cargo-deny
	$(CARGO) deny --locked check --hide-inclusion-graph licenses bans sources
