//go:build long

package main

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// These tests release a small program that has keyward's layout. The tests in e2e/install release keyward itself.

// TestMain runs the command if a test starts its own program.
func TestMain(m *testing.M) {
	if os.Getenv("BE_RELEASE") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

type repository struct {
	*testing.T
	dir, out string
}

func newRepository(t *testing.T) repository {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("Debian packages are built on Linux")
	}
	t.Parallel()
	r := repository{t, t.TempDir(), filepath.Join(t.TempDir(), "release")}
	for _, name := range append([]string{"LICENSE", "tools/go.mod", "tools/go.sum", consoleLock, consoleLicenses}, consoleEntries...) {
		r.write(name, r.read("../../"+name))
	}
	r.write("go.mod", "module keyward\ngo 1.26\nrequire example.com/library v1.0.0\nreplace example.com/library => ./library\n")
	r.write("library/go.mod", "module example.com/library\n")
	r.write("library/LICENSE", r.read("../../LICENSE"))
	r.write("library/library.go", "package library\nfunc Used() {}\n")
	r.write("cmd/keyward/main.go", "package main\nimport \"os\"\nfunc main() { os.Stdout.WriteString(\"  up  Start.\\n\") }\n")
	r.write("cmd/keyward-device/main.go", "package main\nimport \"example.com/library\"\nfunc main() { library.Used() }\n")
	r.write(librarySource+"/compile_flags.txt", "-shared\n")
	r.write(librarySource+"/library.c", "int answer;\n")
	r.write("charts/keyward/Chart.yaml", r.read("../../charts/keyward/Chart.yaml"))
	r.git("init")
	r.setRelease("0.5.0", "not released yet")
	return r
}

func (r repository) read(path string) string {
	r.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	return string(text)
}

func (r repository) write(name, text string) {
	r.Helper()
	path := filepath.Join(r.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		r.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		r.Fatal(err)
	}
}

// git gives all commits the same time, as a rebase does.
func (r repository) git(args ...string) {
	r.Helper()
	git := exec.Command("git", append([]string{"-C", r.dir, "-c", "user.name=Test", "-c", "user.email=test@example.com"}, args...)...)
	git.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "GIT_COMMITTER_DATE=2026-01-01T00:00:00Z")
	if out, err := git.CombinedOutput(); err != nil {
		r.Fatalf("git %s: %v\n%s", args, err, out)
	}
}

func (r repository) setRelease(number, date string) {
	r.Helper()
	r.write("internal/base/version/version.go", "package version\nconst Release = \""+number+"\"\n")
	r.write("CHANGELOG.md", "## "+number+" ("+date+")\n")
	r.git("add", ".")
	r.git("commit", "--message", "Change the release")
}

func (r repository) release(flags ...string) (string, error) {
	tool := exec.Command(os.Args[0], append([]string{"-source", r.dir, "-out", r.out, "-targets", "linux/" + runtime.GOARCH}, flags...)...)
	tool.Env = append(os.Environ(), "BE_RELEASE=1")
	out, err := tool.CombinedOutput()
	return string(out), err
}

// succeeds checks that the release is built, and that the output and the file with its status contain a text.
func (r repository) succeeds(want string, flags ...string) {
	r.Helper()
	out, err := r.release(flags...)
	if err != nil || !strings.Contains(out, want) || !strings.Contains(r.read(filepath.Join(r.out, "STATUS.txt")), want) {
		r.Fatalf("%v, want success and %q:\n%s", err, want, out)
	}
}

// fails checks that the command fails with a text, and writes nothing.
func (r repository) fails(want string, flags ...string) {
	r.Helper()
	r.out = filepath.Join(r.TempDir(), "release")
	out, err := r.release(flags...)
	if _, missing := os.Stat(r.out); err == nil || missing == nil || !strings.Contains(out, want) {
		r.Errorf("%v, want a failure with %q and no files:\n%s", err, want, out)
	}
}

