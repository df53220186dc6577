# The commands of this repository, for people and for CI. `make help` lists them.
CARGO   ?= cargo
LISTEN  ?=
CONFIG  ?=
DATA    ?=
ARGS    ?=
NAME    ?=
HOST    ?=
JOIN    ?=
PROFILE ?= release
BUILD = $(CARGO) build --profile $(PROFILE) --bins
# Ask cargo for the target directory, because its configuration may change it. `sudo make install` may find no cargo.
TARGET_DIR = $(or $(shell $(CARGO) metadata --no-deps --format-version 1 2>/dev/null | \
    sed 's/.*"target_directory":"\([^"]*\)".*/\1/'),target)
BUILT = $(TARGET_DIR)/$(PROFILE)
# `make install` takes the PROGRAMS from BINS. It installs into PREFIX, SYSCONFDIR and UNITDIR, all below DESTDIR.
# The systemd units are omitted if UNITDIR is empty, which is the default on systems other than Linux.
PREFIX     ?= /usr/local
SYSCONFDIR ?= $(if $(filter /usr /usr/local,$(PREFIX)),/etc,$(PREFIX)/etc)
UNITDIR    ?= $(if $(DESTDIR)$(filter Linux,$(shell uname)),$(PREFIX)/lib/systemd/system)
BINS       ?= $(BUILT)
PROGRAMS    = server agent manager
TARGET     ?= $(shell uname -m)-unknown-linux-musl
ARCH       ?= $(shell dpkg --print-architecture 2>/dev/null)
TO = $(DESTDIR)$(PREFIX)
# The OpenRC scripts are installed only on a machine that runs OpenRC.
OPENRC_SCRIPTS = $(if $(DESTDIR),,$(if $(wildcard /run/openrc),/etc/init.d/tcpmon-agent /etc/init.d/tcpmon-manager))
# With DESTDIR, the files are for another machine, so the services of this one are left alone.
SERVICES = $(if $(DESTDIR),:,sh docs/packaging/services.sh)

.PHONY: help rust build programs run-server run-agent run-manager demo drill test tmpdir crypto stale check suite suites bench install uninstall static deb agent manager dist clean

# What a newcomer runs prints only its results, not each command.
.SILENT: build run-server run-agent run-manager demo test crypto install uninstall

# BSD make runs this rule first, and GNU make ignores it.
.BEGIN:
	@echo 'This Makefile needs GNU make: run gmake instead.' >&2; exit 1

help: ## shows this list
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-12s %s\n", $$1, $$2}' Makefile
	@echo "  The run-* commands pass ARGS='...' on to the program. Without ARGS, CONFIG and DATA, their files are in $(TRYOUT),"
	@echo "  and they use a quick, unoptimised build, as demo and test do."

# An old cargo fails on a key in Cargo.toml before it gets to the version that the file asks for.
build run-server run-agent run-manager demo test crypto stale check bench static deb agent manager dist: rust
rust:
	@needed=$$(sed -n 's/^rust-version = "1\.\([0-9]*\).*/\1/p' Cargo.toml 2>/dev/null); \
	if version=$$($(CARGO) --version 2>/dev/null); then \
	    found=$$(echo "$$version" | sed -n 's/^cargo 1\.\([0-9]*\).*/\1/p'); \
	    [ -n "$$found" ] && [ "$$found" -lt "$${needed:-0}" ] || exit 0; \
	    problem="this is cargo 1.$$found"; \
	else problem="there is no working cargo in the PATH"; fi; \
	echo "tcpmon needs Rust 1.$$needed or newer, but $$problem." >&2; \
	echo "Install it from https://rustup.rs, and open a new terminal. If you have rustup: rustup update stable && rustup default stable" >&2; \
	echo 'For a small machine, build on another one: see "On a Raspberry Pi" in README.md.' >&2; \
	exit 1

build: ## builds the three programs, optimised, in target/release
	$(BUILD)

# The suites ask for their programs here, so TCPMON_BINS gives them other ones.
programs: $(if $(TCPMON_BINS),,build) ## builds them, and prints their directory
	@echo "$(or $(abspath $(TCPMON_BINS)),$(BUILT))"

