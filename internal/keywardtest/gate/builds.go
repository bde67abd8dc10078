package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// The builds of rows.
const (
	plain = "plain"
	race  = "race"
	fips  = "fips"
)

// build is a way to compile and run tests.
type build struct {
	flags  []string
	env    []string
	onDisk bool // temporary files are on a real disk
}

var builds = map[string]build{
	plain: {},
	race:  {flags: raceFlags, env: []string{"CGO_ENABLED=1", generalAllocator}},
	fips:  {env: []string{"GODEBUG=fips140=on"}, onDisk: true},
}

// generalAllocator is needed for the packages that raceFlags exempts. From Go 1.27 on, they would allocate small objects without
// telling the race detector, which then reports races with the objects that had those addresses before.
const generalAllocator = "GOEXPERIMENT=nosizespecializedmalloc"

var raceFlags = []string{
	"-race",
	// SQLite is C translated to Go, with its data outside Go's heap. Checking it and the core of Go's cryptography triples the processor
	// time of tests that use the database.
	"-gcflags=modernc.org/sqlite/lib=-race=false",
	"-gcflags=modernc.org/libc/...=-race=false",
	"-gcflags=modernc.org/memory=-race=false",
	"-gcflags=crypto/internal/fips140/...=-race=false",
	"-gcflags=crypto/pbkdf2=-race=false",
	"-gcflags=keyward/internal/base/crypto/stretch=-race=false",
	// These two compile the same generic function, and the linker keeps one of the copies.
	"-gcflags=github.com/jackc/pgx/v5/pgconn=-race=false",
	"-gcflags=github.com/go-jose/go-jose/v4=-race=false",
	// The YAML parser starts no goroutines, and would need several times as long for the long files that tests let it refuse.
	"-gcflags=go.yaml.in/yaml/v4/...=-race=false",
}

// runner runs the jobs of one run.
type runner struct {
	self      string // this program
	temporary string // a directory, in memory if possible

	env []string // additional environment variables for go
}

func newRunner() (r runner, err error) {
	r.self, err = os.Executable()
	if err != nil {
		return r, err
	}
	r.temporary, err = os.MkdirTemp(memoryDirectory(), "ci")
	if err != nil {
		return r, err
	}
	if err := os.Chmod(r.temporary, 0o777|os.ModeSticky); err != nil { // PostgreSQL runs as another user
		return r, err
	}
	return r, os.Mkdir(r.programs(), 0o755)
}

// programs is the directory in which tests share the programs that they build (internal/keywardtest/build.go).
func (r runner) programs() string { return filepath.Join(r.temporary, "programs") }

// memoryDirectory returns a large directory in memory from which programs can run, or "". Tests write gigabytes of databases and programs
// that live for seconds. In memory, no test waits for another one's sync.
func memoryDirectory() string {
	const (
		dir    = "/dev/shm"
		needed = 8 << 30
		noExec = 8 // ST_NOEXEC in statfs(2)
	)
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil || s.Flags&noExec != 0 || s.Bavail*uint64(s.Bsize) < needed {
		return ""
	}
	return dir
}

// goCommand returns a command of go for packages of one module and build.
func (r runner) goCommand(buildName, root, verb string, args ...string) *exec.Cmd {
	b := builds[buildName]
	command := exec.Command("go", slices.Concat([]string{verb, "-tags", "long"}, b.flags, args)...)
	command.Dir = root
	command.Env = append(os.Environ(),
		"KEYWARD_PROGRAMS="+r.programs(),
		"GORACE=atexit_sleep_ms=0", // or programs would sleep for a second before they exit
	)
	if root == "conformance" { // whose clients of PKCS #11 need C
		command.Env = append(command.Env, "CGO_ENABLED=1")
	} else {
		command.Env = append(command.Env, "CGO_ENABLED=0")
	}
	if root == "." && buildName != fips {
		command.Env = append(command.Env, "KEYWARD_RACEFLAGS="+strings.Join(raceFlags, " ")) // for keywardtest.Options.Race
	}
	if !b.onDisk {
		command.Env = append(command.Env, "TMPDIR="+r.temporary)
	}
	command.Env = slices.Concat(command.Env, b.env, r.env)
	return command
}

// compile compiles the packages of jobs without linking them. Otherwise parallel commands would each compile the shared packages.
func (r runner) compile(jobs []job) error {
	type group struct{ build, root string }
	groups := map[group][]string{}
	for _, j := range jobs {
		root, relative := module(j.target)
		groups[group{j.build, root}] = append(groups[group{j.build, root}], relative)
	}
	for g, packages := range groups {
		list := r.goCommand(g.build, g.root, "list", append([]string{"-export", "-test", "-f", "{{/* nothing */}}"}, packages...)...)
		if out, err := list.CombinedOutput(); err != nil {
			return fmt.Errorf("compiling the tests: %w\n%s", err, out)
		}
	}
	return nil
}

// testCommand returns the command that runs a job's tests.
func (r runner) testCommand(j job) *exec.Cmd {
	root, relative := module(j.target)
	// `make lint` runs vet. Go would reuse results although a program that the test builds has changed.
	args := []string{"-json", "-vet=off", "-count=1", "-timeout=30m", fmt.Sprintf("-exec='%s' measure", r.self)}
	if j.pace == waits {
		args = append(args, "-parallel=8")
	}
	return r.goCommand(j.build, root, "test", append(args, "-run="+pattern(j.tests), "-skip="+pattern(j.skip), relative)...)
}

// pattern returns the value of -run or -skip that matches exactly these tests.
func pattern(tests []string) string {
	var choices []string
	for _, test := range tests {
		choices = append(choices, "^"+strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^")+"$")
	}
	return strings.Join(choices, "|")
}