// TestOrderOfVersions checks that dpkg sorts each build above the one before it.
func TestOrderOfVersions(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("dpkg is not installed: apt-get install dpkg")
	}
	r, last := newRepository(t), "0.4.0"
	next := func(status string) {
		t.Helper()
		r.succeeds(status)
		out, err := exec.Command("sh", "-c", `dpkg-deb --field "$0"/*.deb Version`, r.out).Output()
		version := strings.TrimSpace(string(out))
		if err != nil || exec.Command("dpkg", "--compare-versions", last, "lt", version).Run() != nil {
			t.Fatalf("%q does not sort above %s: %v", version, last, err)
		}
		last = version
	}
	next("is a development build")
	for range 9 {
		r.git("commit", "--allow-empty", "--message", "Change nothing")
	}
	next("keyward 0.5.0-dev.10.g")
	r.git("tag", "v0.5.0")
	r.fails("commit the date")
	r.setRelease("0.5.0", "2026-01-01")
	r.fails("an earlier commit is the release 0.5.0")
	r.git("tag", "--force", "v0.5.0")
	r.write("untracked", "")
	next(".modified (commit ")
	r.git("clean", "--force")
	if next("is a release."); last != "0.5.0" {
		t.Errorf("the release has the version %s", last)
	}
	r.setRelease("0.6.0", "not released yet")
	next("keyward 0.6.0-dev.12.g")

	shallow := t.TempDir()
	r.git("clone", "--depth=1", "file://"+r.dir, shallow)
	r.succeeds("keyward 0.6.0-dev.0.g", "-source", shallow)

	r.setRelease("0.9.0", "2026-01-01")
	r.git("tag", "v0.9.0")
	next("is a release.")
	r.setRelease("0.10.0", "not released yet")
	next("keyward 0.10.0-dev.14.g")
}

func TestMissingLicenses(t *testing.T) {
	r := newRepository(t)
	r.write(consoleLicenses, strings.Replace(r.read("../../"+consoleLicenses), "==> crelt/", "==> other/", 1))
	r.fails("the console's library crelt has no known license")
	r.write("library/LICENSE", "All rights reserved.\n")
	r.fails("keyward/library (devel) has no known license")
	r.git("rm", "--force", "library/LICENSE")
	r.write("library/NOTICE", r.read("../../LICENSE"))
	r.fails("keyward/library (devel) has no known license")
}

func TestWrongKey(t *testing.T) {
	if _, err := exec.LookPath("cosign"); err != nil {
		t.Skip("cosign is not installed; make long-tests installs it")
	}
	newRepository(t).fails("signing SHA256SUMS with cosign", "-key", filepath.Join(t.TempDir(), "missing.key"))
}

func TestVulnerabilities(t *testing.T) {
	r, database := newRepository(t), vulnerabilities(t, "Getuid")
	r.succeeds("govulncheck found no call of vulnerable Go code", "-vulndb", database.URL)
	r.write("library/library.go", "package library\nimport \"os\"\nfunc Used() { os.Getuid() }\n")
	r.fails("GO-2026-0001", "-vulndb", database.URL)
	r.fails("has the known vulnerabilities above", "-vulndb", database.URL, "-only-vulncheck")
	r.fails("govulncheck for linux/", "-vulndb", "file://"+r.dir+"/missing")

	r.succeeds("NOT checked for known vulnerabilities: the check was turned off")
	r.succeeds("404 Not Found", "-vulndb", database.URL+"/elsewhere")
	database.Close()
	const unreachable = "NOT checked for known vulnerabilities: govulncheck's database cannot be reached"
	r.succeeds(unreachable, "-vulndb", database.URL)
	r.fails(unreachable, "-vulndb", database.URL, "-only-vulncheck")
}

// vulnerabilities serves a database (https://go.dev/security/vuln/database) in which a function of the package os is vulnerable.
func vulnerabilities(t *testing.T, function string) *httptest.Server {
	const modified = `"modified": "2026-01-01T00:00:00Z"`
	files := map[string]string{
		"/index/db.json.gz":      `{` + modified + `}`,
		"/index/modules.json.gz": `[{"path": "stdlib", "vulns": [{"id": "GO-2026-0001", ` + modified + `}]}]`,
		"/ID/GO-2026-0001.json.gz": fmt.Sprintf(`{"id": "GO-2026-0001", %s, "summary": "An example", "database_specific": {}, "affected": [{
			"package": {"name": "stdlib", "ecosystem": "Go"}, "ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}]}],
			"ecosystem_specific": {"imports": [{"path": "os", "symbols": [%q]}]}}]}`, modified, function),
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if files[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		packed := gzip.NewWriter(w)
		_, _ = io.WriteString(packed, files[r.URL.Path]) // the client reports a broken answer
		_ = packed.Close()
	}))
	t.Cleanup(server.Close)
	return server
}
