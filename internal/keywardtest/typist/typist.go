// Package typist follows documentation pages as a reader does. It types their commands into interactive shells on terminals, line
// by line, and compares what the terminals show with the page.
package typist

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
)

// Reader follows pages at one or two terminals.
type Reader struct {
	T     testing.TB
	Dir   string   // the folder of the terminals
	Env   []string // their environment
	Shell []string // the command of an interactive shell: Bash or Zsh
	// Prepare contains commands that the reader types into each new terminal.
	Prepare string
	// Excerpts allows pages to show only some lines of the output, or none unless the output looks like an error.
	Excerpts bool
	// Placeholders maps text that the reader replaces in commands, such as KEY-ID, to its value.
	Placeholders map[string]string
	// Passwords maps user names to what the reader types at the prompt "Password of NAME: ".
	Passwords map[string]string

	terminals map[bool]*terminal // true: the other one
}

// Bash and Zsh start interactive shells with the settings that they have without a configuration.
var (
	Bash = []string{"bash", "--norc", "-i"}
	Zsh  = []string{"zsh", "-f", "-i"}
)

// UseZsh makes the reader use zsh, the shell of macOS. It skips the test if zsh is not installed.
func (r *Reader) UseZsh() {
	r.T.Helper()
	if _, err := exec.LookPath(Zsh[0]); err != nil {
		r.T.Skip("zsh is not installed: apt-get install zsh")
	}
	r.Shell = Zsh
}

