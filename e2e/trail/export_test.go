//go:build long

package trail

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

const packageFiles = "../../tools/release/files/"

func TestExportPausesAndResumes(t *testing.T) {
	needPrograms(t, "logrotate")

	disk := t.TempDir()
	disktest.Mount(t, disk, 32<<20)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	events := startExporter(t, i, "keyward-events.service", disk)
	awaitExported(i, events, createKey(t, i))

	ballast := filepath.Join(disk, "ballast")
	must.Do(t, os.WriteFile(ballast, make([]byte, 30<<20), 0o600))
	i.Await("the pause", func() bool {
		createKey(t, i)
		return strings.Contains(scrapeMetrics(t, i), "keyward_audit_export_paused 1\n")
	})
	waiting := createKey(t, i)

	keywardtest.WantTexts(t, keywardtest.Unwrap(i.Shell(disk, "fails keyward doctor", "")), "audit log export is paused", events)
	once := "keyward admin trail follow --once --start oldest 2>&1 >once"
	keywardtest.WantTexts(t, i.Shell(disk, "fails "+once, ""), "not enough disk space for standard output")
	i.Shell(disk, "test ! -s once; "+once+" --keep-free-mb 0; test -s once", "")

	// Rotation must continue during the pause, because compression is what frees the disk.
	for range 2 {
		rotate(t, i, disk)
		awaitExported(i, events, "eventID")
	}
	if exported := i.Shell(disk, "zcat events.json.2.gz; cat events.json{.1,}", ""); strings.Contains(exported, waiting) {
		t.Error("the export continued on a nearly full disk")
	}

	must.Do(t, os.Remove(ballast))
	awaitExported(i, events, waiting)
	keywardtest.WantTexts(t, scrapeMetrics(t, i), "keyward_audit_export_paused 0\n", "keyward_audit_export_gap 0\n")
	i.Shell(disk, "keyward doctor", "")
}

func TestExportContinuesBesideALargeDatabase(t *testing.T) {
	disk := t.TempDir()
	disktest.Mount(t, disk, 32<<20)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	key := createKey(t, i)

	// The exporter uses only the database's size.
	must.Do(t, os.WriteFile(filepath.Join(disk, "keyward.db"), make([]byte, 12<<20), 0o600))
	i.Shell(disk, "KEYWARD_DATA=. keyward admin trail follow --once --start oldest --output out; grep "+key+" out", "")
}

// TestExportSurvivesSIEMOutage rotates a node's export while rsyslog cannot reach its server.
func TestExportSurvivesSIEMOutage(t *testing.T) {
	needPrograms(t, "logrotate", "rsyslogd")
	if !keywardtest.InOwnNetwork(t) {
		return
	}

	dir := t.TempDir()
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]

	// The backlog exceeds rsyslog's default queue of 100,000 lines.
	missing := make(map[string]bool)
	var backlog []byte
	for n := range 120_000 {
		id := strconv.Itoa(n)
		missing[id] = true
		backlog = fmt.Appendf(backlog, `{"keyId":%q,"padding":"%1080s"}`+"\n", id, "")
	}
	must.Do(t, os.WriteFile(filepath.Join(dir, "events.json"), backlog, 0o640))

	events := startExporter(t, node, "keyward-node-events.service", dir)
	rsyslog := startRsyslog(t, dir)
	for day := range 4 {
		if day > 0 {
			rotate(t, node, dir)
		}

		key := createKey(t, node)
		missing[key] = true
		awaitExported(node, events, key)
		node.Await("rsyslog to read the day's events", func() bool { return hasReadAll(t, rsyslog, events) })
	}

	receiveKeyIDs(t, missing)
}

// receiveKeyIDs acts as the syslog server until all missing IDs have arrived.
func receiveKeyIDs(t *testing.T, missing map[string]bool) {
	server := must.Value(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 514}))(t)
	defer func() { must.Do(t, server.Close()) }()

	deadline := time.Now().Add(3 * time.Minute)
	must.Do(t, server.SetDeadline(deadline))
	connection := must.Value(server.Accept())(t)
	defer func() { must.Do(t, connection.Close()) }()
	must.Do(t, connection.SetDeadline(deadline))

	keyID := regexp.MustCompile(`"keyId":"([^"]+)"`)
	for lines := bufio.NewScanner(connection); len(missing) > 0; {
		if !lines.Scan() {
			t.Fatalf("%d events never reached the server: %v", len(missing), lines.Err())
		}
		if match := keyID.FindStringSubmatch(lines.Text()); match != nil {
			delete(missing, match[1])
		}
	}
}

