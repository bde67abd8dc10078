package clusters

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"keyward/internal/base/durable"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
	"keyward/internal/hsm/clusterconfig"
)

// machineFolder has the configurations that root made for all users of the machine. Tests replace it.
var machineFolder = "/etc/keyward/clusters"

// standardFile has the settings of configure-cli. Its name is not that of a cluster's configuration.
const standardFile = "configure-cli.json"

// Standard holds the settings of configure-cli. They are for commands without --cluster-id, and name a cluster by its id or by addresses
// of HSMs, or none.
type Standard struct {
	clusterconfig.Config
	HsmCaCert string `json:"hsmCaCert,omitempty"` // a path; customerCA if empty
}

// NamesCluster reports whether configure-cli chose a cluster.
func (s Standard) NamesCluster() bool { return s.ClusterID != "" || len(s.Addresses) > 0 }

// over returns c with the settings of configure-cli that are set.
func (s Standard) over(c clusterconfig.Config) (clusterconfig.Config, error) {
	if len(s.Addresses) > 0 || len(s.Machines) > 0 {
		c.Addresses, c.Machines = s.Addresses, s.Machines
	}
	c.Region = cmp.Or(s.Region, c.Region)
	c.Endpoint = cmp.Or(s.Endpoint, c.Endpoint)
	c.ClusterCertificate = joinPEM(s.ClusterCertificate, c.ClusterCertificate)
	c.Label = cmp.Or(s.Label, c.Label)
	c.DisableKeyAvailabilityCheck = s.DisableKeyAvailabilityCheck || c.DisableKeyAvailabilityCheck
	if s.HsmCaCert == "" {
		return c, nil
	}
	var err error
	c.TrustAnchor, err = ReadCA(s.HsmCaCert)
	return c, err
}

// Places are the folders of configurations, in order of precedence. configure-cli writes to the first.
type Places []string

// FindPlaces returns only the installation's folder if KEYWARD_DATA names one that this user can read. Otherwise users have a folder of their
// own, and root writes for all users, because scripts for AWS run configure-cli with sudo. If HOME is not root's home folder, root is a user, too.
func FindPlaces(getenv func(string) string) (Places, error) {
	if data := getenv("KEYWARD_DATA"); data != "" {
		return PlacesIn(clusterconfig.DirIn(data), getenv)
	}
	own, err := clusterconfig.Dir(getenv)
	if os.Geteuid() == 0 {
		switch {
		case err != nil: // no HOME
			return Places{machineFolder}, nil
		case getenv("SUDO_USER") != "" || getenv("HOME") == homeOfRoot():
			return Places{machineFolder, own}, nil
		}
		return Places{own}, nil
	}
	_, missing := os.Stat(machineFolder)
	_, denied := os.ReadDir(own)
	switch {
	case err != nil, errors.Is(denied, fs.ErrPermission): // a web server's worker has no HOME, or that of root
		return Places{machineFolder}, nil
	case missing != nil: // or in a folder that is closed to users
		return Places{own}, nil
	}
	return Places{own, machineFolder}, nil
}

// PlacesIn returns only the folder dir. If this user cannot read it, as a web server's worker, it returns the places of a user without an
// installation.
func PlacesIn(dir string, getenv func(string) string) (Places, error) {
	if _, denied := os.ReadDir(dir); !errors.Is(denied, fs.ErrPermission) {
		return Places{dir}, nil
	}
	return FindPlaces(func(name string) string {
		if name == "KEYWARD_DATA" {
			return ""
		}
		return getenv(name)
	})
}

func homeOfRoot() string {
	root, err := user.LookupId("0")
	if err != nil {
		return "/root"
	}
	return root.HomeDir
}

// Read returns the ids of the configured clusters and the settings of configure-cli. A user's own folder hides the machine's, if it has
// either.
func (p Places) Read() (ids []string, s Standard, err error) {
	configured := false
	for _, dir := range p {
		found, err := clusterconfig.List(dir)
		if err != nil {
			return nil, s, err
		}
		ids = append(ids, found...)
		text, err := servicedir.ReadFile(filepath.Join(dir, standardFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, s, err
		}
		if err == nil && !configured {
			if err := usertext.JSON(text, &s); err != nil {
				return nil, s, fmt.Errorf("reading %s: %w", filepath.Join(dir, standardFile), err)
			}
			configured = true
		}
		if dir != machineFolder && (configured || len(ids) > 0) {
			break
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), s, nil
}

// Load returns the cluster's stored configuration, or one with only the id.
func (p Places) Load(id string) (clusterconfig.Config, error) {
	for _, dir := range p {
		c, err := clusterconfig.Load(dir, id)
		if !errors.Is(err, fs.ErrNotExist) {
			return c, err
		}
	}
	return clusterconfig.Config{ClusterID: id}, nil
}

// Save writes to the first folder.
func (p Places) Save(c clusterconfig.Config) error {
	return p.write(func(dir string) error { return clusterconfig.Save(dir, c) })
}

// SaveOwn writes to the user's own folder, unless root configured the cluster for all users.
func (p Places) SaveOwn(c clusterconfig.Config) error {
	_, err := clusterconfig.Load(p[0], c.ClusterID)
	if own := slices.IndexFunc(p, func(dir string) bool { return dir != machineFolder }); err != nil && own >= 0 {
		p = p[own:]
	}
	return p.Save(c)
}

// SaveStandard replaces the settings of configure-cli.
func (p Places) SaveStandard(s Standard) error {
	text, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	return p.write(func(dir string) error {
		return errors.Join(durable.Mkdir(dir), durable.WriteFile(filepath.Join(dir, standardFile), append(text, '\n')))
	})
}

// write lets change write to the first folder. All users may read the machine's folder, which holds no secrets.
func (p Places) write(change func(dir string) error) error {
	dir := p[0]
	if dir != machineFolder {
		return servicedir.Change(dir, func() error { return change(dir) })
	}
	for _, made := range []string{filepath.Dir(dir), dir} {
		err := os.Mkdir(made, 0o755)
		if err == nil {
			err = os.Chmod(made, 0o755) // the umask of root may keep others out
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	if err := change(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		err = errors.Join(err, os.Chmod(filepath.Join(dir, entry.Name()), 0o644))
	}
	return err
}

// Remove deletes a cluster's configuration, and reports whether there was one. The machine's stays if the user has an own one.
func (p Places) Remove(id string) (found bool, err error) {
	_, chosen, err := p.Read()
	if err != nil {
		return false, err
	}
	if chosen.ClusterID == id {
		if err := p.SaveStandard(Standard{}); err != nil {
			return false, err
		}
		found = true
	}
	for _, dir := range p {
		ids, err := clusterconfig.List(dir)
		if err != nil {
			return found, err
		}
		if slices.Contains(ids, id) {
			path := filepath.Join(dir, id)
			err := servicedir.Change(dir, func() error {
				return errors.Join(os.Remove(path+".json"), os.Remove(path+".crt"))
			})
			if err != nil || dir != machineFolder {
				return true, err
			}
			found = true
		}
	}
	return found, nil
}
