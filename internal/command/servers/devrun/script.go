package devrun

import (
	"fmt"
	"net/url"
	"strings"

	"keyward/internal/installation"
)

// conflicting lists the variables that take precedence over AWS_ENDPOINT_URL or the access key, or
// make a client fail. Each row is one line of Script.
//
// They cannot simply be emptied: botocore would look for a profile named "". Script unsets the
// service endpoints instead of redirecting them, so that an env file can still be sourced later.
var conflicting = [][]string{
	{"AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"},
	{"AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN", "AWS_CREDENTIAL_EXPIRATION", "AWS_CA_BUNDLE"},
	{"AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL_IAM", "AWS_ENDPOINT_URL_CLOUDHSM_V2"},
}

// disabled lists the options with which SDKs ignore or reject a custom endpoint. They are set to
// false, because a profile can enable them too.
var disabled = []string{
	"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT",
}

// Script returns the commands that connect bash, zsh or fish to a server. Scripts parse the lines
// that begin with "export", so each of those sets one variable to a literal value.
func Script(server installation.Environment, emulator *url.URL) string {
	var text strings.Builder

	// fish has no unset. Without -g, it would permanently delete the user's universal variables.
	text.WriteString("type unset >/dev/null 2>&1 || alias unset='set -eg'\n")
	for _, names := range conflicting {
		fmt.Fprintln(&text, "unset", strings.Join(names, " "))
	}

	// $no_proxy would fail under set -u, and fish has no ${no_proxy-}.
	fmt.Fprintf(&text, `eval 'export no_proxy="%s,$(printenv no_proxy || printenv NO_PROXY)"'`+"\n",
		proxyException(server, emulator))

	for _, name := range disabled {
		fmt.Fprintf(&text, "export %s='false'\n", name)
	}
	if emulator != nil {
		fmt.Fprintf(&text, "export %s_%s='%s'\n", endpointVariable, directService, emulator)
	}
	return text.String() + server.Script()
}

// proxyException returns the entries for no_proxy of the server and of its emulator, if it has one.
func proxyException(server installation.Environment, emulator *url.URL) string {
	endpoint, err := url.Parse(server.Endpoint)
	if err != nil {
		return "localhost"
	}

	if emulator != nil && emulator.Hostname() != endpoint.Hostname() {
		return noProxyEntries(endpoint) + "," + noProxyEntries(emulator)
	}
	return noProxyEntries(endpoint)
}

func noProxyEntries(endpoint *url.URL) string {
	host := endpoint.Hostname()
	if strings.Contains(host, ":") { // Python compares IPv6 addresses with brackets, curl without
		return host + ",[" + host + "]"
	}
	return host
}
