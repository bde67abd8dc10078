package sourcetree

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"mvdan.cc/sh/v3/syntax"

	"keyward/internal/keywardtest/must"
)

// These are the kinds of weak checks.
const (
	negation    = `bash -e ignores "! COMMAND": use fails (internal/keywardtest/shell)`
	anyFailure  = `this accepts even "command not found": use fails (internal/keywardtest/shell)`
	andList     = `bash -e ignores a failure before "&&": use separate commands, or if`
	emptyOutput = `this passes if the command in $(…) fails: assign its output to a variable`
)

// TestScriptChecksCanFail finds checks in shell scripts that pass although a command has the wrong
// exit status.
func TestScriptChecksCanFail(t *testing.T) {
	t.Parallel()
	check := func(path string, find func(source string) []weakCheck) {
		for _, found := range find(string(must.Get(os.ReadFile(path)))) {
			t.Errorf("%s:%d: %s", path, found.line, found.kind)
		}
	}

	forTests := regexp.MustCompile(`_test\.go$|test/`)
	walk(t, ".go", func(path string) {
		if forTests.MatchString(path) && filepath.Base(path) != "shellchecks_test.go" {
			check(path, weakChecksInGo)
		}
	})
	walk(t, ".sh", func(path string) { check(path, weakChecksInScript) })
	walk(t, ".txt", func(path string) { check(path, weakChecksInArchive) })
	walk(t, ".md", func(path string) { check(path, weakChecksInPage) })

	for _, path := range must.Get(fs.Glob(sources, ".ci/*")) {
		if filepath.Ext(path) == "" && !must.Get(os.Stat(path)).IsDir() {
			check(path, weakChecksInScript)
		}
	}
}

