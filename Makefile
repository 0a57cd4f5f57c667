# make dev      build the server and start it      make test   every check there is
# make cluster  three nodes on PostgreSQL          make bench  measure against Temporal
# make lint     format, clippy, documents          make package  what operators install
# make test-stores  stores on every database server that can be had; ARGS='cassandra3.11 mysql5.7' for some

CARGO ?= cargo
# Arguments for the server: make dev ARGS='--db-filename perdure.db'
ARGS ?=
# A clean clone is built once: what makes the next build quicker would only cost time and room.
ifdef CI
export CARGO_INCREMENTAL := 0
endif
# Where .ci/packages puts what the system has no recent version of.
export PATH := $(CURDIR)/target/tools/bin:$(PATH)

.DEFAULT_GOAL := help
.PHONY: help dev cluster test test-stores lint fmt scripts clippy doc server downloads build servers unit processes simulations deny bench package

help:
	@sed -n 's/^# \(make .*\)/\1/p' Makefile

dev:
	@.ci/packages build
	@$(MAKE) --no-print-directory server
	@exec target/debug/perdure server start-dev $(ARGS)

cluster:
	@.ci/packages cluster
	@$(MAKE) --no-print-directory server
	@exec config/cluster $(ARGS)

server:
	@echo "building the server with little optimisation; for full speed: cargo install --locked --path server"
	@$(CARGO) build --locked --package perdure-server --bin perdure

# Cheapest first. Downloads, and tests that mostly wait, run beside steps that compute.
test:
	@.ci/packages test
	@MAKE="$(MAKE)" .ci/steps fmt+scripts clippy+downloads doc build unit,processes+simulations

# More servers than `test` has time for, one after the other.
test-stores:
	@.ci/packages test
	@$(MAKE) --no-print-directory build
	@CARGO="$(CARGO)" tests/services/every $(ARGS)

lint: fmt scripts clippy doc

fmt:
	$(CARGO) fmt --all --check

scripts:
	.ci/lint

clippy:
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings

# The generated API has no documents of its own.
doc:
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --exclude perdure-api --exclude perdure-proto --no-deps --locked

# One build with one set of features serves all tests. Examples have none, and clippy has checked them.
TESTS := --workspace --locked --tests --bench '*'
build:
	$(CARGO) test $(TESTS) --no-run

# Debian has neither MySQL nor a Java for Cassandra 4. Without a way to them MariaDB and Cassandra 5 stand in.
ifneq ($(shell command -v micromamba),)
servers unit processes: export PERDURE_MYSQL ?= 8.0
servers unit processes: export PERDURE_CASSANDRA ?= 4.1
endif

# Failures are ignored here: a test fetches what it lacks, and says what went wrong.
downloads: servers
	-tests/sdk/run.sh packages

servers: export SERVICES_INSTALL_ONLY := 1
servers:
	-tests/services/cassandra $(PERDURE_CASSANDRA)
	-tests/services/opensearch
	-tests/services/$(if $(PERDURE_MYSQL),mysql $(PERDURE_MYSQL),mariadb)
	-tests/services/postgres 10
	-tests/services/postgres 18

# Twice as many threads as cores, because many tests wait for a database.
unit: build
	RUST_TEST_THREADS=$$((2 * $$(nproc))) $(CARGO) test $(TESTS)

# The server under official SDKs and under SIGKILL, and simulated clusters.
PROCESSES := $(CARGO) test --workspace --locked --test processes -- --ignored --nocapture
processes simulations: export PERDURE_BIN := target/debug/perdure
processes: build
	$(PROCESSES) --skip simulations:: --test-threads=2

simulations: build
	nice -n 19 $(PROCESSES) simulations:: --test-threads=1

deny:
	@$(CARGO) deny --version >/dev/null 2>&1 || { echo "cargo-deny is not installed: cargo install --locked cargo-deny"; exit 1; }
	$(CARGO) deny --all-features check bans licenses sources

# ARGS='--only perdure' leaves Temporal out.
bench:
	@.ci/packages bench
	$(CARGO) build --release --package perdure-server --bin perdure
	$(CARGO) build --release --package perdure-bench --bins --examples
	target/release/compare --perdure target/release/perdure --null-server target/release/examples/null_server $(ARGS)

# An archive and a Debian package, in target/package. PROGRAM=target/debug/perdure packs what is built already.
package:
	@.ci/packages build
ifndef PROGRAM
	$(CARGO) build --release --locked --package perdure-server --bin perdure
endif
	@package/build $(or $(PROGRAM),target/release/perdure)
