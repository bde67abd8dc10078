package devrun

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"keyward/internal/base/shellenv"
	"keyward/internal/installation"
)

// variables is the environment of a process.
type variables map[string]string

// hiddenPrefixes match further sources of credentials. An SDK reaches them only if the application
// skips the access key in the environment, for example with its own provider chain.
var hiddenPrefixes = []string{
	"AWS_ACCESS_KEY", "AWS_SECRET_KEY", "AWS_CREDENTIAL_", "AWS_BEARER_TOKEN_",
	"AWS_CONTAINER_CREDENTIALS_", "AWS_CONTAINER_AUTHORIZATION_",
	"AMAZON_ACCESS_KEY_ID", "AMAZON_SECRET_ACCESS_KEY", "AMAZON_SESSION_TOKEN", // Ruby
}

// Environment returns the variables for a command that must call only the given server. It writes
// the files that they refer to into the server's data directory. emulator is nil without --forward.
func Environment(inherited []string, server installation.Environment, emulator *url.URL) ([]string, error) {
	shell := parseVariables(inherited)
	profiles := readProfiles(shell)

	env := maps.Clone(shell)
	env.hideCredentials()
	env.keepOtherEndpoints(profiles, emulator)
	env.useServer(server)
	env.bypassProxy(proxyException(server, emulator))
	env.passThroughRunners(server)

	if err := env.replaceProfiles(profiles, server); err != nil {
		return nil, fmt.Errorf("writing the command's AWS profiles: %w", err)
	}
	bundle := shell.expandHome(cmp.Or(shell["AWS_CA_BUNDLE"], profiles.selected["ca_bundle"]))
	if err := env.trust(bundle, server); err != nil {
		return nil, fmt.Errorf("writing the command's CA bundle: %w", err)
	}

	var list []string
	for _, name := range slices.Sorted(maps.Keys(env)) {
		list = append(list, name+"="+env[name])
	}
	return list, nil
}

func parseVariables(list []string) variables {
	env := variables{}
	for _, variable := range list {
		name, value, _ := strings.Cut(variable, "=")
		env[name] = value
	}
	return env
}

func (env variables) hideCredentials() {
	for _, name := range slices.Concat(shellenv.Credentials, shellenv.Endpoints, []string{"AWS_CA_BUNDLE"}) {
		delete(env, name)
	}
	for _, prefix := range hiddenPrefixes {
		maps.DeleteFunc(env, func(name, _ string) bool { return strings.HasPrefix(name, prefix) })
	}

	env["AWS_EC2_METADATA_DISABLED"] = "true"
	env["BOTO_CONFIG"] = os.DevNull // instead of ~/.boto
	env["KEYWARD_SERVICE"] = "none" // commands need no credentials for an installed service
}

// bypassProxy keeps the proxy for other hosts, from which the command may download dependencies.
func (env variables) bypassProxy(host string) {
	lower, upper := env["no_proxy"], env["NO_PROXY"]

	extend := func(list string) string {
		if list == "*" { // only matches all hosts if it stands alone
			return list
		}
		return strings.TrimSuffix(host+","+list, ",")
	}
	env["no_proxy"] = extend(cmp.Or(lower, upper))
	env["NO_PROXY"] = extend(cmp.Or(upper, lower))
}

// expandHome replaces a leading ~, as botocore does in the paths of its files.
func (env variables) expandHome(path string) string {
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		return env["HOME"] + "/" + rest
	}
	return path
}
