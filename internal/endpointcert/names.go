package endpointcert

import (
	"context"
	"errors"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
)

var hostName = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?)*$`)

// IsHostName reports whether a certificate can be issued for name.
func IsHostName(name string) bool {
	return len(name) <= 253 && hostName.MatchString(strings.ToLower(name))
}

// HostNames returns localhost, the machine's host name, its short and its full name, and further names, all in lower case.
func HostNames(ctx context.Context, further ...string) []string {
	names := slices.Clone(further)
	if name, err := os.Hostname(); err == nil {
		short, _, _ := strings.Cut(name, ".")
		names = append(names, name, short, fullName(ctx, name))
	}
	return SharedNames(names...)
}

// SharedNames is HostNames without the names of this host.
func SharedNames(further ...string) []string {
	names := append([]string{"localhost"}, further...)
	for i := range names {
		names[i] = strings.ToLower(strings.TrimSuffix(names[i], "."))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !IsHostName(name) })
}

// fullName returns the machine's name with its domain if /etc/hosts has it, or "". It does not ask name servers: they may be
// slow, and could make the authority's certificate permit names of others.
func fullName(ctx context.Context, name string) string {
	hostsFile := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("name servers are not asked")
	}}
	full, err := hostsFile.LookupCNAME(ctx, name)
	if err != nil {
		return ""
	}
	return full
}