# Without these variables, the run-* commands are a tryout. It must not touch the fleet file or data of a real setup, and
# shouldn't wait minutes for the optimiser.
REAL_SETUP = $(ARGS)$(CONFIG)$(DATA)
TRYOUT = target/tryout
TRYOUT_NOTICE = CONFIG=, DATA= and ARGS= do not use the tryout in $(TRYOUT); its menu (plain make run-manager) takes files and commands.
WARN_OF_TRYOUT = $(if $(REAL_SETUP),test ! -d $(TRYOUT) || echo '$(TRYOUT_NOTICE)' >&2)
ENTER_TRYOUT = mkdir -p $(TRYOUT) && cd $(TRYOUT) &&
AGENT_TRYOUT = $(ENTER_TRYOUT) STATE_DIRECTORY="$$PWD/agent"
# The menu resumes the fleet file that it used last. It runs in the directory of the user's shell, which differs from this
# one after `make -C`, so that typed file names mean what they do there.
run-manager: export TCPMON_SHELL_DIR := $(value PWD)
MANAGER_TRYOUT = $(ENTER_TRYOUT) tryout=$$PWD && \
    { fleet=$$(cat manager/fleet 2>/dev/null) && test -f "$$fleet" || fleet=$$tryout/fleet.json; } && \
    cd "$${TCPMON_SHELL_DIR:-$$OLDPWD}" && STATE_DIRECTORY="$$tryout/manager"
demo: PROFILE = quick
run-server run-agent run-manager: PROFILE = $(if $(REAL_SETUP),release,quick)
LISTEN_OPTION = $(if $(LISTEN),--listen '$(LISTEN)')
DATA_OPTION = $(if $(DATA),--data $(DATA))
# Without --data, join would take the invitation to be meant for an installed service.
JOIN_COMMAND = $(if $(JOIN),$(if $(LISTEN),,join '$(JOIN)' $(if $(REAL_SETUP),,--data agent)))
# The command join has no --listen, so an agent that is to listen too gets its invitation as a container does.
JOIN_VARIABLE = $(if $(JOIN),$(if $(LISTEN),TCPMON_INVITATION='$(JOIN)'))

run-server: ## runs a test target: LISTEN=ADDR
	$(BUILD)
	"$(BUILT)/tcpmon-server" $(LISTEN_OPTION) $(ARGS)

run-agent: ## runs an agent: LISTEN=ADDR JOIN='tcpmon:…' DATA=DIR
	$(WARN_OF_TRYOUT)
	$(BUILD)
	$(if $(REAL_SETUP),,$(AGENT_TRYOUT)) $(JOIN_VARIABLE) "$(BUILT)/tcpmon-agent" $(JOIN_COMMAND) \
	    $(LISTEN_OPTION) $(DATA_OPTION) $(ARGS)

run-manager: ## opens the manager's menu: LISTEN=ADDR CONFIG=FILE DATA=DIR; ARGS=serve runs the manager
	$(WARN_OF_TRYOUT)
	$(BUILD)
	$(if $(REAL_SETUP),,$(MANAGER_TRYOUT)) "$(BUILT)/tcpmon-manager" $(if $(REAL_SETUP),,--config "$$fleet") $(ARGS) \
	    $(LISTEN_OPTION) $(if $(CONFIG),--config $(CONFIG)) $(DATA_OPTION)

demo: ## shows test targets on this machine in the live view; Enter ends it
	$(BUILD)
	sh tests/demo.sh "$(BUILT)"

drill: build ## stops a test target and an agent, and times each alert; ARGS=MS adds tolerance for a busy machine
	sh tests/drill.sh "$(BUILT)" $(ARGS)

# The programs under test write and fsync constantly, so keep their data in memory, away from other disk traffic.
# /dev/shm is skipped if it is too small (64 MB in Docker) or mounted noexec.
MEMORY = $(shell grep -q ' /dev/shm [^ ]* [^ ]*noexec' /proc/mounts 2>/dev/null || \
    df -Pk /dev/shm 2>/dev/null | awk '$$6 == "/dev/shm" && $$4 > 1048576 { print $$6 }')
TCPMON_TMPDIR ?= $(MEMORY)

TESTS = $(if $(TCPMON_TMPDIR),TMPDIR='$(TCPMON_TMPDIR)') RUST_TEST_THREADS=8 $(CARGO) test
LIBRARY_TESTS = $(TESTS) --profile quick --lib
PROGRAM_TESTS = $(TESTS) --profile quick --test it
# The examples in the library's docs use the build that the programs' tests have made.
EXAMPLE_TESTS = $(TESTS) --profile quick --doc
# A whole run prints a dot for each test instead of its name.
TEST_ARGS = $(or $(ARGS),--quiet)
# Cargo runs one build of a profile at a time, so let that of the programs' tests go first.
BUILD_LIBRARY_TESTS = { sleep 2; nice $(CARGO) test --profile quick --lib --no-run --quiet; }

