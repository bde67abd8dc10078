package signin

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"strings"

	"keyward/internal/base/terminal"
)

// CallbackPath precedes the CallbackName in a redirect URI.
const CallbackPath = "/v1/callback/"

// CallbackName returns the last segment of the redirect URI for a provider, whose ID is its issuer without the scheme. Each provider has its own,
// so that the answer of one cannot pass for that of another (RFC 9700, section 4.4.2).
func CallbackName(id string) string {
	hash := sha256.Sum256([]byte(strings.ToLower(id)))
	return hex.EncodeToString(hash[:8])
}

// RedirectURI returns the address to which a provider sends browsers back.
func RedirectURI(installation, id string) string {
	return installation + CallbackPath + CallbackName(id)
}

var hostName = regexp.MustCompile(`^[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)

// ParseURL checks the address of an installation, and returns it as browsers write an origin.
func ParseURL(text string) (string, error) {
	u, err := url.Parse(strings.ToLower(text))
	if err != nil || u.User != nil || strings.Trim(u.Path, "/") != "" || strings.ContainsAny(text, "?#") || u.Scheme != "https" && u.Scheme != "http" {
		return "", fmt.Errorf("%q must be a URL without a path, such as https://kms.example.com", text)
	}
	ip, err := netip.ParseAddr(u.Hostname())
	switch {
	case err != nil && !hostName.MatchString(u.Hostname()), ip.IsUnspecified(), ip.Zone() != "":
		return "", fmt.Errorf("%q has no host that browsers can open; write it in ASCII, such as https://kms.example.com", text)
	case u.Scheme == "http" && !ip.IsLoopback() && u.Hostname() != "localhost":
		return "", fmt.Errorf("%q would send codes and credentials unencrypted; use https://, or a loopback address", text)
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.TrimSuffix(u.Host, ":"), defaultPort), nil
}

// AddURLCommand returns the command that repairs a provider that is stored without a URL.
func AddURLCommand(issuer, address string) string {
	return terminal.Command("keyward", "admin", "sign-in", "add", "--issuer", issuer, "--url", address)
}
