//go:build long

package releases

import (
	"os"
	"path/filepath"
	"strings"
)

// hsm runs a command of cloudhsm-cli on a cluster, and saves it with a part of its output.
func (f *filler) hsm(cluster, role, pin, line, want string) {
	f.t.Helper()
	c := command{Cluster: cluster, Role: role, PIN: pin, Command: line, Want: want}
	c.check(f.t, f.i, "")
	f.saved.Shell = append(f.saved.Shell, c)
}

const done = `"error_code": 0`

// hsmUsers creates a user of the example's HSMs, and one that is locked.
func (f *filler) hsmUsers() {
	f.t.Helper()
	cluster, admin := f.cluster(filepath.Join(f.i.Data, "ExampleKeyStore"))
	for _, user := range []string{"app", "locked"} {
		f.createHsmUser(cluster, admin, user)
	}
	f.hsm(cluster, "admin", admin, "user list", done)
	f.hsm(cluster, "crypto-user", "app:password1", "key list --verbose", `"label": "kept"`)
	wrong := command{Cluster: cluster, Role: "crypto-user", PIN: "locked:wrong-password", Command: "key list", Want: "Login failed"}
	for range 14 { // seven on each HSM
		wrong.check(f.t, f.i, "")
	}
	f.hsm(cluster, "crypto-user", "locked:password1", "key list", "User account is locked")
}

// createHsmUser creates a crypto user with a key.
func (f *filler) createHsmUser(cluster, admin, user string) {
	f.t.Helper()
	command{cluster, "admin", admin, "user create --role crypto-user --username " + user + " --password password1", done, nil}.check(f.t, f.i, "")
	command{cluster, "crypto-user", user + ":password1", "key generate-symmetric aes --label kept --key-length-bytes 32", done, nil}.check(f.t, f.i, "")
}

// store describes a key store, which the input names.
func (f *filler) store(input members) members {
	f.t.Helper()
	return f.call("", "DescribeCustomKeyStores", input)["CustomKeyStores"].([]any)[0].(members)
}

// cluster returns the cluster of a key store, and its administrator's name and password, which are in folder.
func (f *filler) cluster(folder string) (id, admin string) {
	f.t.Helper()
	password, err := os.ReadFile(filepath.Join(folder, "admin-password"))
	if err != nil {
		f.t.Fatal(err)
	}
	return f.store(members{"CustomKeyStoreName": filepath.Base(folder)})["CloudHsmClusterId"].(string), "admin:" + strings.TrimSpace(string(password))
}

// keptStore is a key store whose cluster is deleted. Only a backup remains.
const keptStore = "Kept"

func (f *filler) deletedCluster() {
	f.t.Helper()
	folder := filepath.Join(f.i.Data, "key-stores", keptStore)
	cluster, admin := f.cluster(folder)
	f.createHsmUser(cluster, admin, "app")
	store := members{"CustomKeyStoreId": f.store(members{"CustomKeyStoreName": keptStore})["CustomKeyStoreId"]}
	f.call("", "DisconnectCustomKeyStore", store)
	f.i.Await("the disconnection", func() bool { return f.store(store)["ConnectionState"] == "DISCONNECTED" })
	f.call("", "DeleteCustomKeyStore", store)
	clusters := members{"Filters": members{"clusterIds": []string{cluster}}}
	hsms := func() []any {
		all, _ := f.call("", "DescribeClusters", clusters)["Clusters"].([]any)[0].(members)["Hsms"].([]any)
		return all
	}
	for _, h := range hsms() {
		f.call("", "DeleteHsm", members{"ClusterId": cluster, "HsmId": h.(members)["HsmId"]})
	}
	f.i.Await("the deletion of the HSMs", func() bool { return len(hsms()) == 0 })
	f.call("", "DeleteCluster", members{"ClusterId": cluster})

	backups := f.call("", "DescribeBackups", clusters)["Backups"].([]any)
	newest := backups[0].(members)
	for _, b := range backups {
		if b := b.(members); b["CreateTimestamp"].(string) > newest["CreateTimestamp"].(string) {
			newest = b
		}
	}
	ca, err := os.ReadFile(filepath.Join(folder, "customerCA.crt"))
	if err != nil {
		f.t.Fatal(err)
	}
	f.saved.Restore = restore{newest["BackupId"].(string), string(ca), command{
		Role: "crypto-user", PIN: "app:password1", Command: "key list --verbose", Want: `"label": "kept"`,
	}}
}
