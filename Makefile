# Shortcuts for common tasks; `make help` lists them. The quick tests need no make: `go test ./...`.

SHELL = bash
.SHELLFLAGS = -o pipefail -c

# Go compiles every package again for each setting of cgo and -trimpath. Most targets therefore keep your settings, and reuse what
# `go build` and `go test` have compiled. These ones use a release's settings, like .ci/run and .ci/gate.
build exhaustive bench: export GOFLAGS += -trimpath
build exhaustive bench: export CGO_ENABLED = 0

.PHONY: build library help static test check race site suite long-tests exhaustive lint newest-sdk replacements bench faults ci release
.PHONY: console-vendor console-check console-bench console-screenshots dist/faults.test mutations

build: ## one static binary, dist/keyward; keyward-device; and on Linux with a C compiler the PKCS #11 library
	go build -o dist/ ./cmd/keyward ./cmd/keyward-device
	@if [[ $$(uname) == Linux ]] && $(CC) -E -D_GNU_SOURCE -include spawn.h - </dev/null 2>/dev/null | grep addclosefrom_np >/dev/null; then $(MAKE) --no-print-directory library; \
	else echo 'Left out libkeyward-pkcs11.so, which needs Linux, glibc 2.34 and a C compiler. p11-kit can replace it: docs/hsms/pkcs11.md'; fi

