// Package shellenv keeps a shell's earlier variables from sending requests to another server, or from
// signing them with other credentials. Every file and command that prints AWS variables uses it.
//
// Its scripts work in sh, bash, zsh and fish. Scripts parse the lines that begin with "export", so
// each of those sets one variable to a literal value. The other lines end with a semicolon, because
// an unquoted eval $(…) joins all lines.
package shellenv

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// These variables must be unset, and not emptied: botocore would look for a profile named "".
var (
	profiles = []string{"AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"}
	sessions = []string{"AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN", "AWS_CREDENTIAL_EXPIRATION"}

	// Credentials replace an access key in the environment, or make requests with it fail.
	Credentials = slices.Concat(profiles, sessions)

	// Endpoints take precedence over AWS_ENDPOINT_URL. They are unset instead of redirected, so that
	// a later change of AWS_ENDPOINT_URL takes effect.
	Endpoints = []string{"AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL_IAM", "AWS_ENDPOINT_URL_CLOUDHSM_V2"}
)

// Options make SDKs ignore or reject a custom endpoint. They are set to false, because a profile can
// enable them too.
var Options = []string{
	"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT",
}

// defineUnset is for fish. Without -g, it would permanently delete the user's universal variables.
const defineUnset = "type unset >/dev/null 2>&1 || alias unset='set -eg';\n"

// Reset returns the commands that precede the variables of an endpoint and an access key. If the
// endpoint is empty, the shell keeps its endpoint. Without hasKey, it keeps its credentials.
func Reset(endpoint string, hasKey bool) string {
	var text strings.Builder
	text.WriteString(defineUnset)

	if hasKey {
		text.WriteString(unset(profiles...) + unset(sessions...))
	}
	if endpoint == "" {
		return text.String()
	}

	stale := slices.Clone(Endpoints)
	if strings.HasPrefix(endpoint, "http:") { // with HTTPS, it may be the operator's private CA
		stale = append(stale, "AWS_CA_BUNDLE")
	}
	text.WriteString(unset(stale...))
	text.WriteString(BypassProxy(endpoint))

	for _, name := range Options {
		text.WriteString(Export(name, "false"))
	}
	return text.String()
}

func unset(names ...string) string { return "unset " + strings.Join(names, " ") + ";\n" }

// Export returns the command that sets a variable.
func Export(name, value string) string {
	return "export " + name + "='" + strings.ReplaceAll(value, "'", `'\''`) + "'\n"
}

// plainHost matches the hosts that need no quoting. Root evaluates scripts for endpoints that the
// server's user can choose, and URLs allow quotes and $( in a host.
var plainHost = regexp.MustCompile(`^[\w.:-]+$`)

// BypassProxy returns the commands that exempt an endpoint from the shell's proxy. It returns "" for
// HTTPS on another host: a proxy cannot read those requests, and may be the only route.
func BypassProxy(endpoint string) string {
	parsed, err := url.Parse(endpoint)
	if err != nil || !plainHost.MatchString(parsed.Hostname()) {
		return ""
	}
	if parsed.Scheme == "https" && !isLoopback(parsed.Hostname()) {
		return ""
	}

	hosts := NoProxy(parsed) // Go prefers the upper-case name, and most other clients the lower-case one
	return prepend(hosts, "no_proxy", "NO_PROXY") + prepend(hosts, "NO_PROXY", "no_proxy")
}

// prepend extends a list of hosts, except "*", which matches all hosts only if it stands alone.
// $no_proxy would fail under set -u, and fish has no ${no_proxy-}.
func prepend(hosts, name, fallback string) string {
	list := fmt.Sprintf("$(printenv %s || printenv %s)", name, fallback)
	return fmt.Sprintf(`eval 'test "%s" = "*" || export %s="%s,%[1]s"';`+"\n", list, name, hosts)
}

func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && address.IsLoopback()
}

// NoProxy returns the entries in no_proxy for an endpoint.
func NoProxy(endpoint *url.URL) string {
	host := endpoint.Hostname()
	if strings.Contains(host, ":") { // Python compares IPv6 addresses with brackets, curl without
		return host + ",[" + host + "]"
	}
	return host
}
