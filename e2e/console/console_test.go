//go:build long

// Package console uses the web console in a browser. The tests are in JavaScript, and this file starts them and their installations.
package console

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/command"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// browser is Chromium without a window, which needs a third less processor time than the whole browser without one.
const browser = "chromium-headless-shell"

// withoutKeyStore has the files of tests that do not use the example key store. Its HSMs start within seconds, and need processor time.
var withoutKeyStore = []string{
	"access", "application", "clusters", "commands", "company", "dialogs", "facts", "guardrails", "harm", "keymaterial",
	"oncall", "overview", "reports", "retention", "review", "scopes", "search", "signin",
}

// TestConsole runs each file of tests with an installation of its own.
func TestConsole(t *testing.T) {
	t.Parallel()
	needBrowser(t)
	files, err := filepath.Glob("*.test.js")
	if err != nil || len(files) == 0 {
		t.Fatalf("no tests: %v", err)
	}
	reports := writeReports(t)
	for _, file := range files {
		name := strings.TrimSuffix(file, ".test.js")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := []string{"--dev"}
			if slices.Contains(withoutKeyStore, name) {
				args = append(args, "--empty")
			}
			if name == "search" {
				args = append(args, "--account", "012345678901") // spreadsheets drop a number's leading zero
			}
			var proxy *keywardtest.Proxy
			if name == "external" {
				proxy = keywardtest.NewProxy(t)
				args = slices.Concat(args, proxy.Flags(), []string{"--xks-timeout", "20s"})
			}
			i := keywardtest.Start(t, keywardtest.Options{Args: args})
			tests := node(t, i, "--test-reporter=spec", file)
			if proxy != nil {
				proxy.InitCluster(i)
				proxy.Command("create-key", "payroll")
				proxy.Up()
				tests.Env = append(tests.Env, "KEYWARD_PROXY="+proxy.Data)
			}
			tests.Env = append(tests.Env, "KEYWARD_REPORTS="+reports)
			out, err := tests.CombinedOutput()
			if strings.Contains(i.Log(), "signin=") || strings.Contains(i.Log(), "invitation") {
				t.Error("the log contains a link that signs in")
			}
			if err != nil && onlyTimeouts(string(out)) {
				wait.Late(t, "Playwright ran out of time in %s:\n%s", file, out)
			} else if err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

// onlyTimeouts reports whether each failure in the summary of node's spec reporter is a timeout of Playwright.
func onlyTimeouts(output string) bool {
	_, summary, _ := strings.Cut(output, "\n✖ failing tests:\n")
	failures := strings.Split(summary, "\n✖ ")[1:]
	// A failure begins with the test's name. The next line is the error's message.
	timeout := regexp.MustCompile(`^.*\n +[\w.]+: Timeout \d+ms exceeded`)
	return len(failures) > 0 && !slices.ContainsFunc(failures, func(f string) bool { return !timeout.MatchString(f) })
}

func TestOnlyTimeouts(t *testing.T) {
	const (
		heading = "ℹ fail 2\n\n✖ failing tests:\n"
		timeout = "\ntest at a.test.js:6:1\n✖ opens (20s)\n  locator.waitFor: Timeout 20000ms exceeded.\n  Call log:\n"
		wrong   = "\ntest at a.test.js:9:1\n✖ counts (2ms)\n  AssertionError [ERR_ASSERTION]: 1 == 2\n"
	)
	for output, want := range map[string]bool{heading + timeout + timeout: true, heading + timeout + wrong: false, heading: false, timeout: false} {
		if got := onlyTimeouts(output); got != want {
			t.Errorf("got %t for:\n%s", got, output)
		}
	}
}

// TestLongConsole repairs the drills of a CloudHSM key store on its page, and shows the machines and the grace of two nodes.
func TestLongConsole(t *testing.T) {
	t.Parallel()
	needBrowser(t)
	t.Run("drills", func(t *testing.T) {
		runAndPrint(t, node(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}), "--test-reporter=spec", "drills.js"))
	})
	t.Run("machines", func(t *testing.T) {
		nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{Machines: t.TempDir()})
		script := node(t, nodes[0], "--test-reporter=spec", "machines.js")
		script.Env = append(script.Env, "KEYWARD_DATA="+t.TempDir(), "KEYWARD_OTHER_NODE="+strconv.Itoa(nodes[1].PID()))
		runAndPrint(t, script)
	})
	t.Run("grace", func(t *testing.T) {
		nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{Args: []string{"--outage-grace", "10m"}, Outages: t.TempDir()})
		script := node(t, nodes[0], "--test-reporter=spec", "grace.js")
		script.Env = append(script.Env, "KEYWARD_DATA="+t.TempDir(), "KEYWARD_OTHER_NODE="+strconv.Itoa(nodes[1].PID()))
		runAndPrint(t, script)
	})
}