# The programs' tests mostly wait, so the library's tests are built meanwhile. Unlike a background job, a pipeline ends
# with Ctrl-C. It ignores a failure of that build, which the next command then reports. Each part runs even if an
# earlier one has failed. The tests in `tidy` belong to `make check`.
test: ## runs the tests that need only Rust; ARGS= selects some
	$(if $(ARGS),{ $(LIBRARY_TESTS) -- --list && $(PROGRAM_TESTS) -- --list; } | sh tests/filters.sh check $(ARGS))
	{ $(BUILD_LIBRARY_TESTS) | $(PROGRAM_TESTS) -- $(TEST_ARGS) $(if $(ARGS),,--skip tidy::) || echo 'this part failed: programs'; \
	$(LIBRARY_TESTS) -- $(TEST_ARGS) || echo 'this part failed: library'; \
	$(if $(ARGS),:,$(EXAMPLE_TESTS)) || echo 'this part failed: examples'; \
	$(if $(ARGS),:,$(MAKE_COMMAND) --no-print-directory crypto) || echo 'this part failed: cryptography'; \
	} | sh tests/count.sh

# Prints the directory in which the tests keep their data.
tmpdir:
	@echo '$(or $(TCPMON_TMPDIR),$(TMPDIR),/tmp)'

# Tests the cryptography again with the optimisation level of the small builds.
crypto:
	@mkdir -p target
	rustc --edition 2024 --test -C opt-level=z -A warnings -o target/crypto src/base/crypto/mod.rs
	target/crypto --list | sh tests/filters.sh check $(ARGS)
	target/crypto --quiet $(ARGS)

stale: ## checks that the test filters in all suites still match
	@mkdir -p target
	$(LIBRARY_TESTS) -- --list >target/library-tests.txt
	$(PROGRAM_TESTS) -- --list >target/program-tests.txt
	sh tests/stale.sh target/library-tests.txt target/program-tests.txt

check: ## checks format, lints, docs and the rules of docs/CONTRIBUTING.md
	$(CARGO) fmt --check
	$(CARGO) clippy --all-targets -- -D warnings
	RUSTDOCFLAGS='-D warnings' $(CARGO) doc --no-deps --document-private-items
	$(PROGRAM_TESTS) tidy

suite: ## runs a test that needs more than Rust: NAME=; without NAME, lists them
	@$(if $(NAME),sh tests/suites/$(NAME).sh $(ARGS),$(MAKE) --no-print-directory suites)

