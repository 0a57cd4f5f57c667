# make dev      build the server and start it      make test   every check there is
# make cluster  three nodes on PostgreSQL          make bench  measure against Temporal
# make lint     format, clippy, documents          make package  what operators install
# make test-stores  stores on every database server that can be had; ARGS='cassandra3.11 mysql5.7' for some

CARGO ?= cargo
# Release speed without its link time: builds in minutes, again in seconds.
QUICK := --profile quick
# Arguments for the server: make dev ARGS='--db-filename perdure.db'
ARGS ?=
# A clean clone is built once: what makes the next build quicker would only cost time and room.
ifdef CI
export CARGO_INCREMENTAL := 0
# A panic names its line without it.
export CARGO_PROFILE_DEV_DEBUG := false
endif
# Where .ci/packages puts what the system has no recent version of.
export PATH := $(CURDIR)/target/tools/bin:$(PATH)

.DEFAULT_GOAL := help
.PHONY: help dev cluster test test-stores lint fmt clippy doc build servers unit processes deny bench package

help:
	@sed -n 's/^# \(make .*\)/\1/p' Makefile

dev:
	@.ci/packages build
	@echo "building the server; the first time takes up to a quarter of an hour"
	@$(CARGO) build $(QUICK) --package perdure-server --bin perdure
	@exec target/quick/perdure server start-dev $(ARGS)

cluster:
	@.ci/packages cluster
	@echo "building the server; the first time takes up to a quarter of an hour"
	@$(CARGO) build $(QUICK) --package perdure-server --bin perdure
	@exec config/cluster $(ARGS)

# Cheapest first. The last step is a test run, so its verdict is the last line.
test:
	@.ci/packages test
	@$(MAKE) servers >/dev/null 2>&1 &
	@$(MAKE) --no-print-directory fmt
	@$(MAKE) --no-print-directory clippy
	@$(MAKE) --no-print-directory doc
	@$(MAKE) --no-print-directory unit
	@$(MAKE) --no-print-directory processes

# More servers than `test` has time for, one after the other.
test-stores:
	@.ci/packages test
	@$(MAKE) --no-print-directory build
	@CARGO="$(CARGO)" tests/services/every $(ARGS)

lint: fmt clippy doc

fmt:
	$(CARGO) fmt --all --check

clippy:
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings

# The generated API has no documents of its own.
doc:
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --exclude perdure-proto --no-deps --locked

# One build with one set of features serves the unit tests, the server and the drivers of `processes`.
build:
	$(CARGO) build --workspace --all-targets --locked

# Debian has neither MySQL nor a Java for Cassandra 4. Without a way to them MariaDB and Cassandra 5 stand in.
ifneq ($(shell command -v micromamba),)
servers unit: export PERDURE_MYSQL ?= 8.0
servers unit: export PERDURE_CASSANDRA ?= 4.1
endif

# Database servers are brought while the compiler works. A test waits for its own, or brings it and says what went wrong.
servers: export SERVICES_INSTALL_ONLY := 1
servers:
	-tests/services/cassandra $(PERDURE_CASSANDRA)
	-tests/services/opensearch
	-tests/services/$(if $(PERDURE_MYSQL),mysql $(PERDURE_MYSQL),mariadb)
	-tests/services/postgres 10
	-tests/services/postgres 18

unit: build
	@if $(CARGO) nextest --version >/dev/null 2>&1; then \
	    set -x; $(CARGO) nextest run --workspace --all-targets --locked; \
	else \
	    set -x; $(CARGO) test --workspace --all-targets --locked; \
	fi

# The server under official SDKs and under SIGKILL.
processes: build
	PERDURE_BIN=target/debug/perdure \
	    $(CARGO) test --workspace --locked --test processes -- --ignored --nocapture --test-threads=1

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
