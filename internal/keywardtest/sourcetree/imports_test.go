package sourcetree

import (
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestImportsHaveOneDirection looks at each folder of the tree as a house whose rooms are its subfolders and its own package. If a room
// imports another, then the other does not import it, also not through further rooms.
func TestImportsHaveOneDirection(t *testing.T) {
	t.Parallel()
	for folder, rooms := range imports(t) {
		for room := range rooms {
			if way := path(rooms, room, room, nil); way != nil {
				t.Errorf("imports in %s go round in a circle: %s", folder, strings.Join(way, " -> "))
				break
			}
		}
	}
}

// imports returns, for each folder, which of its rooms import which others. Packages that only tests use do not count.
func imports(t *testing.T) map[string]map[string][]string {
	t.Helper()
	out := goList(t, "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./cmd/keyward", "./cmd/keyward-device")
	all := make(map[string]map[string][]string)
	for line := range strings.Lines(out) {
		packages := strings.Fields(line)
		from := packages[0]
		if !strings.HasPrefix(from, "keyward/") {
			continue
		}
		if strings.HasSuffix(from, "test") || strings.Contains(from, "/keywardtest/") {
			t.Errorf("the program contains %s, which is for tests", from)
		}
		for _, to := range packages[1:] {
			if strings.HasPrefix(to, "keyward/") {
				folder, room, other := meet(from, to)
				if all[folder] == nil {
					all[folder] = make(map[string][]string)
				}
				all[folder][room] = append(all[folder][room], other)
			}
		}
	}
	return all
}

// meet returns the smallest folder that contains both packages, and the room of each.
func meet(from, to string) (folder, room, other string) {
	a, b := strings.Split(from, "/"), strings.Split(to, "/")
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	roomOf := func(parts []string) string {
		if len(parts) == n {
			return "the package itself"
		}
		return parts[n]
	}
	return strings.Join(a[:n], "/"), roomOf(a), roomOf(b)
}

// path returns a way from one room to another along imports, or nil.
func path(rooms map[string][]string, from, to string, seen map[string]bool) []string {
	if seen == nil {
		seen = make(map[string]bool)
	}
	for _, next := range rooms[from] {
		if next == to {
			return []string{from, to}
		}
		if !seen[next] {
			seen[next] = true
			if way := path(rooms, next, to, seen); way != nil {
				return append([]string{from}, way...)
			}
		}
	}
	return nil
}

// TestDrawing checks that the drawing in doc.go has each folder in internal/, above those that it imports.
func TestDrawing(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	place := make(map[string]int)
	for n, line := range strings.Split(string(text), "\n") {
		if drawn, ok := strings.CutPrefix(line, "//\t"); ok {
			place[strings.Fields(drawn)[0]] = n
		}
	}
	entries, err := fs.ReadDir(sources, "internal")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if place[e.Name()] == 0 {
			t.Errorf("doc.go does not draw internal/%s", e.Name())
		}
	}
	for room, others := range imports(t)["keyward/internal"] {
		for _, other := range others {
			if place[room] > place[other] {
				t.Errorf("doc.go draws %s below %s, which it imports", room, other)
			}
		}
	}
}

// TestKeywardLoadsNoLibrary checks that only keyward-device imports purego, which makes a program need glibc.
func TestKeywardLoadsNoLibrary(t *testing.T) {
	t.Parallel()
	for program, want := range map[string]bool{"./cmd/keyward": false, "./cmd/keyward-device": true} {
		if got := strings.Contains(goList(t, "-deps", program), "/purego\n"); got != want {
			t.Errorf("%s imports purego: %v", program, got)
		}
	}
}

// TestKeywardHasNoEtcd checks that third_party/etcd replaces etcd 3.3, whose logger opens a socket when a program starts.
func TestKeywardHasNoEtcd(t *testing.T) {
	t.Parallel()
	const format = `{{with .Module}}{{if not .Replace}}{{$.ImportPath}}{{end}}{{end}}`
	for _, name := range strings.Fields(goList(t, "-deps", "-f", format, "./cmd/keyward", "./cmd/keyward-device")) {
		if strings.HasPrefix(name, "github.com/coreos/") {
			t.Errorf("the program contains %s", name)
		}
	}
}

// TestQuickTestsNeedOnlyGo checks that tests without the build tag long use neither PostgreSQL nor mounts. CI would not notice: it has both.
func TestQuickTestsNeedOnlyGo(t *testing.T) {
	t.Parallel()
	const format = `{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}}`
	for line := range strings.Lines(goList(t, "-f", format, "./...")) {
		packages := strings.Fields(line)
		for _, imported := range packages[1:] {
			if strings.HasSuffix(imported, "/postgrestest") || strings.HasSuffix(imported, "/disktest") {
				t.Errorf("a test of %s imports %s; move it to a file with //go:build long", packages[0], imported)
			}
		}
	}
}

func goList(t *testing.T, args ...string) string {
	t.Helper()
	list := exec.Command("go", append([]string{"list"}, args...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// commandLibraries are the packages in internal/command that groups of commands may import.
var commandLibraries = []string{
	"cli", "target", "daemon", "backupchoice", "hsmadmin", "cloudhsmcli", "clusters", "login", "completion", "prompt",
	"flagvalue",
}

// TestCommandGroupsAreIndependent checks that only package command imports a group of commands.
func TestCommandGroupsAreIndependent(t *testing.T) {
	t.Parallel()
	for room, others := range imports(t)["keyward/internal/command"] {
		for _, other := range slices.Compact(slices.Sorted(slices.Values(others))) {
			if room != "the package itself" && !slices.Contains(commandLibraries, other) {
				t.Errorf("command/%s imports the group command/%s; move what they share to a library", room, other)
			}
		}
	}
}
