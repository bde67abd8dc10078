package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/google/licensecheck"
)

// component is a work of others that a release contains. The licenses and the bill of materials are made from the same list.
type component struct {
	ecosystem     string // "golang" or "npm", as package URLs name them
	name, version string
	description   string
	licenses      []string // SPDX identifiers
	notices       []byte   // the texts of its licenses, each under a heading
	direct        bool     // keyward's own code imports it
	imports       []string // the package URLs of other components
}

// purl returns the package URL (ECMA-427), by which scanners look up a component.
func (c component) purl() string {
	return "pkg:" + c.ecosystem + "/" + strings.ReplaceAll(c.name, "@", "%40") + "@" + url.QueryEscape(c.version)
}

// addNotice appends a file to the component's notices.
func (c *component) addNotice(name string, text []byte) {
	c.notices = fmt.Appendf(c.notices, "==== %s %s: %s\n\n%s\n\n", c.name, c.version, name, bytes.TrimSpace(text))
}

// licenses returns the notices of components. Most licenses require that copies of a program contain their text, and MPL-2.0 that they
// say where the source is.
func licenses(components ...component) []byte {
	all := []byte("keyward contains the following works of others. \"go mod download NAME@VERSION\" gets the source of a Go module, and\n" +
		"\"npm pack NAME@VERSION\" that of a library of the web console. \"stdlib\" is Go's runtime and standard library.\n\n")
	for _, c := range components {
		all = append(all, c.notices...)
	}
	return all
}

// components returns Go, the modules that the programs contain with the settings env, and the console's libraries.
func (r *release) components(env []string) ([]component, error) {
	toolchain, err := r.goComponent(env)
	if err != nil {
		return nil, err
	}
	modules, err := r.modules(env)
	if err != nil {
		return nil, err
	}
	console, err := r.consoleLibraries()
	return slices.Concat([]component{toolchain}, modules, console), err
}

// goComponent returns Go's runtime and standard library, under the name that databases of vulnerabilities use.
func (r *release) goComponent(env []string) (component, error) {
	out, err := r.output(env, "go", "env", "GOVERSION", "GOROOT")
	if err != nil {
		return component{}, err
	}
	version, root, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	c := component{ecosystem: "golang", name: "stdlib", version: strings.TrimPrefix(version, "go"), description: "Go's runtime and standard library", direct: true}
	err = c.readLicenses(root)
	return c, err
}

// goPackage is the part of the output of `go list -json` that is needed here.
type goPackage struct {
	ImportPath, Dir string
	Imports         []string
	Module          *goModule // nil in the standard library
}

type goModule struct {
	Path, Version, Dir string
	Main               bool
	Replace            *goModule
}

// component describes the code that is linked. Under the name of a replaced module, scanners would report that module's vulnerabilities.
func (m *goModule) component() *component {
	switch {
	case m.Replace == nil:
		return &component{ecosystem: "golang", name: m.Path, version: m.Version}
	case m.Replace.Version != "":
		return m.Replace.component()
	default: // Go records the same version for a directory
		return &component{ecosystem: "golang", name: path.Join("keyward", m.Replace.Path), version: "(devel)", description: "in keyward's repository"}
	}
}

// modules returns the modules whose packages the programs import, sorted by name.
func (r *release) modules(env []string) ([]component, error) {
	out, err := r.output(env, "go", append([]string{"list", "-buildvcs=false", "-deps", "-json=ImportPath,Dir,Imports,Module"}, programs...)...)
	if err != nil {
		return nil, err
	}
	modules := make(map[string]*component) // by directory
	packages := make(map[string][]string)  // the directories of each module's packages
	owners := make(map[string]*component)  // by import path
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		var p goPackage
		if err := list.Decode(&p); err != nil {
			return nil, err
		}
		if p.Module == nil {
			continue
		}
		if dir := p.Module.Dir; !p.Module.Main {
			modules[dir] = cmp.Or(modules[dir], p.Module.component())
			owners[p.ImportPath], packages[dir] = modules[dir], append(packages[dir], p.Dir)
		}
		for _, path := range p.Imports { // each of them was listed before p
			if imported := owners[path]; imported != nil {
				imported.importedBy(owners[p.ImportPath])
			}
		}
	}
	var all []component
	for _, dir := range slices.Sorted(maps.Keys(modules)) {
		if err := modules[dir].readLicenses(dir, packages[dir]...); err != nil {
			return nil, err
		}
		all = append(all, *modules[dir])
	}
	slices.SortFunc(all, func(a, b component) int { return strings.Compare(a.name, b.name) })
	return all, nil
}

