package clusters

import (
	"os"
	"slices"
	"testing"
)

func TestFindPlaces(t *testing.T) {
	const home = "/somewhere/.config/keyward/cloudhsm-cli"
	root := os.Geteuid() == 0
	for _, test := range []struct {
		env   map[string]string
		first string // where configure-cli writes
	}{
		{map[string]string{"KEYWARD_DATA": "/data", "HOME": "/somewhere", "SUDO_USER": "x"}, "/data/cloudhsm-cli"},
		{map[string]string{"HOME": "/somewhere"}, home},
		{map[string]string{"HOME": "/somewhere", "SUDO_USER": "x"}, map[bool]string{true: machineFolder, false: home}[root]},
	} {
		got, err := FindPlaces(func(name string) string { return test.env[name] })
		if err != nil || got[0] != test.first {
			t.Errorf("%v: %v, %v; want %s first", test.env, got, err, test.first)
		}
		if test.env["KEYWARD_DATA"] != "" && slices.Contains(got, machineFolder) {
			t.Errorf("%v: the machine's folder counts: %v", test.env, got)
		}
	}
}