// NewReader returns a reader in an empty folder with links to the documentation, the binary and the data folder of the
// installation, if there is one.
func NewReader(t testing.TB, i *keywardtest.Installation) *Reader {
	t.Helper()
	dir, binary := t.TempDir(), keywardtest.Binary(t)
	links := map[string]string{"docs": filepath.Join(keywardtest.ModuleRoot(t), "docs"), "keyward": binary}
	if i != nil {
		links["keyward-data"] = i.Data
		links["rehearsal"] = i.Data
	}
	for name, target := range links {
		target, err := filepath.Abs(target)
		must.Do(t, err)
		must.Do(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	env := append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "AWS_EC2_METADATA_DISABLED=true")
	r := &Reader{T: t, Dir: dir, Env: env, Shell: Bash, terminals: map[bool]*terminal{}}
	logs.Files(t, dir, "*.log") // of programs that pages start in the background
	t.Cleanup(func() { r.close(false) })
	return r
}

func (r *Reader) close(other bool) {
	if m := r.terminals[other]; m != nil {
		m.close()
		delete(r.terminals, other)
	}
}

// Follow does what the page says. It goes on in the terminal of the previous page, but opens the other terminal again. With a name,
// it only plays the blocks between the marker `<!-- test: NAME -->` and the next marker.
func (r *Reader) Follow(t testing.TB, path, name string) {
	t.Helper()
	r.T = t
	if first := r.terminals[false]; first != nil {
		first.t = t
	}
	defer r.close(true)
	for n, s := range read(t, path, name) {
		if s.interrupt {
			r.terminal(true).interrupt()
		}
		if s.commands == nil && s.shown == "" {
			continue
		}
		r.play(fmt.Sprintf("step %d of %s (%s)", n+1, filepath.Base(path), s.words), s)
	}
}

// Try types the commands after a marker and returns their output, which may differ from the page.
func (r *Reader) Try(t testing.TB, path, name string) string {
	t.Helper()
	r.T = t
	m := r.terminal(false)
	m.t = t

	for _, s := range read(t, path, name) {
		r.typeCommands(m, s)
	}

	printed := m.printed()
	m.began = m.screen.row()
	return printed
}

func (r *Reader) terminal(other bool) *terminal {
	r.T.Helper()
	if r.terminals[other] == nil {
		m := openTerminal(r.T, r.Dir, r.Env, r.Shell)
		r.terminals[other] = m
		if r.Prepare != "" {
			r.play("preparing a terminal", step{other: other, commands: strings.Split(r.Prepare, "\n")})
		}
	}
	return r.terminals[other]
}

// play does one step and compares the terminal with the page.
func (r *Reader) play(name string, s step) {
	r.T.Helper()
	m := r.terminal(s.other)
	r.typeCommands(m, s)
	if m.running {
		m.await(fmt.Sprintf("%s, to show\n%s", name, s.shown), func() bool { return contains(m.printed(), s.shown) })
		m.began = m.screen.row()
		return
	}
	r.typeDialogue(m, s.shown)
	printed := m.printed()
	m.began = m.screen.row()
	switch {
	case r.Excerpts && s.shown == "" && mistake.MatchString(printed):
		r.T.Fatalf("%s fails:\n%s", name, printed)
	case r.Excerpts && contains(printed, s.shown), !r.Excerpts && equal(printed, s.shown):
	default:
		r.T.Fatalf("%s shows something else (-page +terminal):\n%s", name, cmp.Diff(s.shown, printed))
	}
	if widest := []rune(m.screen.widest); len(widest) >= 80 {
		r.T.Errorf("%s: a progress line does not fit into 80 columns: %s", name, string(widest))
	}
}

// typeCommands types the commands of a step. In the other terminal, the last one may start a program that does not end.
func (r *Reader) typeCommands(m *terminal, s step) {
	r.T.Helper()
	for n, line := range s.commands {
		m.typed[m.screen.row()] = true
		for placeholder, value := range r.Placeholders {
			line = strings.ReplaceAll(line, placeholder, value)
		}
		reading := m.enter(line)
		mayGoOn := s.other && n == len(s.commands)-1 && s.shown != "" && !dialogue.MatchString(s.shown)
		m.await("the end of "+line, func() bool {
			m.running = mayGoOn && !reading() && contains(m.printed(), s.shown)
			return m.running || reading()
		})

		for confirmation.MatchString(m.screen.current()) {
			m.await("the end of "+line, m.enter("y"))
		}
		if prompt := userPrompt.FindStringSubmatch(m.screen.current()); prompt != nil {
			m.await("the end of "+line, m.enter(r.Passwords[prompt[1]+prompt[2]]))
		}
	}
}

// typeDialogue types the commands and passwords that the page shows in the operator's shell.
func (r *Reader) typeDialogue(m *terminal, shown string) {
	r.T.Helper()
	for _, line := range dialogue.FindAllStringSubmatch(shown, -1) {
		typed := line[1] + line[2]
		if typed == "$ADMIN" {
			typed = r.adminPassword(m)
		}
		m.await("the prompt for "+line[0], m.enter(typed))
	}
}

// adminPassword returns the password of the cluster's administrator.
func (r *Reader) adminPassword(m *terminal) string {
	r.T.Helper()
	for _, data := range []string{"rehearsal", "keyward-data"} {
		text, err := os.ReadFile(filepath.Join(r.Dir, data, "ExampleKeyStore", "admin-password"))
		if err == nil {
			return strings.TrimSpace(string(text))
		}
	}
	r.T.Fatal("there is no installation with an administrator's password")
	return ""
}

// confirmation matches the questions that the reader answers with yes.
var confirmation = regexp.MustCompile(`(^Continue|(Change|Delete) it)\? \[y/N\] $`)

var (
	operatorPrompt = regexp.MustCompile(`^(aws-cloudhsm|\S+@cluster-\S+) > $`)
	passwordPrompt = regexp.MustCompile(`^(Enter|Confirm) password: ?$`)
	userPrompt     = regexp.MustCompile(`^(?:Password of (\w+)|HSM (admin) password): $`)
	clusterPrompt  = regexp.MustCompile(`(?m)^\S+@cluster-\S+ > `)
	// dialogue matches the lines of a page that the reader types into the operator's shell.
	dialogue = regexp.MustCompile(`(?m)^(?:aws-cloudhsm > (.+)|(?:Enter|Confirm) password: (.+))$`)
	// invisible matches typed passwords.
	invisible = regexp.MustCompile(`(?m)^((Enter|Confirm) password:) .+$`)
	// mistake matches messages of failed commands.
	mistake = regexp.MustCompile(`An error occurred|not found|No such file|[Uu]nknown|error:|"error_code": 1|gave up`)
)

// equal compares output with the text of a page; see pattern.
func equal(printed, shown string) bool {
	return regexp.MustCompile("^" + pattern(shown) + "$").MatchString(printed)
}

// contains reports whether output has all lines of shown, in this order and possibly with others between them.
func contains(printed, shown string) bool {
	lines := strings.Split(strings.TrimSuffix(pattern(shown), "\n"), "\n")
	return regexp.MustCompile(`(?ms)^` + strings.Join(lines, `$.*^`) + `$`).MatchString(printed)
}
