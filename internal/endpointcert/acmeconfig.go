package endpointcert

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/mail"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
)

// ACMEFlags are the operator's settings for certificates by ACME.
type ACMEFlags struct {
	Directory string   // the URL of the CA's directory; empty without ACME
	Names     []string // the host names of the certificate
	CA        string   // a PEM file with the root of a private CA
	Email     string
	// BindingID and BindingKey, a file, are the credentials of an external account binding (RFC 8555, section 7.3.4).
	BindingID, BindingKey string
}

// ACMEConfig is the checked form of ACMEFlags, with the contents of their files.
type ACMEConfig struct {
	directory  string
	host       string   // the first of the operator's names
	names      []string // sorted
	roots      []*x509.Certificate
	contact    []string
	bindingID  string
	bindingKey secret.Bytes

	// certificateID is the same for all nodes that need the same certificate. It includes the roots, because a CA that was
	// installed again has its old URL.
	certificateID string
}

// Read checks the flags and reads their files. It returns nil if no flag is set.
func (f ACMEFlags) Read() (*ACMEConfig, error) {
	if f.Directory == "" {
		if len(f.Names) > 0 || f.CA+f.Email+f.BindingID+f.BindingKey != "" {
			return nil, errors.New("the ACME flags require a CA, and there is no default: add --acme-directory URL")
		}
		return nil, nil
	}
	if u, err := url.Parse(f.Directory); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return nil, errors.New("--acme-directory needs an https URL without a password, such as https://ca.example.com/acme/acme/directory")
	}
	c := &ACMEConfig{directory: f.Directory, bindingID: f.BindingID}
	if err := c.setNames(f.Names); err != nil {
		return nil, err
	}
	if f.Email != "" {
		address, err := mail.ParseAddress(f.Email)
		if err != nil {
			return nil, fmt.Errorf("--acme-email is %q: specify one e-mail address, such as ops@example.com", f.Email)
		}
		c.contact = []string{"mailto:" + address.Address}
	}
	if f.CA != "" {
		text, err := os.ReadFile(f.CA)
		if err == nil {
			c.roots, err = usertext.Certificates(text)
		}
		if err != nil {
			return nil, fmt.Errorf("--acme-ca %s: %w", f.CA, err)
		}
	}
	c.certificateID = fmt.Sprintf("%s %s %x", c.directory, c.names, sha256.Sum256(c.RootsPEM()))
	if (f.BindingID == "") != (f.BindingKey == "") {
		return nil, errors.New("--acme-eab-id and --acme-eab-key-file must be used together: the CA issues both")
	}
	if f.BindingKey != "" {
		if err := c.readBindingKey(f.BindingKey); err != nil {
			return nil, fmt.Errorf("--acme-eab-key-file: %w", err)
		}
	}
	return c, nil
}

func (c *ACMEConfig) setNames(names []string) error {
	if len(names) == 0 {
		return errors.New("--acme-directory needs the host name that clients use: add --acme-name HOST")
	}
	for _, given := range names {
		name := strings.ToLower(strings.TrimSuffix(given, "."))
		if _, err := netip.ParseAddr(name); err == nil || !IsHostName(name) {
			return fmt.Errorf("--acme-name is %q: specify a host name such as kms.example.com, not an address, a URL or a wildcard", given)
		}
		c.names = append(c.names, name)
	}
	c.host = c.names[0]
	c.names = slices.Compact(slices.Sorted(slices.Values(c.names)))
	return nil
}

func (c *ACMEConfig) readBindingKey(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("specify the path of a file that contains the key: %w", errors.Unwrap(err)) // without the path, which may be the key
	}
	defer clear(text)
	key, err := base64.RawURLEncoding.DecodeString(strings.Trim(string(usertext.Secret(text)), "= \t"))
	if err != nil || len(key) == 0 {
		return errors.New("the file must contain only the HMAC key, in base64url, as the CA shows it")
	}
	c.bindingKey = secret.New(key)
	return nil
}

// RootsPEM returns the certificates of ACMEFlags.CA, for clients to trust, or nil.
func (c *ACMEConfig) RootsPEM() (text []byte) {
	for _, root := range c.roots {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: root.Raw})...)
	}
	return text
}

// orderID is the same for all nodes that send the CA the same requests. A corrected flag changes it, which ends the back-off.
func (c *ACMEConfig) orderID() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %x", c.certificateID, c.contact, c.bindingID, c.bindingKey.Expose())))
}