// BenchmarkConsole prints what the console costs browsers and the server, beside its budgets.
func BenchmarkConsole(b *testing.B) {
	needBrowser(b)
	for _, name := range []string{"budgets", "visits"} {
		b.Run(name, func(b *testing.B) {
			runAndPrint(b, node(b, keywardtest.Start(b, keywardtest.Options{Args: []string{"--dev"}}), name+".js"))
		})
	}
}

// runAndPrint runs a script, and prints its output as it comes.
func runAndPrint(t testing.TB, script *exec.Cmd) {
	t.Helper()
	script.Stdout, script.Stderr = os.Stdout, os.Stderr
	if err := script.Run(); err != nil {
		t.Error(err)
	}
}

// node returns a command that runs scripts against an installation.
func node(t testing.TB, i *keywardtest.Installation, args ...string) *exec.Cmd {
	t.Helper()
	chromium, err := exec.LookPath(browser)
	if err != nil {
		t.Fatal(err)
	}
	printed := filepath.Join(t.TempDir(), "commands")
	t.Cleanup(func() { checkCommands(t, printed) })
	script := exec.CommandContext(t.Context(), "node", args...)
	script.Env = append(i.Env(), "CHROMIUM="+chromium, "KEYWARD_COMMANDS="+printed)
	return script
}

// placeholder matches a word that readers would have to replace, such as FILE.
var placeholder = regexp.MustCompile(`^[A-Z][A-Z-]+$`)

// checkCommands passes the commands of keyward that pages have shown to its parser. cli.js writes the arguments of each as a line of JSON.
func checkCommands(t testing.TB, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	for line := range strings.Lines(string(text)) {
		var args []string
		if err := json.Unmarshal([]byte(line), &args); err != nil {
			t.Error(err)
		} else if err := command.CheckUsage(args); err != nil {
			t.Errorf("a page shows: keyward %s: %v", strings.Join(args, " "), err)
		}
		words := slices.Clone(args)
		if at := slices.Index(words, "--state"); at >= 0 && at+1 < len(words) {
			words[at+1] = "" // states are upper case, and the parser has checked this one
		}
		if slices.ContainsFunc(words, placeholder.MatchString) {
			t.Errorf("a page shows a placeholder: keyward %s", strings.Join(args, " "))
		}
	}
}

// writeReports writes the doctor's reports of a healthy key store and of each situation that it knows, and returns the file's path.
func writeReports(t *testing.T) string {
	t.Helper()
	var reports []diagnosis.KeyStore
	for _, world := range diagnosistest.All(t) {
		reports = append(reports, diagnosis.Diagnose(world.Facts()).KeyStores...)
	}
	text, err := json.Marshal(reports)
	path := filepath.Join(t.TempDir(), "reports.json")
	if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

// needBrowser skips the test if a tool is missing.
func needBrowser(t testing.TB) {
	t.Helper()
	if _, err := os.Stat("node_modules"); err != nil {
		t.Skip("the console's tests are not installed: npm ci --prefix e2e/console --ignore-scripts")
	}
	if _, err := exec.LookPath(browser); err != nil {
		t.Skip("the browser is not installed: apt-get install " + browser)
	}
}