func TestWeakChecksInScript(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		"! a\nb":                             negation,
		"a; ! b":                             negation,
		"! a | b":                            negation,
		"{ ! a; } | b":                       negation,
		"(! a); b":                           negation,
		"f() { ! a; }":                       negation,
		"a && ! b":                           negation,
		"for x in y; do ! a; done":           negation,
		"if a; then ! b; fi":                 negation,
		"if a; then :; else ! b; fi":         negation,
		"if ! a; then b; fi":                 "",
		"if a; then b; elif ! c; then d; fi": "",
		"while a && ! b; do c; done":         "",
		"until a || ! b; do c; done":         "",
		"! a || b":                           "",
		"test ! -e a; [[ ! $b ]]":            "",
		"find . ! -uid 0":                    "",
		"echo '! a' # ! b":                   "",
		"cat <<END\n! a\nEND":                "",
		"fails a; fails b | c":               "",

		"a && exit 1":                   anyFailure,
		"if a; then false; fi":          anyFailure,
		"if a; then exit 1; fi":         anyFailure,
		"if ! a; then exit 1; fi":       "",
		"if [[ $a ]]; then exit 1; fi":  "",
		"if a; then exit 1; else b; fi": "",

		"a && b\nc":                   andList,
		"f() { a && b; c; }":          andList,
		"for x in y; do a && b; done": andList,
		"a; b && c":                   "",
		"f() { a && b; }":             "",
		"a && b || c; d":              "",
		"a && return; b":              "",
		"a && b=c; d":                 "",
		"a && b; echo $?":             "",

		`test -z "$(a)"`:                  emptyOutput,
		`test ! -e "$(a)"`:                emptyOutput,
		`[ "$(a)" = "$(b)" ]`:             emptyOutput,
		`[ "$(a)" != b ]`:                 emptyOutput,
		`[[ $(a) == "$(b)" ]]`:            emptyOutput,
		`[[ -z $(a) ]]`:                   emptyOutput,
		`until [ -z "$(a)" ]; do b; done`: emptyOutput,
		`a | grep -q "$(b)"`:              emptyOutput,
		`[ "$(a)" = b ]`:                  "",
		`test -e "$(a)"`:                  "",
		`a=$(b); test -z "$a"`:            "",
		`grep "id: $(a)" "$(b)"`:          "",
		`if [ "$(a)" != b ]; then c; fi`:  "",
	} {
		var got []string
		for _, found := range weakChecksInScript(script) {
			got = append(got, found.kind)
		}
		if strings.Join(got, "\n") != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestWeakChecksInOtherFiles(t *testing.T) {
	t.Parallel()
	inGo := func(expression string) []weakCheck {
		return weakChecksInGo("package p; var _ = " + expression)
	}

	for _, test := range []struct {
		find   func(string) []weakCheck
		source string
		line   int // 0 if there is no weak check
	}{
		{inGo, "`a\n! b\nc`", 2},
		{inGo, `"! keyward doctor"`, 1},
		{inGo, `"! " + command + "1"`, 1},
		{inGo, `"a; !" + command`, 1},
		{inGo, `prelude + "! a"`, 1},
		{inGo, `"a" + flags + " && b; c"`, 1},
		{inGo, `"a" + page(t, "b; ! c")`, 1},
		{inGo, "`! a\n}`", 1},
		{inGo, `"if " + command + "; then ! a; fi"`, 1},
		{inGo, `"! backup at risk"`, 0},
		{inGo, `"\n  ! " + risk`, 0},
		{weakChecksInArchive, "! exec a\n-- b.txt --\n! c\n-- d.sh --\n! e\n", 5},
		{weakChecksInPage, "```\n! At risk\n```\n  ```sh\n  ! a\n  ```\n", 5},
		{weakChecksInPage, "```sh\na && b\nc\n```\n", 0},
	} {
		var got []int
		for _, found := range test.find(test.source) {
			got = append(got, found.line)
		}
		if len(got) > 1 || append(got, 0)[0] != test.line {
			t.Errorf("%s: got lines %v, want %d", test.source, got, test.line)
		}
	}
}

type weakCheck struct {
	line int
	kind string
}

// startingAt converts the line numbers of a script to those of the file that contains it.
func startingAt(line int, checks []weakCheck) []weakCheck {
	for n := range checks {
		checks[n].line += line - 1
	}
	return checks
}

// placeholder replaces the operands of a Go concatenation that are not literals.
const placeholder = "_GO_"

var (
	// The doctor marks warnings with "!", so a single line is a script only if it starts like one.
	doctorWarning = regexp.MustCompile(`^\s*! [^;&|\n]*$`)
	knownCommand  = regexp.MustCompile(`^! ((keyward|aws|systemctl|grep|test|ls) |_GO_)`)

	// An operand may end with a newline, or begin with a space.
	separateNegations = strings.NewReplacer("_GO_! ", "_GO_; ! ", " !_GO_", " ! _GO_")
)

// weakChecksInGo treats every string as a script. Other text is very unlikely to contain a match.
func weakChecksInGo(source string) (all []weakCheck) {
	files := token.NewFileSet()
	file := must.Get(parser.ParseFile(files, "", source, parser.SkipObjectResolution))

	operands := map[ast.Node]bool{}
	for node := range ast.Preorder(file) {
		if operands[node] {
			continue
		}

		script := concatenate(node, operands)
		isWarning := doctorWarning.MatchString(script) && !knownCommand.MatchString(script)
		if script != placeholder && !isWarning {
			found := weakChecksInScript(separateNegations.Replace(script))
			all = append(all, startingAt(files.Position(node.Pos()).Line, found)...)
		}
	}
	return all
}

// concatenate returns the text of a string expression, and adds its parts to operands.
func concatenate(node ast.Node, operands map[ast.Node]bool) string {
	switch node := node.(type) {
	case *ast.BasicLit:
		if node.Kind == token.STRING {
			return must.Get(strconv.Unquote(node.Value))
		}
	case *ast.BinaryExpr:
		if node.Op == token.ADD {
			operands[node.X] = true
			operands[node.Y] = true
			return concatenate(node.X, operands) + concatenate(node.Y, operands)
		}
	}
	return placeholder
}

// weakChecksInArchive examines the shell files of a testscript. The "!" of testscript itself works.
func weakChecksInArchive(source string) (all []weakCheck) {
	for _, file := range txtar.Parse([]byte(source)).Files {
		if filepath.Ext(file.Name) == ".sh" {
			before, _, _ := strings.Cut(source, "-- "+file.Name+" --")
			line := strings.Count(before, "\n") + 2
			all = append(all, startingAt(line, weakChecksInScript(string(file.Data)))...)
		}
	}
	return all
}

var shellBlock = regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```")

// weakChecksInPage finds only negations. The reader's shell lacks -e, so pages have to use "&&".
func weakChecksInPage(source string) (all []weakCheck) {
	for _, block := range shellBlock.FindAllStringSubmatchIndex(source, -1) {
		line := strings.Count(source[:block[2]], "\n") + 1
		all = append(all, startingAt(line, weakChecksInScript(source[block[2]:block[3]]))...)
	}
	return slices.DeleteFunc(all, func(found weakCheck) bool { return found.kind != negation })
}

// weakChecksInScript examines a fragment with invalid syntax line by line.
func weakChecksInScript(script string) (all []weakCheck) {
	if !strings.ContainsAny(script, "!&$;\n") {
		return nil // most Go strings
	}

	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		if lines := strings.Split(script, "\n"); len(lines) > 1 {
			for n, line := range lines {
				all = append(all, startingAt(n+1, weakChecksInScript(line))...)
			}
		}
		return all
	}

	var parents []syntax.Node
	syntax.Walk(file, func(node syntax.Node) bool {
		if node == nil {
			parents = parents[:len(parents)-1]
			return true
		}

		if statement, ok := node.(*syntax.Stmt); ok {
			if kind := weakness(statement, parents); kind != "" {
				all = append(all, weakCheck{int(node.Pos().Line()), kind})
			}
		}
		parents = append(parents, node)
		return true
	})
	return all
}

// weakness returns the kind of weak check that a statement is, or "".
func weakness(statement *syntax.Stmt, parents []syntax.Node) string {
	decider := conditionOf(statement, parents)
	if _, isBranch := decider.(*syntax.IfClause); !isBranch && acceptsEmptyOutput(statement) {
		return emptyOutput
	}
	if decider != nil {
		return ""
	}
	if statement.Negated {
		return negation
	}

	switch command := statement.Cmd.(type) {
	case *syntax.IfClause:
		condition := command.Cond[0]
		_, isTest := condition.Cmd.(*syntax.TestClause)
		if command.Else == nil && !isTest && !condition.Negated && aborts(command.Then[0]) {
			return anyFailure
		}
	case *syntax.BinaryCmd:
		if command.Op != syntax.AndStmt {
			return ""
		}
		if aborts(command.Y) {
			return anyFailure
		}
		if !isShortIf(command) && statusIsDropped(statement, parents[len(parents)-1]) {
			return andList
		}
	}
	return ""
}

// conditionOf returns the innermost if, loop or list that branches on the status of a node, or nil.
func conditionOf(node syntax.Node, parents []syntax.Node) syntax.Node {
	for _, parent := range slices.Backward(parents) {
		var conditions []*syntax.Stmt
		switch parent := parent.(type) {
		case *syntax.IfClause:
			conditions = parent.Cond
		case *syntax.WhileClause:
			conditions = parent.Cond
		case *syntax.BinaryCmd:
			if parent.Op == syntax.OrStmt {
				conditions = []*syntax.Stmt{parent.X}
			}
		}

		if statement, ok := node.(*syntax.Stmt); ok && slices.Contains(conditions, statement) {
			return parent
		}
		node = parent
	}
	return nil
}

// words returns the words of a simple command. A word that is only a command substitution becomes
// "<out>", and other words with quotes or expansions become "_".
func words(statement *syntax.Stmt) (all []string) {
	if call, ok := statement.Cmd.(*syntax.CallExpr); ok {
		for _, word := range call.Args {
			all = append(all, simplify(word))
		}
	}
	return all
}

func simplify(node syntax.Node) string {
	switch node := node.(type) {
	case *syntax.Lit:
		return node.Value
	case *syntax.CmdSubst:
		return "<out>"
	case *syntax.Word:
		if len(node.Parts) == 1 {
			return simplify(node.Parts[0])
		}
	case *syntax.DblQuoted:
		if len(node.Parts) == 1 {
			return simplify(node.Parts[0])
		}
	case *syntax.UnaryTest:
		return node.Op.String() + " " + simplify(node.X)
	case *syntax.BinaryTest:
		return simplify(node.X) + " " + node.Op.String() + " " + simplify(node.Y)
	}
	return "_"
}

var passesIfEmpty = regexp.MustCompile(
	`^(test|\[) (-z <out>|! -\w <out>|<out> ==? <out>|<out> != |\S+ != <out>)|^grep (-\S+ )*<out>`)

func acceptsEmptyOutput(statement *syntax.Stmt) bool {
	if test, ok := statement.Cmd.(*syntax.TestClause); ok {
		return passesIfEmpty.MatchString("test " + simplify(test.X))
	}
	return passesIfEmpty.MatchString(strings.Join(words(statement), " "))
}

func aborts(statement *syntax.Stmt) bool {
	command := strings.Join(words(statement), " ")
	return command == "false" || command == "exit 1"
}

// isShortIf reports whether "a && b" ends with a jump or an assignment, and so is not a check.
func isShortIf(list *syntax.BinaryCmd) bool {
	call, ok := list.Y.Cmd.(*syntax.CallExpr)
	jumps := []string{"break", "continue", "exec", "exit", "return"}
	return ok && (len(call.Args) == 0 || slices.Contains(jumps, call.Args[0].Lit()))
}

// statusIsDropped reports whether another command may follow without reading $?.
func statusIsDropped(statement *syntax.Stmt, parent syntax.Node) bool {
	var list []*syntax.Stmt
	switch parent := parent.(type) {
	case *syntax.ForClause, *syntax.WhileClause, *syntax.IfClause, *syntax.CaseItem:
		return true
	case *syntax.File:
		list = parent.Stmts
	case *syntax.Block:
		list = parent.Stmts
	case *syntax.Subshell:
		list = parent.Stmts
	case *syntax.CmdSubst:
		list = parent.Stmts
	}

	next := slices.Index(list, statement) + 1
	if next == len(list) {
		return false
	}

	var text strings.Builder
	err := syntax.NewPrinter().Print(&text, list[next])
	return err != nil || !strings.Contains(text.String(), "$?")
}
