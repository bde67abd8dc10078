package devrun

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/base/usertext"
	"keyward/internal/command/login"
	"keyward/internal/installation"
)

// keptSettings select neither credentials nor an endpoint. The command's profiles omit all others,
// so that a future source of credentials cannot slip through.
var keptSettings = []string{
	"output", "cli_pager", "cli_binary_format", "cli_timestamp_format", "cli_follow_urlparam",
	"parameter_validation", "retry_mode", "max_attempts",
	"s3", "request_checksum_calculation", "response_checksum_validation",
}

// profiles is the content of the developer's AWS configuration and credentials files.
type profiles struct {
	byName   map[string]login.Section
	selected login.Section // by the shell
	services login.Section // of the selected profile
}

func readProfiles(shell variables) profiles {
	read := func(variable, fallback string) map[string]login.Section {
		return login.ParseSections(readText(shell.expandHome(cmp.Or(shell[variable], fallback))))
	}
	config := read("AWS_CONFIG_FILE", "~/.aws/config")
	credentials := read("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")

	p := profiles{byName: map[string]login.Section{}}
	p.merge("default", config["default"])
	for header, settings := range config {
		if name, ok := strings.CutPrefix(header, "profile "); ok {
			p.merge(name, settings)
		}
	}
	for name, settings := range credentials {
		p.merge(name, settings)
	}

	p.selected = p.byName[cmp.Or(shell["AWS_PROFILE"], shell["AWS_DEFAULT_PROFILE"], "default")]
	p.services = config["services "+p.selected["services"]]
	return p
}

// readText treats an unreadable file as empty, because the command does not depend on it.
func readText(path string) string {
	text, err := os.ReadFile(path)
	if err == nil {
		text, err = usertext.Decode(text)
	}
	if err != nil {
		return ""
	}
	return string(text)
}

func (p profiles) merge(name string, settings login.Section) {
	if p.byName[name] == nil {
		p.byName[name] = login.Section{}
	}
	maps.Copy(p.byName[name], settings)
}

// serviceEndpoints returns the URLs in the selected profile's services section, by service.
func (p profiles) serviceEndpoints() map[string]string {
	endpoints := map[string]string{}
	for service, nested := range p.services {
		for line := range strings.Lines(nested) {
			if name, url, _ := strings.Cut(line, "="); strings.TrimSpace(name) == "endpoint_url" {
				endpoints[service] = strings.TrimSpace(url)
			}
		}
	}
	return endpoints
}

// replaceProfiles gives every profile the server's access key, so that an application that selects
// a profile by name still works. The shell's profile becomes the default one.
func (env variables) replaceProfiles(p profiles, server installation.Environment) error {
	var config, credentials strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.byName)) {
		header := "profile " + name
		settings := p.byName[name]
		if name == "default" {
			header = name
			settings = p.selected
		}

		fmt.Fprintf(&config, "[%s]\nregion = %s\nendpoint_url = %s\n",
			header, server.Region, server.Endpoint)
		for _, setting := range keptSettings {
			if value, ok := settings[setting]; ok {
				fmt.Fprintf(&config, "%s = %s\n", setting, strings.ReplaceAll(value, "\n", "\n  "))
			}
		}

		fmt.Fprintf(&credentials, "[%s]\naws_access_key_id = %s\naws_secret_access_key = %s\n",
			name, server.AccessKeyID, server.SecretKey.Expose())
	}

	configFile := filepath.Join(server.Data, "aws-config")
	credentialsFile := filepath.Join(server.Data, "aws-credentials")
	env["AWS_CONFIG_FILE"] = configFile
	env["AWS_SHARED_CREDENTIALS_FILE"] = credentialsFile
	env["AWS_CREDENTIAL_PROFILES_FILE"] = credentialsFile // for the SDK for Java 1
	env["AWS_SDK_LOAD_CONFIG"] = "1"                      // or the SDK for JavaScript 2 reads ~/.aws

	return errors.Join(
		os.WriteFile(configFile, []byte(config.String()), 0o600),
		os.WriteFile(credentialsFile, []byte(credentials.String()), 0o600),
	)
}