// importedBy records that another component imports c. A nil importer is keyward.
func (c *component) importedBy(importer *component) {
	if importer == nil {
		c.direct = true
	} else if importer != c && !slices.Contains(importer.imports, c.purl()) {
		importer.imports = append(importer.imports, c.purl())
	}
}

var (
	// licenseFile matches the name of the file with a module's own license.
	licenseFile = regexp.MustCompile(`^(LICEN[CS]E|License|COPYING)(\.txt|\.md)?$`)
	// noticeFile also matches the files with notices, and with the licenses of code that a module has copied.
	noticeFile = regexp.MustCompile(`^(LICEN[CS]E|License|COPYING|NOTICE|PATENTS)`)
)

// readLicenses reads the license files of the module in root, and those between root and the directories of its packages. It returns an
// error if the module has no license that is known.
func (c *component) readLicenses(root string, packages ...string) error {
	dirs := []string{root}
	for _, dir := range packages {
		for ; len(dir) > len(root); dir = filepath.Dir(dir) {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if entry.IsDir() || !noticeFile.MatchString(entry.Name()) {
				continue
			}
			path := filepath.Join(dir, entry.Name())
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			c.addNotice(filepath.ToSlash(path[len(root)+1:]), text)
			if dir == root && licenseFile.MatchString(entry.Name()) {
				c.identify(text)
			}
		}
	}
	if len(c.licenses) == 0 {
		return fmt.Errorf("%s %s has no known license in %s; known are %s", c.name, c.version, root, strings.Join(knownLicenses, ", "))
	}
	return nil
}

// knownLicenses are the licenses that a library may have. Read the terms of another one before you add it.
var knownLicenses = []string{"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT", "MPL-2.0"}

// scanner recognises knownLicenses.
var scanner = sync.OnceValue(func() *licensecheck.Scanner {
	s, err := licensecheck.NewScanner(slices.DeleteFunc(licensecheck.BuiltinLicenses(), func(l licensecheck.License) bool {
		return l.URL != "" || !slices.Contains(knownLicenses, l.ID)
	}))
	if err != nil {
		panic(err) // the patterns are the library's own
	}
	return s
})

// identify adds the known licenses whose text is in a file.
func (c *component) identify(text []byte) {
	for _, match := range scanner().Scan(text).Match {
		if !slices.Contains(c.licenses, match.ID) {
			c.licenses = append(c.licenses, match.ID)
		}
	}
}

// describeAuthorities returns the certificate authorities of the image.
func (r *release) describeAuthorities() (component, error) {
	c := component{ecosystem: "golang", name: "golang.org/x/crypto/x509roots/fallback", direct: true,
		description: "Mozilla's certificate authorities, only in the container image"}
	out, err := r.output(hostSettings, "go", "list", "-C", "tools", "-f", "{{.Module.Version}}\n{{.Module.Dir}}", c.name+"/bundle")
	if err != nil {
		return c, err
	}
	version, dir, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	c.version = version
	if err := c.readLicenses(dir); err != nil {
		return c, err
	}
	c.licenses = append(c.licenses, "MPL-2.0")
	c.addNotice("/etc/ssl/certs/ca-certificates.crt", []byte("The certificates are from the file certdata.txt of Mozilla's NSS, which is subject to the\n"+
		"Mozilla Public License, version 2.0: https://mozilla.org/MPL/2.0/"))
	return c, nil
}
