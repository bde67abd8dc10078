// Package clusterconfig stores which HSM clusters a client knows, and how it reaches and verifies them. All clients of a
// user share one directory. It holds two files for each cluster: ID.json, and ID.crt with the customer's CA certificate.
package clusterconfig

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"keyward/internal/base/durable"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
)

// Config is a client's configuration for one cluster.
type Config struct {
	ClusterID string `json:"clusterId"`
	// Addresses of the HSMs, each an IP or host:port. If there are none, clients ask the control plane on each start.
	Addresses []string `json:"addresses,omitempty"`
	// Machines are names or IPs of the machines that run the HSMs. Clients search them, and need neither Addresses nor the control plane.
	Machines []string `json:"machines,omitempty"`
	Region   string   `json:"region,omitempty"`   // of the control plane; defaults to the AWS environment's
	Endpoint string   `json:"endpoint,omitempty"` // URL of the control plane; the AWS environment's takes precedence
	Label    string   `json:"label,omitempty"`    // of the cluster's token in PKCS #11
	// DisableKeyAvailabilityCheck allows the use of keys that exist on only one HSM.
	DisableKeyAvailabilityCheck bool `json:"disableKeyAvailabilityCheck,omitempty"`
	ClientFiles
	// ClusterCertificate is the pinned cluster certificate in PEM, which is accepted after it expires.
	ClusterCertificate string `json:"clusterCertificate,omitempty"`
	// TrustAnchor is the customer's CA certificate in PEM. It is stored in a file of its own.
	TrustAnchor string `json:"-"`
}

var clusterIDs = regexp.MustCompile(`^cluster-[2-7a-zA-Z]{11,16}$`)

const (
	configSuffix = ".json"
	anchorSuffix = ".crt"
	maxFileSize  = 1 << 20 // bytes
)

// Dir returns the directory of configurations: in the installation's data directory if KEYWARD_DATA is set, otherwise in the
// user's configuration directory.
func Dir(getenv func(string) string) (string, error) {
	if data := getenv("KEYWARD_DATA"); data != "" {
		return DirIn(data), nil
	}
	if config := getenv("XDG_CONFIG_HOME"); filepath.IsAbs(config) {
		return filepath.Join(config, "keyward", "cloudhsm-cli"), nil
	}
	home := getenv("HOME")
	if home == "" {
		return "", errors.New("neither KEYWARD_DATA nor HOME says where to keep configurations")
	}
	return filepath.Join(home, ".config", "keyward", "cloudhsm-cli"), nil
}

// DirIn returns the directory of configurations in an installation's data directory.
func DirIn(data string) string { return filepath.Join(data, "cloudhsm-cli") }

// Save writes c to dir and replaces the cluster's earlier configuration. It creates dir if necessary.
func Save(dir string, c Config) error {
	if !clusterIDs.MatchString(c.ClusterID) {
		return fmt.Errorf("%q is not a cluster id", c.ClusterID)
	}
	authorities, err := usertext.Certificates([]byte(c.TrustAnchor))
	if err != nil {
		return fmt.Errorf("saving the configuration of %s: %w", c.ClusterID, err)
	}
	var anchor []byte // in plain PEM, because other programs and earlier releases read the file, too
	for _, ca := range authorities {
		anchor = append(anchor, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})...)
	}
	encoded, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding the configuration of %s: %w", c.ClusterID, err)
	}
	if err := durable.Mkdir(dir); err != nil {
		return fmt.Errorf("making the folder of configurations: %w", err)
	}
	path := filepath.Join(dir, c.ClusterID)
	// The trust anchor comes first: a crash in between must not leave a configuration without one.
	if err := durable.WriteFile(path+anchorSuffix, anchor); err != nil {
		return err
	}
	return durable.WriteFile(path+configSuffix, append(encoded, '\n'))
}

// Load reads a cluster's configuration from dir. It returns fs.ErrNotExist if the cluster has no configuration there.
func Load(dir, clusterID string) (Config, error) {
	if !clusterIDs.MatchString(clusterID) {
		return Config{}, fmt.Errorf("%q is not a cluster id", clusterID)
	}
	path := filepath.Join(dir, clusterID)
	encoded, err := readSmall(path + configSuffix)
	if err != nil {
		return Config{}, err
	}
	var c Config
	if err := usertext.JSON(encoded, &c); err != nil {
		return Config{}, fmt.Errorf("reading the configuration of %s: %w", clusterID, err)
	}
	c.ClusterID = clusterID
	c.TrustAnchor, err = ReadTrustAnchor(path + anchorSuffix)
	return c, err
}

// List returns the IDs of the clusters that have a configuration in dir, sorted.
func List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing configurations: %w", err)
	}
	var ids []string
	for _, entry := range entries {
		id, ok := strings.CutSuffix(entry.Name(), configSuffix)
		if ok && clusterIDs.MatchString(id) {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// ReadTrustAnchor reads a certificate file of at most 1 MiB. It does not check the contents.
func ReadTrustAnchor(path string) (string, error) {
	anchor, err := readSmall(path)
	return string(anchor), err
}

// readSmall reads a file of at most maxFileSize bytes. It may be a pipe.
func readSmall(path string) ([]byte, error) {
	file, err := servicedir.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	content, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if len(content) > maxFileSize {
		return nil, fmt.Errorf("%s has more than %d bytes", path, maxFileSize)
	}
	return content, err
}
