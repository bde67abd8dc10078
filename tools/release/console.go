package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// `make console-vendor` bundles the imports of consoleEntries with the versions of consoleLock, and writes consoleLicenses.
var consoleEntries = []string{
	"e2e/console/vendor.js", "e2e/console/codemirror.js", "e2e/console/diff.js", "e2e/console/fflate.js",
	"e2e/console/xlsx.js",
}

// nodeOnly are dependencies that a library imports only in Node.js, and that are therefore not bundled.
var nodeOnly = []string{"archiver-node"}

const (
	consoleLock     = "e2e/console/package-lock.json"
	consoleLicenses = "internal/console/web/vendor/LICENSES"
)

var (
	// npmImport matches the name of the package in an import or export.
	npmImport = regexp.MustCompile(`\b(?:from|import) ['"]((?:@[\w.-]+/)?\w[\w.-]*)`)
	// licenseHeading matches the line before each package's license in consoleLicenses.
	licenseHeading = regexp.MustCompile(`(?m)^==> (.+)/LICENSE <==$`)
)

// lockFile is the part of package-lock.json that is needed here.
type lockFile struct {
	Packages map[string]struct {
		Version      string
		Dependencies map[string]string
	}
}

// consoleLibraries returns the packages that the web console imports and their dependencies, sorted by name.
func (r *release) consoleLibraries() ([]component, error) {
	libraries, err := r.consolePackages()
	if err != nil {
		return nil, err
	}
	file, err := os.ReadFile(filepath.Join(r.source, consoleLicenses))
	if err != nil {
		return nil, err
	}
	texts := licenseHeading.Split(string(file), -1)[1:]
	for n, heading := range licenseHeading.FindAllStringSubmatch(string(file), -1) {
		if c := libraries[heading[1]]; c != nil {
			c.addNotice("LICENSE", []byte(texts[n]))
			c.identify([]byte(texts[n]))
		}
	}
	var all []component
	for _, name := range slices.Sorted(maps.Keys(libraries)) {
		if len(libraries[name].licenses) == 0 {
			return nil, fmt.Errorf("the console's library %s has no known license in %s: add it to the Makefile's target console-vendor", name, consoleLicenses)
		}
		all = append(all, *libraries[name])
	}
	return all, nil
}

// consolePackages returns the console's libraries by name, without their licenses.
func (r *release) consolePackages() (map[string]*component, error) {
	data, err := os.ReadFile(filepath.Join(r.source, consoleLock))
	if err != nil {
		return nil, err
	}
	var lock lockFile
	if err := json.Unmarshal(data, &lock); err != nil {
		return nil, fmt.Errorf("%s: %w", consoleLock, err)
	}
	libraries := make(map[string]*component)
	for _, entry := range consoleEntries {
		script, err := os.ReadFile(filepath.Join(r.source, entry))
		if err != nil {
			return nil, err
		}
		for _, name := range npmImport.FindAllSubmatch(script, -1) {
			if err := lock.add(libraries, string(name[1]), nil); err != nil {
				return nil, err
			}
		}
	}
	return libraries, nil
}

// add adds a package and its dependencies to libraries.
func (l lockFile) add(libraries map[string]*component, name string, importer *component) error {
	locked, found := l.Packages["node_modules/"+name]
	if !found {
		return fmt.Errorf("the console imports %s, which %s lacks", name, consoleLock)
	}
	if libraries[name] == nil {
		libraries[name] = &component{ecosystem: "npm", name: name, version: locked.Version, description: "in the web console"}
		for _, dependency := range slices.Sorted(maps.Keys(locked.Dependencies)) {
			if slices.Contains(nodeOnly, dependency) {
				continue
			}
			if _, nested := l.Packages["node_modules/"+name+"/node_modules/"+dependency]; nested {
				return fmt.Errorf("%s has its own version of %s in %s: run npm dedupe", name, dependency, consoleLock)
			}
			if err := l.add(libraries, dependency, libraries[name]); err != nil {
				return err
			}
		}
	}
	libraries[name].importedBy(importer)
	return nil
}
