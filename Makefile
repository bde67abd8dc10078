# Shortcuts for common tasks. Tests also run without make: `go test -timeout 30m ./...`.

.PHONY: build test race installations sequential fips lint clients newest-sdk replacements bench faults ci release console-vendor console-check console-bench console-screenshots

build: ## one static binary, dist/keyward
	CGO_ENABLED=0 go build -trimpath -o dist/keyward ./cmd/keyward

test:
	go test -timeout 30m ./...

# The race detector skips SQLite, which is C translated to Go with its data outside Go's heap, and the core of Go's
# cryptography. Checking them tripled the processor time of tests that use the database. It also skips password hashing (package stretch). pgconn
# and go-jose compile the same generic function, and the linker keeps one of the copies. The YAML parser, which starts no goroutines, needs
# several times as long with the race detector for the long files that tests let it refuse.
RACEFLAGS = -race \
	-gcflags=modernc.org/sqlite/lib=-race=false \
	-gcflags=modernc.org/libc/...=-race=false \
	-gcflags=modernc.org/memory=-race=false \
	-gcflags=crypto/internal/fips140/...=-race=false \
	-gcflags=crypto/pbkdf2=-race=false \
	-gcflags=keyward/internal/base/stretch=-race=false \
	-gcflags=github.com/jackc/pgx/v5/pgconn=-race=false \
	-gcflags=github.com/go-jose/go-jose/v4=-race=false \
	-gcflags=go.yaml.in/yaml/v4/...=-race=false

# Programs with the race detector would sleep for a second before they exit.
export GORACE = atexit_sleep_ms=0

# These tests compute for long, and the race detector makes them several times as slow. Other tests of their packages look for races.
SEQUENTIAL = ^(TestAsAList|TestRepeatedValues|TestTenThousand)$$

# The tests of these packages are only clients of keyward's processes. Races are looked for in those (keywardtest.Options.Race).
OUTSIDE = ./e2e $(addprefix ./e2e/,console install nodes machines runbooks drill matrix releases seeds recorded)

# These packages often wait. They run first, so that no processor is idle at the end.
WAITING = ./e2e/... ./internal/services/cloudhsm/fleet ./internal/hsm/hsmnode ./internal/server ./internal/storage/postgres

race: ## tests with the race detector; without vet, which is part of lint
	go test -vet=off $(RACEFLAGS) -timeout 30m -skip '$(SEQUENTIAL)' $$(go list $(WAITING) ./... | grep -vxF "$$(go list $(OUTSIDE))")

installations: ## the packages that race leaves out; one more at a time than processors, because they wait
	CGO_ENABLED=0 go test -vet=off -p $$(($$(nproc) + 1)) -timeout 30m $(OUTSIDE)

race installations: export KEYWARD_RACEFLAGS = $(RACEFLAGS)

sequential: ## the long tests that race leaves out
	CGO_ENABLED=0 go test -vet=off -run '$(SEQUENTIAL)' ./internal/seed ./internal/storage/journal ./internal/services/kms/keyspec

DISK = $(TMPDIR)
fips: ## the tests of what encrypts, with approved cryptography only; DISK is their temporary folder
	TMPDIR=$(DISK) CGO_ENABLED=0 GODEBUG=fips140=on go test -vet=off -timeout 30m ./internal/base/xaes ./internal/hsm/hsmstate ./internal/hsm/hsmnode ./internal/base/rootkey/... ./internal/services/kms/...

# Without cgo, like the program, so that Go compiles the packages once for all.
lint: dist/staticcheck
	test -z "$$(gofmt -l . | tee -a /dev/stderr)"
	CGO_ENABLED=0 go vet ./...
	CGO_ENABLED=0 dist/staticcheck ./...
	go -C tools vet ./...
	cd tools && ../dist/staticcheck ./...

dist/staticcheck: tools/go.mod
	go build -C tools -o ../dist/staticcheck honnef.co/go/tools/cmd/staticcheck

clients: dist/staticcheck ## test sops, cosign, AWS SDKs and other clients; needs Node.js
	npm ci --prefix conformance/js --ignore-scripts --no-audit --no-fund
	go -C conformance/clients tool -n sops
	go -C conformance/clients tool -n cosign
	go -C conformance vet ./...
	cd conformance && ../dist/staticcheck ./...
	go -C conformance test -count=1 -timeout 20m ./...

# The modules of AWS's SDK for the services that keyward serves.
SDK = $(addprefix github.com/aws/aws-sdk-go-v2/service/,cloudhsmv2 cloudtrail ec2 iam kms resourcegroupstaggingapi sts)
newest-sdk: ## call all operations with the newest SDK, and list what is new in it; changes nothing in go.mod
	mkdir -p dist
	cp conformance/go.mod dist/newest.mod
	cp conformance/go.sum dist/newest.sum
	go -C conformance get -modfile=../dist/newest.mod $(addsuffix @latest,$(SDK))
	go -C conformance test -modfile=../dist/newest.mod -tags newest -count=1 -v ./newest

replacements: ## 100 replacements of HSMs under load for each size of cluster, after 20,000 simulated schedules
	go test ./internal/services/cloudhsm -run TestSchedules -count=1 -timeout 30m -args -schedules=20000
	KEYWARD_REPLACEMENTS=100 go test ./internal/services/cloudhsm/fleet -run TestReplacements -v -count=1 -timeout 60m

bench: ## measure the ratios of docs/performance.md
	go test ./e2e/bench -run '^$$' -bench . -benchtime 3s

SEED = 1
OF = Faults
FOR = 5m
WITHOUT =
faults: dist/faults.test ## inject faults into an installation under load; SEED and FOR choose the run, OF=Nodes or OF=Machines the installation
	dist/faults.test -test.v -test.run Test$(OF) -seed $(SEED) -for $(FOR) -without "$(WITHOUT)"

.PHONY: dist/faults.test release
dist/faults.test:
	go test -c -o $@ ./e2e/faults

ci:
	.ci/run

TARGETS = linux/amd64,linux/arm64,darwin/amd64,darwin/arm64
release: ## archives, Debian packages and container images in dist/release; TARGETS chooses the systems
	go build -C tools -o ../dist/release-tool ./release
	dist/release-tool -targets $(TARGETS)

console-vendor: ## bundle the console's libraries, whose versions are in e2e/console/package-lock.json
	npm ci --prefix e2e/console --ignore-scripts --no-audit --no-fund
	cd e2e/console && npx esbuild preact=vendor.js codemirror=codemirror.js --bundle --format=esm --minify --target=es2022 --legal-comments=none --outdir=../../internal/console/web/vendor
	cd e2e/console/node_modules && tail -n +1 preact/LICENSE htm/LICENSE @codemirror/*/LICENSE @lezer/*/LICENSE @marijn/*/LICENSE crelt/LICENSE style-mod/LICENSE w3c-keyname/LICENSE >../../../internal/console/web/vendor/LICENSES

console-check: ## types of the console's scripts and templates
	node e2e/console/check.js

console-bench: ## what the console costs browsers and the server, beside its budgets; KEYWARD_BUSY_MINUTES=10 for long visits
	go test ./e2e/console -run '^$$' -bench Console -benchtime 1x

console-screenshots: ## pictures of all pages of the console, in dist/screenshots; the README has two of them
	KEYWARD_SCREENSHOTS=$(CURDIR)/dist/screenshots go test ./e2e/console -count=1
	cp dist/screenshots/key-store-failed-light-1400.png docs/pictures/key-store.png
	cp dist/screenshots/key-policy-default-light-1400.png docs/pictures/key.png
