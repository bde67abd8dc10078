package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// overlay returns the environment variables with which every go command, including those that
// tests start, compiles or embeds source in place of file. It writes its files to dir.
func overlay(dir, file, source string) (env []string, err error) {
	original, err := filepath.Abs(file)
	if err != nil {
		return nil, err
	}

	replacement := filepath.Join(dir, path.Base(file))
	replacements, err := json.Marshal(map[string]map[string]string{"Replace": {original: replacement}})
	if err != nil {
		return nil, err
	}

	// The release tool empties GOFLAGS. Go then takes the flags from the file that GOENV names.
	settings, err := goSettings()
	if err != nil {
		return nil, err
	}
	overlayFile := filepath.Join(dir, "overlay.json")
	settingsFile := filepath.Join(dir, "go.env")
	flags := fmt.Sprintf("GOFLAGS=%s '-overlay=%s'", os.Getenv("GOFLAGS"), overlayFile)

	for name, content := range map[string]string{
		replacement:  source,
		overlayFile:  string(replacements),
		settingsFile: settings + "\n" + flags + "\n",
	} {
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			return nil, err
		}
	}

	// KEYWARD_TEST_RELEASE would select a release that was built without the overlay.
	return []string{flags, "GOENV=" + settingsFile, "KEYWARD_TEST_RELEASE="}, nil
}

// goSettings returns the content of the file that `go env -w` writes.
func goSettings() (string, error) {
	name, err := output("go", "env", "GOENV")
	if err != nil {
		return "", err
	}

	content, err := os.ReadFile(strings.TrimSpace(name))
	if os.IsNotExist(err) {
		return "", nil
	}
	return string(content), err
}

// checkCompiles checks a mutated Go file or shell script. A test that builds and runs a binary
// also fails at a syntax error, which proves nothing about the rule.
func (r runner) checkCompiles(file, source string) error {
	var check *exec.Cmd
	switch {
	case path.Ext(file) == ".go":
		root, relative := module(path.Dir(file))
		check = r.goCommand(plain, root, "list", "-export", "-f", "{{/* nothing */}}", relative)
	case strings.HasPrefix(source, "#!/bin/sh\n"):
		check = exec.Command("sh", "-n")
		check.Stdin = strings.NewReader(source)
	default:
		return nil
	}

	if out, err := check.CombinedOutput(); err != nil {
		return fmt.Errorf("the mutation does not compile: %w\n%s", err, out)
	}
	return nil
}
