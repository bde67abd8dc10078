package main

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// Several suites share packages such as e2e/install. So that a repaired test costs only its own
// suite, a job depends on just those declarations of its package's test files that it can reach.
// They are matched by name, which errs on the side of running a job again.

// topLevel is a declaration in a test file.
type topLevel struct {
	names    []string // by which other declarations reach it
	mentions []string // all identifiers in it
	always   bool     // it takes effect without being mentioned
	digest   string
}

// parseTestFile returns nil for a file with syntax errors.
func parseTestFile(source []byte) (all []topLevel) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil
	}

	// The header has the build tags and the imports, which give the declarations their meaning.
	start := files.Position(file.Name.End()).Offset
	header := source[:start]

	for _, decl := range file.Decls {
		end := files.Position(decl.End()).Offset
		if imports, ok := decl.(*ast.GenDecl); ok && imports.Tok == token.IMPORT {
			header = source[:end]
		}

		d := describe(decl)
		d.digest = fmt.Sprintf("%x", sha256.Sum256(slices.Concat(header, source[start:end])))
		all = append(all, d)
		start = end
	}
	return all
}

func describe(decl ast.Decl) (d topLevel) {
	var hasCall bool
	for node := range ast.Preorder(decl) {
		switch node := node.(type) {
		case *ast.Ident:
			d.mentions = append(d.mentions, node.Name)
		case *ast.CallExpr:
			hasCall = true
		}
	}

	switch decl := decl.(type) {
	case *ast.FuncDecl:
		name := decl.Name.Name
		d.names = []string{name}

		// Other packages can call an exported method through an interface.
		d.always = name == "init" || name == "TestMain" || decl.Recv != nil && ast.IsExported(name)
	case *ast.GenDecl:
		d.names = declaredNames(decl)
		d.always = slices.Contains(d.names, "_") || decl.Tok == token.VAR && hasCall
	}
	return d
}

func declaredNames(decl *ast.GenDecl) (names []string) {
	for _, spec := range decl.Specs {
		switch spec := spec.(type) {
		case *ast.ImportSpec:
			if spec.Name != nil && spec.Name.Name == "_" {
				names = append(names, "_")
			}
		case *ast.TypeSpec:
			names = append(names, spec.Name.Name)
		case *ast.ValueSpec:
			for _, name := range spec.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

var runnable = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// runs reports whether a job runs a function, or any of its subtests.
func (j job) runs(name string) bool {
	if len(j.tests) == 0 {
		return runnable.MatchString(name) && !slices.Contains(j.skip, name)
	}

	return slices.ContainsFunc(j.tests, func(test string) bool {
		return test == name || strings.HasPrefix(test, name+"/")
	})
}

// reachable returns the digests of the declarations that a job can use.
func reachable(all []topLevel, j job) (digests []string) {
	mentioned := make(map[string]bool)
	isUsed := func(name string) bool { return mentioned[name] || j.runs(name) }

	for rest := slices.Clone(all); ; {
		before := len(digests)

		rest = slices.DeleteFunc(rest, func(d topLevel) bool {
			if !d.always && !slices.ContainsFunc(d.names, isUsed) {
				return false
			}

			digests = append(digests, d.digest)
			for _, name := range d.mentions {
				mentioned[name] = true
			}
			return true
		})

		if len(digests) == before {
			return digests
		}
	}
}
