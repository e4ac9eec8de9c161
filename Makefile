# The README's go test is all a newcomer needs; make adds what CI runs.

VERSION := $(shell sed -n 's/^const Version = "\(.*\)"/\1/p' internal/base/release/release.go)
PLATFORMS = linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

# Tools are installed once, into the cache of the user.
TOOLS    = $${XDG_CACHE_HOME:-$$HOME/.cache}/tandem/bin
MCPSUITE = @modelcontextprotocol/conformance@0.1.16

# The packages that have long trials, and the factor for their seeds and sizes.
LONG  = $(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir=testdata --exclude-dir=node_modules '^func TestLong' .)))
TIMES = 1
# The trials of e2e have real timeouts, so they run after the simulations, which keep the processors busy.
TURNS = '$(filter-out ./e2e/,$(LONG))' ./e2e

.PHONY: all lint api docs client-docs check-docs site recording test test-race test-long test-update pictures conformance mcp-conformance tools backends bench soak fuzz image version dist e2e-dist e2e-k8s e2e-ops

all: lint test

lint: tools ## What CI demands of the text.
	$(TOOLS)/golangci-lint run ./...
	go mod tidy -diff
	$(TOOLS)/actionlint .github/workflows/*.yaml

api: ## Accept a change of the public surface.
	go test ./tools/checks -run TestAPI -accept

docs: ## Write the pages of the reference from the code. Those about the clients need python3 and npm.
	REWRITE_DOCS=1 go test -p 1 -count 1 -run TestDocs_ ./internal/command/tandem ./internal/command/remote ./tools/reference
	go test -count 1 ./helm -run TestAlerts_areCopied -rewrite
	@if command -v python3 >/dev/null && command -v npm >/dev/null; then $(MAKE) client-docs; \
	else echo "python3 or npm is missing, so the pages about the clients stay as they are"; fi

# A generator that fails must not empty its page.
client-docs: node_modules/typescript
	page=$$(python3 tools/reference/python_api.py) && printf '%s\n' "$$page" >docs/python-api.md
	page=$$(node tools/reference/typescript_api.mjs) && printf '%s\n' "$$page" >docs/typescript-api.md

check-docs: node_modules/typescript ## Fail if a page about a client's API is out of date. go test checks the other pages.
	python3 tools/reference/python_api.py | diff docs/python-api.md -
	node tools/reference/typescript_api.mjs | diff docs/typescript-api.md -

node_modules/typescript:
	npm ci --ignore-scripts

site: ## The manual as a site with search, in bin/site.
	tools/site/build

recording: ## The README's recording of tandem demo, in docs/demo.svg. It needs Node.js.
	tools/site/recording

test: ## Every test, under the race detector, in random order.
	go test -race -shuffle=on ./...

test-race: ## The same, but only in the packages where the detector can find something, or in PKG.
	packages=$(if $(PKG),'$(PKG)',$$(.ci/concurrent)) && go test -race -shuffle=on -vet=off $$packages $(ARGS)

test-long: ## The long trials. TIMES multiplies their seeds and sizes; PKG picks packages; ARGS takes flags of go test.
	status=0; for packages in $(if $(PKG),'$(PKG)',$(TURNS)); do \
		TANDEM_TEST_LONG=$(TIMES) go test -run '^TestLong' -count 1 -vet=off -timeout $$((35 * $(TIMES)))m $$packages $(ARGS) || status=1; \
	done; exit $$status

test-update: ## The long trials with the last release, whose commands it builds from git. RELEASE names another commit.
	commands=$$(.ci/release $(RELEASE)) && TANDEM_TEST_LONG=1 go test ./e2e -count 1 -vet=off -timeout 35m \
		-run '^TestLong(Update|Protocol|Values_thatEarlier)' -update.from "$$commands" -update.commit '$(RELEASE)' $(ARGS)

pictures: ## Pictures of all pages of the dashboard in bin/pictures, and the manual's.
	mkdir -p bin/pictures
	TANDEM_TEST_LONG=1 go test ./e2e -run 'Dashboard_(everyPage|screenshot)' -pictures $(CURDIR)/bin/pictures -screenshot $(CURDIR)/docs/dashboard.png

conformance: ## What the tests and the long trials prove, scenario by scenario.
	TANDEM_TEST_LONG=1 GOFLAGS="$$GOFLAGS -timeout=30m" go run ./tools/conformance $(ARGS)

mcp-conformance: ## The official suite of MCP, against a gateway. It needs Node.js 22.
	go test ./internal/gateway/mcpserver/integration -count 1 -v -run Conformance -conformance "npx --yes $(MCPSUITE)"

tools: ## What lint and the tests of the chart need.
	.ci/tools

backends: ## An OpenTelemetry Collector and Jaeger, for the test that sends traces through them.
	e2e/backends.sh

bench: ## Beside raw nats.go, in one run; quote the ratios; ARGS=-quick for a first look.
	go test -run '^$$' -bench . -count 5 -timeout 1h ./tools/bench $(ARGS)

soak: ## PKG N times, with the race detector and random yields; what fails is kept in soak/. With SEEDS, as root: so many fault histories for each store, with one and with three servers; ARGS takes the flags -history.*.
ifdef SEEDS
	TANDEM_TEST_LONG=$(SEEDS) go test ./e2e -run '^TestLongHistory$$' -v -count 1 -timeout 0 -parallel 1 -history.seed 1 \
		-history.stores embedded,postgres -history.servers 1,3 -history.duration 45s -history.whole -history.prefetch -history.runs 2000 $(ARGS)
else
	go run ./tools/soak -n $${N:-100} $${PKG:-./cluster}
endif

fuzz: ## Each fuzz target for FUZZTIME.
	@for pkg in $$(go list ./...); do \
		for f in $$(go test -list '^Fuzz' $$pkg | grep ^Fuzz); do \
			go test -run '^$$' -fuzz "^$$f$$" -fuzztime $${FUZZTIME:-30s} $$pkg || exit 1; \
		done; \
	done

image: ## An OCI archive for amd64 and arm64, without Docker; the Dockerfile is for who has it.
	go run -C tools/image . -C ../.. -o $${OUT:-tandem.tar} -name docker.io/library/tandem:$(VERSION) ./cmd/tandem ./cmd/shim

version: ## Print the version.
	@echo $(VERSION)

dist: ## All files of a release, in dist/; without Docker. PLATFORMS=linux/amd64 builds for one platform.
	tools/dist/build $(VERSION) $(PLATFORMS)

e2e-dist: ## Install what make dist has built, and run it; as root, on Linux with dpkg and systemd-nspawn.
	.ci/tools helm
	go test -count 1 -v -vet=off -timeout 30m -run TestDist ./e2e -dist $(CURDIR)/dist $(ARGS)

e2e-k8s: ## The chart on a real Kubernetes of its own; as root. ARGS=-run=Load for some of it.
	e2e/k8s/run.sh $(ARGS)

e2e-ops: ## Closed ports, alerts in Prometheus, units in a booted systemd; as root.
	.ci/tools helm
	PATH="$(TOOLS):$$PATH" go test -count 1 -v -timeout 30m -run TestOperator ./e2e -operator $(ARGS)