LIBRARY = @cmd/libkeyward-pkcs11/compile_flags.txt cmd/libkeyward-pkcs11/*.c
library: ## the PKCS #11 library, dist/libkeyward-pkcs11.so
	mkdir -p dist
	$(CC) $(LIBRARY) $(CFLAGS) -o dist/libkeyward-pkcs11.so

help: ## list these targets
	@sed -nE 's/^([a-z-]+):.*## (.*)/\1\t\2/p' Makefile | expand -t 22

static: build ## check that dist/keyward loads no shared library
	@said=$$(LC_ALL=C ldd dist/keyward 2>&1); echo "$$said"; [[ $$said == *'not a dynamic executable'* ]]

test: ## the quick tests, which need only Go
	go test ./...

check: lint test ## what contributors run: lint, the quick tests and the generated pages; needs Go, GCC and no root
	go test -tags long ./e2e/matrix ./e2e/recorded

race: ## the race detector on the quick tests of the packages that the core runs with it; needs GCC and no root
	.ci/gate race

site: export PATH := $(PATH):$(CURDIR)/dist/mkdocs/bin
site: export NO_MKDOCS_2_WARNING = 1
site: ## the manual as a site with search, in dist/site; needs Material for MkDocs, and fails at a broken link
	rm -rf dist/pages
	mkdir -p dist/pages
	cp -R *.md LICENSE docs dist/pages
	tar -c --exclude node_modules --exclude __pycache__ examples | tar -x -C dist/pages
	mkdocs build

suite: ## the long tests of one suite of .ci/suites.txt, as in NAME=core; installs what they need
	@[[ '$(NAME)' ]] || { echo "Name a suite, as in: make suite NAME=core. The suites are:" $$(.ci/gate list) >&2; exit 2; }
	.ci/install $(NAME)
	.ci/gate run $(NAME)

long-tests: ## the core and all suites
	$(MAKE) suite NAME=all

ONLY =
mutations: ## check that tests detect the broken rules in .ci/mutations; ONLY selects subjects or mutations
	.ci/gate mutations $(ONLY)

exhaustive: export PATH := $(CURDIR)/dist/conda/bin:$(PATH):/usr/sbin
exhaustive: ## all cases of the tests of which the suites run a sample; before a release
	.ci/install
	.ci/gate list >/dev/null
	go test -json -tags long ./e2e/doctor -count=1 -timeout 60m -run 'TestPairs|TestFixWithoutShell' -args -all-pairs -all-fixes | dist/gate report
	go test -json -tags long ./e2e/machines -count=1 -timeout 60m -parallel 4 -args -full | dist/gate report

lint: dist/staticcheck ## gofmt, vet and staticcheck, in all modules, and GCC's analyzer
	gcc $(LIBRARY) -fanalyzer -o /dev/null
	unformatted=$$(gofmt -l cmd conformance e2e examples/go internal third_party tools *.go) && ! grep . <<<"$$unformatted"
	go vet -tags long ./...
	dist/staticcheck -tags long ./...
	cd tools && go vet -tags long ./... && ../dist/staticcheck -tags long ./...
	cd conformance && unset CGO_ENABLED && go vet ./... && ../dist/staticcheck ./...

# It must be built with the Go whose library it reads.
.PHONY: dist/staticcheck
dist/staticcheck:
	go build -C tools -o ../$@ honnef.co/go/tools/cmd/staticcheck

# The modules of AWS's SDK for the services that keyward serves.
SDK = $(addprefix github.com/aws/aws-sdk-go-v2/service/,cloudhsmv2 cloudtrail ec2 iam kms organizations resourcegroupstaggingapi sts)
newest-sdk: ## call all operations with the newest SDK, and list what is new in it; changes nothing in go.mod
	mkdir -p dist
	cp conformance/go.mod dist/newest.mod
	cp conformance/go.sum dist/newest.sum
	go -C conformance get -modfile=../dist/newest.mod $(addsuffix @latest,$(SDK))
	go -C conformance test -modfile=../dist/newest.mod -tags newest -count=1 -v ./newest

replacements: ## 100 replacements of HSMs under load for each size of cluster, after 20,000 simulated schedules
	go test -tags long ./internal/services/cloudhsm -run TestSchedules -count=1 -timeout 30m -args -schedules=20000
	KEYWARD_REPLACEMENTS=100 go test -tags long ./internal/services/cloudhsm/fleet -run TestReplacements -v -count=1 -timeout 60m

BENCH = Realistic|Encrypt|Sign
ROUNDS = 20
bench: export PATH := $(PATH):$(CURDIR)/dist/conda/bin
bench: ## the benchmarks of e2e/bench/README.md, with data in /var/tmp; KEYWARD_BASELINE=PROGRAM adds another version
	TMPDIR=/var/tmp go test -tags long ./e2e/bench -run '^$$' -bench '^Benchmark($(BENCH))$$' -benchtime $(ROUNDS)x -timeout 1h

SEED = 1
OF = Faults
FOR = 5m
WITHOUT =
faults: dist/faults.test ## inject faults into an installation under load; SEED and FOR choose the run, OF=Nodes or OF=Machines the installation
	dist/faults.test -test.v -test.run Test$(OF) -seed $(SEED) -for $(FOR) -without "$(WITHOUT)"

dist/faults.test:
	go test -tags long -c -o $@ ./e2e/faults

ci: ## everything that must pass before a change lands
	.ci/run

# Releases have the newest Go's security fixes. go.mod names an older Go, so that other builds download no toolchain.
RELEASE_GO = go1.27.3
release release-check vulncheck: export GOTOOLCHAIN = $(RELEASE_GO)

release-check: ## all tests, with the Go that builds releases; continues an interrupted run
	.ci/run all

TARGETS = linux/amd64,linux/arm64,darwin/amd64,darwin/arm64
SIGN_KEY =
VULNDB ?= https://vuln.go.dev
release: dist/release-tool ## archives, Debian packages, images and SBOMs in dist/release; TARGETS chooses the systems, SIGN_KEY cosign's key
	dist/release-tool -targets $(TARGETS) -key '$(SIGN_KEY)' -vulndb '$(VULNDB)'

vulncheck: dist/release-tool ## govulncheck for TARGETS; fails at a finding, or if the database VULNDB cannot be reached
	dist/release-tool -only-vulncheck -targets $(TARGETS) -vulndb '$(VULNDB)'

.PHONY: release-check vulncheck dist/release-tool
dist/release-tool:
	go build -C tools -o ../$@ ./release

e2e/console/node_modules/.package-lock.json: e2e/console/package-lock.json
	npm ci --prefix e2e/console --ignore-scripts --no-audit --no-fund

console-vendor: e2e/console/node_modules/.package-lock.json ## bundle the console's libraries, whose versions are in its package-lock.json
	cd e2e/console && npx esbuild preact=vendor.js codemirror=codemirror.js diff=diff.js fflate=fflate.js xlsx=xlsx.js --bundle --format=esm --minify --target=es2022 --legal-comments=none --outdir=../../internal/console/web/vendor
	cd e2e/console/node_modules && tail -n +1 preact/LICENSE htm/LICENSE @codemirror/*/LICENSE @lezer/*/LICENSE @marijn/*/LICENSE crelt/LICENSE style-mod/LICENSE w3c-keyname/LICENSE diff/LICENSE fflate/LICENSE write-excel-file/LICENSE >../../../internal/console/web/vendor/LICENSES

console-check: ## types of the console's scripts and templates
	node e2e/console/check.js

console-bench: ## what the console costs browsers and the server, beside its budgets; KEYWARD_BUSY_MINUTES=10 for long visits
	go test -tags long ./e2e/console -run '^$$' -bench Console -benchtime 1x -v

console-screenshots: ## pictures of all pages of the console, in dist/screenshots; the docs have two of them
	KEYWARD_SCREENSHOTS=$(CURDIR)/dist/screenshots go test -tags long ./e2e/console -count=1
	cp dist/screenshots/key-store-failed-light-1400.png docs/pictures/key-store.png
	cp dist/screenshots/key-policy-default-light-1400.png docs/pictures/key.png
