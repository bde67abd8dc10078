// Command othersystems checks that keyward compiles for macOS. It only checks types and generates no code, which takes a
// fraction of a build's processor time.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"runtime/debug"

	"golang.org/x/tools/go/packages"
)

func main() {
	debug.SetGCPercent(400) // nearly all that is read stays in use
	failed := false
	for _, processor := range []string{"arm64", "amd64"} {
		all, err := packages.Load(&packages.Config{
			// With NeedDeps, dependencies are read from their sources instead of compiled ones.
			Mode: packages.LoadImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesSizes,
			Env:  append(os.Environ(), "GOOS=darwin", "GOARCH="+processor, "CGO_ENABLED=0"),
			ParseFile: func(files *token.FileSet, name string, text []byte) (*ast.File, error) {
				return parser.ParseFile(files, name, text, parser.SkipObjectResolution)
			},
		}, "./...")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		failed = packages.PrintErrors(all) > 0 || failed
	}
	if failed {
		os.Exit(1)
	}
}