suites:
	@awk 'FNR == 1 { name = FILENAME; gsub(/.*\/|\.sh/, "", name) } \
	    FNR == 2 { printf "%-13s %s\n", name, substr($$0, 3) } \
	    /^# Needs: / { printf "%-13s   needs %s\n", "", substr($$0, 10) }' tests/suites/*.sh

bench: ## measures speed and memory, and shows the goals; ARGS= selects parts
	$(CARGO) bench --bench figures -- $(ARGS)

install: ## installs programs, manuals, completions and units: PREFIX= DESTDIR=
	test -x "$(BINS)/tcpmon-$(lastword $(PROGRAMS))" || { echo "install: no programs in $(BINS): run make build first"; exit 1; }
	(umask 022 && mkdir -p $(TO)/bin) 2>/dev/null && test -w $(TO)/bin || { echo "install: can't write to $(TO)/bin: run sudo make install"; exit 1; }
	install -d $(TO)/bin $(TO)/share/man/man1 $(TO)/share/man/man5 $(TO)/share/doc/tcpmon/examples \
	    $(TO)/share/bash-completion/completions $(TO)/share/zsh/site-functions $(TO)/share/fish/vendor_completions.d \
	    $(DESTDIR)$(UNITDIR) $(if $(UNITDIR),$(TO)/lib/sysusers.d)
	test -d $(DESTDIR)$(SYSCONFDIR)/tcpmon || install -d $(DESTDIR)$(SYSCONFDIR)/tcpmon
	umask 022 && sh docs/packaging/man.sh $(TO)/share/man
	install -m 644 docs/packaging/completion.zsh $(TO)/share/zsh/site-functions/_tcpmon
	for p in $(PROGRAMS); do \
	    install -m 755 "$(BINS)/tcpmon-$$p" $(TO)/bin && \
	    install -m 644 docs/packaging/completion.bash $(TO)/share/bash-completion/completions/tcpmon-$$p && \
	    install -m 644 docs/packaging/completion.fish $(TO)/share/fish/vendor_completions.d/tcpmon-$$p.fish || exit 1; done
	umask 022 && for p in agent manager; do [ -z '$(UNITDIR)' ] || sed 's#@BINDIR@#$(PREFIX)/bin#; s#@SYSCONFDIR@#$(SYSCONFDIR)#' \
	    docs/packaging/tcpmon-$$p.service >$(DESTDIR)$(UNITDIR)/tcpmon-$$p.service; done
	[ -z '$(UNITDIR)' ] || install -m 644 docs/packaging/sysusers.conf $(TO)/lib/sysusers.d/tcpmon.conf
	for script in $(OPENRC_SCRIPTS); do install -d /etc/conf.d && \
	    sed 's#/usr/local/bin#$(PREFIX)/bin#; s#/etc/tcpmon#$(SYSCONFDIR)/tcpmon#' docs/packaging/openrc >$$script && chmod 755 $$script || exit 1; done
	install -m 644 docs/CHANGELOG.md $(TO)/share/doc/tcpmon
	install -m 644 docs/packaging/fleet.json docs/packaging/openrc docs/packaging/launchd.plist docs/packaging/rc.d \
	    docs/integrations/alerts.yml docs/integrations/prometheus.yml docs/integrations/grafana.json $(TO)/share/doc/tcpmon/examples
	install -m 755 docs/packaging/procd $(TO)/share/doc/tcpmon/examples
	test -e $(DESTDIR)$(SYSCONFDIR)/tcpmon/fleet.json || install -m 640 docs/packaging/fleet.json $(DESTDIR)$(SYSCONFDIR)/tcpmon/fleet.json
	$(SERVICES) installed $(TO)/bin

uninstall: ## stops the services and removes the installed files; keeps data and configuration
	$(SERVICES) remove $(TO)/bin $(SYSCONFDIR)
	rm -f $(TO)/bin/tcpmon-server $(TO)/bin/tcpmon-agent $(TO)/bin/tcpmon-manager
	rm -f $(TO)/share/man/man1/tcpmon-*.1 $(TO)/share/man/man5/tcpmon-fleet.5
	rm -f $(TO)/share/bash-completion/completions/tcpmon-* $(TO)/share/zsh/site-functions/_tcpmon $(TO)/share/fish/vendor_completions.d/tcpmon-*
	rm -f $(DESTDIR)$(UNITDIR)/tcpmon-agent.service $(DESTDIR)$(UNITDIR)/tcpmon-manager.service $(TO)/lib/sysusers.d/tcpmon.conf
	rm -rf $(TO)/share/doc/tcpmon
	$(SERVICES) reload
	echo "removed tcpmon from $(TO)"

static: ## builds small, static programs for TARGET=
	sh docs/packaging/static.sh $(TARGET)

deb: ## builds a Debian package in target/deb; ARCH= for other machines
	@sh docs/packaging/deb.sh $(ARCH)

agent: ## installs an agent on another machine, over ssh: HOST=USER@ADDR JOIN='tcpmon:…'
	@MAKE='$(MAKE_COMMAND)' sh docs/packaging/remote.sh '$(HOST)' agent '$(JOIN)'

manager: ## installs a manager on another machine, over ssh: HOST=USER@ADDR
	@MAKE='$(MAKE_COMMAND)' sh docs/packaging/remote.sh '$(HOST)' manager

dist: ## builds all archives and packages in target/dist; ARGS=TARGET builds one archive
	MAKE='$(MAKE_COMMAND)' sh docs/packaging/dist.sh $(ARGS)

# The tryout has history and keys, and `cargo clean` can't spare it.
clean: ## removes the build output, but not the tryout's files
	@if test -d $(TRYOUT) && test "$(TARGET_DIR)" -ef target; then \
	    find target/ -mindepth 1 -maxdepth 1 ! -name $(notdir $(TRYOUT)) ! -name CACHEDIR.TAG -exec rm -rf {} + && \
	    echo "kept the tryout; to start it from scratch, delete $(TRYOUT)"; \
	else $(CARGO) clean; fi