// hasReadAll reports whether a process has the file open at its end.
func hasReadAll(t *testing.T, pid int, path string) bool {
	size := must.Value(os.Stat(path))(t).Size()

	for _, fd := range must.Value(filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)))(t) {
		if target, err := os.Readlink(fd); err == nil && target == path {
			info, err := os.ReadFile(strings.Replace(fd, "/fd/", "/fdinfo/", 1))
			if err == nil && strings.HasPrefix(string(info), fmt.Sprintf("pos:\t%d\n", size)) {
				return true
			}
		}
	}
	return false
}

func startRsyslog(t *testing.T, logDir string) (pid int) {
	recipe := strings.NewReplacer(
		"/var/log/keyward", logDir,
		`"logs.example.com"`, `"127.0.0.1" action.resumeInterval="1" action.resumeIntervalMax="1"`,
	).Replace(keywardtest.Blocks(t, "../../docs/operations/siem-export.md", "rsyslog", "")[0].Text)

	spool := t.TempDir()
	config := filepath.Join(spool, "rsyslog.conf")
	global := fmt.Sprintf("global(maxMessageSize=\"2m\" workDirectory=%q)\n", spool)
	must.Do(t, os.WriteFile(config, []byte(global+recipe), 0o600))

	return startProcess(t, "rsyslog", exec.Command("rsyslogd", "-n", "-i", "NONE", "-f", config))
}

// startExporter runs a packaged unit's command without an access key, and returns its output file.
func startExporter(t *testing.T, i *keywardtest.Installation, unit, logDir string) string {
	text := strings.NewReplacer(
		"\\\n", " ",
		"/var/lib/keyward-events", t.TempDir(),
		"/var/lib/keyward", i.Data,
		"/var/log/keyward", logDir,
		"/etc/keyward/seal.key", "$SEAL_KEY",
	).Replace(string(must.Value(os.ReadFile(packageFiles + unit))(t)))
	line := regexp.MustCompile(`ExecStart=/usr/bin/(.*)`).FindStringSubmatch(text)[1]

	command := exec.Command("bash", "-c", "KEYWARD_DATABASE=$DATABASE exec "+line)
	command.Env = append(i.Env(), "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=")
	startProcess(t, "exporter", command)

	return filepath.Join(logDir, "events.json")
}

func startProcess(t *testing.T, name string, command *exec.Cmd) (pid int) {
	command.Stderr = logs.Capture(t, name)
	must.Do(t, command.Start())

	t.Cleanup(func() {
		must.Do(t, command.Process.Kill())
		_ = command.Wait() // reports the signal
	})
	return command.Process.Pid
}

// rotate applies the package's logrotate rule, but does not restart the exporter.
func rotate(t *testing.T, i *keywardtest.Installation, logDir string) {
	rule := strings.NewReplacer("/var/log/keyward", logDir, "su keyward adm", "su root root", "systemctl", "true").
		Replace(string(must.Value(os.ReadFile(packageFiles + "logrotate"))(t)))

	i.Shell(t.TempDir(), "umask 077; cat >rule; logrotate --force --state state rule", "create\n"+rule)
}

func awaitExported(i *keywardtest.Installation, path, text string) {
	i.T.Helper()
	i.Await(text+" in "+path, func() bool {
		content, err := os.ReadFile(path)
		return err == nil && strings.Contains(string(content), text)
	})
}

func createKey(t *testing.T, i *keywardtest.Installation) string {
	return *must.Value(i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{}))(t).KeyMetadata.KeyId
}

func scrapeMetrics(t *testing.T, i *keywardtest.Installation) string {
	return i.Shell(t.TempDir(), `curl --silent --fail "$AWS_ENDPOINT_URL/metrics" | grep ^keyward_audit_export`, "")
}

func needPrograms(t *testing.T, programs ...string) {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", program)
		}
	}
}
