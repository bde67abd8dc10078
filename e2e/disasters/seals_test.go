//go:build long

package disasters

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/keywardtest/tpmtest"
)

// seal returns a command of `keyward admin seal` that unlocks the root key with the nodes' key file.
func seal(args string) string {
	return "keyward admin seal " + args + ` --database "$DATABASE" --seal-key "$SEAL_KEY"`
}

// sealsOfKind returns the IDs of the seals whose kind begins with a word, the oldest first.
func (r *run) sealsOfKind(word string) []string {
	return strings.Fields(r.Shell(seal("list") + ` | awk '$2 == "` + word + `" { print $1 }'`))
}

// changeSeal replaces the seal key that all machines read, and reboots them. No older backup opens with the new key, and keyward must say so.
func (r *run) changeSeal() {
	old := r.sealsOfKind("key")[0]
	r.Shell(seal(`add --new-seal-key "$SEAL_KEY.new"`) + `; mv "$SEAL_KEY.new" "$SEAL_KEY"`)
	r.rebootEach()
	r.Shell(seal("remove --yes " + old))
	r.awaitRed()
	r.save()
}

// startWith starts a node that is off with another seal. Like the package's unit, it also names a key file that is not there.
func (r *run) startWith(n *sitetest.Node, uri string, o keywardtest.Options) {
	o.Seal, o.Args = filepath.Join(r.TempDir(), "destroyed.key"), append([]string{"--seal", uri, "--hsms", n.Directory}, r.Flags...)
	n.Installation = n.Join(n.Network.URL, o)
	r.awaitHsms()
}

// withTPM lets a machine start with its TPM. After undo it has the shared key file again, because older dumps have no other seal.
func (r *run) withTPM() (n *sitetest.Node, tpm *tpmtest.TPM, undo func()) {
	n, tpm = r.pick(), tpmtest.Start(r)
	r.Shell(seal("add --new-seal " + tpm.Seal))
	withKeyFile := n.Installation
	r.off(n)
	r.startWith(n, tpm.Seal, keywardtest.Options{})
	return n, tpm, func() {
		r.off(n)
		n.Installation = withKeyFile
		r.on(n)
		for _, id := range r.sealsOfKind("TPM") {
			r.Shell(seal("remove --yes " + id))
		}
	}
}

// loseTPM clears the TPM of a machine while that is off and misses a key.
func (r *run) loseTPM() {
	n, tpm, undo := r.withTPM()
	r.off(n)
	tpm.Clear()
	n.Launch()
	if n.Ready() == nil || !strings.Contains(n.Log(), "keyward admin seal add --new-seal tpm") {
		r.Fatalf("the node starts with a cleared TPM, or does not say what to do:\n%s", n.Log())
	}
	r.AwaitActive(2)
	r.createKey()
	r.Shell(seal("add --new-seal " + tpm.Seal))
	r.on(n)
	r.repair()
	undo()
}

// clearTPM clears the TPM of a machine that runs, and rotates the root key.
func (r *run) clearTPM() {
	_, tpm, undo := r.withTPM()
	r.turnGreen()
	tpm.Clear()
	_, _ = r.follow("keyward admin rotate-root-key") // it may refuse
	r.awaitRed()
	r.Shell(`keyward admin seal add --database "$DATABASE" --new-seal ` + tpm.Seal) // with no other seal: the running node has the root key
	r.turnGreen()
	r.prove()
	undo()
}

// sealWithOwnHsms moves the seal into the installation's own HSMs, as far as keyward lets it. One node after the other could restart with that
// seal, but not all together.
func (r *run) sealWithOwnHsms() {
	binary, home := keywardtest.BinaryWithDevice(r), r.TempDir()
	pin := filepath.Join(home, "pin")
	r.Must(os.WriteFile(pin, []byte("web:password1"), 0o600))
	uri := fmt.Sprintf("pkcs11:token=hsm1;object=seal?module-path=%s/libkeyward-pkcs11.so&pin-source=%s", filepath.Dir(binary), pin)
	try := func(command string) bool {
		_, err := r.follow("HOME="+home+" PATH="+filepath.Dir(binary)+":$PATH", command)
		return err == nil
	}
	if !try(`keyward cloudhsm-cli configure-cli --hsm-ca-cert payments/customerCA.crt --cluster-id `+r.cluster+
		` --machines "$(keyward admin hsm-hosts | awk 'NR > 1 { print $2 }' | sort -u | paste -sd,)"`) ||
		!try(fmt.Sprintf("keyward device check '%s' --create-key", uri)) {
		r.Fatal("the HSMs cannot be used as a device")
	}
	if !try(seal(fmt.Sprintf("add --new-seal '%s'", uri))) {
		return
	}
	if !try(fmt.Sprintf(`keyward admin seal remove %s --yes --database "$DATABASE" --seal '%s'`, r.sealsOfKind("key")[0], uri)) {
		r.Shell(seal("remove " + r.sealsOfKind("device")[0]))
		return
	}
	for _, n := range slices.Clone(r.Nodes) {
		r.Ask(r.Others(n)[0])
		r.off(n)
		r.AwaitActive(2)
		r.startWith(n, uri, keywardtest.Options{Binary: binary, Env: []string{"HOME=" + home}})
	}
	try(fmt.Sprintf(`keyward admin backup --database "$DATABASE" --seal '%s' --to '%s'`, uri, r.TempDir()))
	r.awaitRed()
}
