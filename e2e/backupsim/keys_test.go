//go:build long

package backupsim

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/provision"
)

// deleteAndReturn applies the fourth rule to a key whose deletion is noticed after other backups.
func (h *host) deleteAndReturn() {
	h.change((*host).rotateKey)
	h.settle()

	at := h.pick().key
	h.deleteKey(at)
	for range 4 { // more than the newest files
		h.createUser()
		h.awaitSaved()
	}
	h.backUp(h.destination)
	h.settle()

	k := &h.model.keys[at]
	var located struct{ Places []operator.KeyPlace }
	must.Do(h.t, json.Unmarshal([]byte(h.try("admin", "locate-key", k.arn, "--json").stdout), &located))

	source := slices.IndexFunc(located.Places, func(p operator.KeyPlace) bool { return p.ReturnCommand != "" })
	if source < 0 {
		h.t.Fatalf("no backup can return %s: %+v", k.arn, located.Places)
	}

	// The remaining file may be from before the key's last grants and aliases.
	h.returnKeys(append(strings.Fields(located.Places[source].ReturnCommand)[1:], "--default-policy")...)
	k.deleted = false
	k.denied = ""
	h.enable(k)

	for name, target := range h.model.aliases {
		if target == at {
			_, err := h.KMS().CreateAlias(h.t.Context(), &kms.CreateAliasInput{AliasName: &name, TargetKeyId: &k.arn})
			must.Do(h.t, apitest.UnlessCode(err, "AlreadyExistsException"))
		}
	}
	h.compareRunning()
}

func (h *host) deleteKey(at int) {
	k := &h.model.keys[at]
	in := &kms.ScheduleKeyDeletionInput{KeyId: &k.arn, PendingWindowInDays: new(int32(7))}
	must.Get(h.KMS().ScheduleKeyDeletion(h.t.Context(), in))

	h.run("clock", "advance", "8d")
	h.Await("the deletion", func() bool {
		_, err := h.KMS().DescribeKey(h.t.Context(), &kms.DescribeKeyInput{KeyId: &k.arn})
		return err != nil
	})

	k.deleted = true
	maps.DeleteFunc(h.model.grants, func(p pair, _ string) bool { return p.key == at })
}

// strandAndReturn applies the fourth rule to a restore of an older file. Both installations rotate
// keys, and only the original changes permissions.
func (h *host) strandAndReturn() {
	before := h.lastProof()
	data, _ := h.restore(before.file, before.passphrase)

	for range 2 {
		h.createKey()
		h.rotateKey()
	}
	h.togglePermission()
	h.settle()
	h.stopJob()
	h.Kill()

	stranded := h.model.keys
	h.model = before.model.clone()
	h.Installation = h.start(data)
	h.rotateKey()
	h.returnKeys("admin", "restore-keys", "--file", h.destination, "--missing")

	for n, k := range stranded {
		if n < len(before.model.keys) {
			own := &h.model.keys[n]
			own.earlier = slices.Concat(own.earlier, k.earlier, [][]byte{k.ciphertext})
		} else {
			h.enable(&k)
			h.model.keys = append(h.model.keys, k)
		}
	}
	h.compareRunning()

	// The old destination has a series from which this installation does not descend.
	h.destination += "3"
	h.tampered = false
	if h.server == nil {
		must.Do(h.t, os.Mkdir(h.destination, 0o700))
	}
	h.backUp(h.destination)
	h.startJob()
}

func (h *host) returnKeys(args ...string) {
	h.t.Helper()
	if h.model.hasHSMs {
		args = append(args, "--password-file", filepath.Join(h.Data, provision.ExampleName, provision.PasswordFile))
	}
	h.run(args...)
}

func (h *host) enable(k *key) {
	must.Get(h.KMS().EnableKey(h.t.Context(), &kms.EnableKeyInput{KeyId: &k.arn}))
	k.disabled = false
}

func (h *host) compareRunning() {
	h.t.Helper()
	if found := h.model.differences(h.t, h.Installation); len(found) > 0 {
		h.t.Fatalf("after the keys' return, the installation differs from the model:\n%s", strings.Join(found, "\n"))
	}
}
