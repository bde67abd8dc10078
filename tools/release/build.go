package main

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// The image's labels and the bill of materials describe keyward with these words.
const (
	description = "Key management service that is compatible with AWS KMS"
	authors     = "The authors of keyward"
	ownLicense  = "Apache-2.0"
)

//go:embed files
var embeddedFiles embed.FS

// embedded returns one of the files that are not built, such as a unit of systemd.
func embedded(name string) []byte {
	data, err := embeddedFiles.ReadFile("files/" + name)
	if err != nil {
		panic(err) // the names are constants
	}
	return data
}

// release is what all artefacts have in common.
type release struct {
	source  string
	number  string    // of the release that the source is, or will be: 1.2.0
	version string    // the number, or 1.2.0-dev.345.g0123abcd between releases
	commit  string    // with ", modified" if the source has changes
	author  string    // Name <address>, of the commit
	made    time.Time // of the commit; the time of every file in the artefacts
	license []byte
	pages   []file // the documentation

	authorities component // only in the image

	manual      []byte            // the manual page
	completions map[string][]byte // the script for each shell
}

// binary is keyward for one system.
type binary struct {
	os, arch   string // as Go names them
	program    []byte
	device     []byte      // keyward-device
	library    []byte      // for PKCS #11; only on Linux
	components []component // the work of others in these files
}

// describe reads the version, the commit and the documentation.
func describe(source string) (*release, error) {
	r := &release{source: source}
	if err := r.describeVersion(); err != nil {
		return nil, err
	}
	var err error
	if r.license, err = os.ReadFile(filepath.Join(source, "LICENSE")); err != nil {
		return nil, err
	}
	if r.pages, err = readPages(source); err != nil {
		return nil, err
	}
	if r.authorities, err = r.describeAuthorities(); err != nil {
		return nil, err
	}
	return r, r.describeCommands()
}

// readPages reads the documentation. Links between the pages also work in the artefacts, because the folders are the same.
func readPages(source string) (pages []file, err error) {
	patterns := []string{
		"*.md", "docs/*.md", "docs/*.yml", "docs/*.json", "docs/*/*",
		"examples/README.md", "examples/*/[a-z]*.*", // without caches and installed packages
	}
	for _, pattern := range patterns {
		names, err := fs.Glob(os.DirFS(source), pattern)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			data, err := os.ReadFile(filepath.Join(source, name))
			if err != nil {
				return nil, err
			}
			pages = append(pages, file{name: name, mode: 0o644, data: data})
		}
	}
	return pages, nil
}

// programs are the main packages of a release.
var programs = []string{"./cmd/keyward", "./cmd/keyward-device"}

// settings returns the environment that fixes everything that changes the result of a build.
func settings(system, arch string) []string {
	return []string{
		"CGO_ENABLED=0", "GOOS=" + system, "GOARCH=" + arch, "GOAMD64=v1", "GOARM64=v8.0",
		"GOFLAGS=", "GOEXPERIMENT=", "GOFIPS140=off", "GOWORK=off",
	}
}

// hostSettings are the settings for programs that run during the build.
var hostSettings = settings(runtime.GOOS, runtime.GOARCH)

// build compiles keyward for a target such as linux/arm64.
func (r *release) build(target string) (b binary, err error) {
	system, arch, _ := strings.Cut(target, "/")
	b = binary{os: system, arch: arch}
	dir, err := os.MkdirTemp("", "keyward-release-")
	if err != nil {
		return b, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	env := settings(system, arch)
	if b.components, err = r.components(env); err != nil {
		return b, err
	}
	// Go's own record of the commit depends on the tags of earlier commits, so the build leaves it out and sets ours.
	flags := "-s -w -X keyward/internal/command/cli.builtAs=" + r.version + " -X 'keyward/internal/command/cli.builtFrom=" + r.commit + "'"
	if _, err := r.output(env, "go", append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags", flags, "-o", dir}, programs...)...); err != nil {
		return b, err
	}
	if b.program, err = os.ReadFile(filepath.Join(dir, "keyward")); err != nil {
		return b, err
	}
	if b.device, err = os.ReadFile(filepath.Join(dir, "keyward-device")); err != nil {
		return b, err
	}
	if system == "linux" {
		if b.library, err = r.buildLibrary(arch, dir); err != nil {
			return b, err
		}
	}
	return b, nil
}

// output runs a command in the repository and returns its standard output.
func (r *release) output(env []string, name string, args ...string) ([]byte, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = r.source, append(os.Environ(), env...), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", name, args[0], err)
	}
	return out, nil
}
