//go:build long

package disasters

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/storage/postgrestest"
)

// day is something that happens to a healthy installation. It updates the model, and ends with a running machine in each zone. It repairs
// nothing else.
type day struct {
	name   string
	happen func(*run)
}

var days = []day{
	{"save", (*run).save},
	{"reboot", (*run).rebootEach},
	{"lose-machine", (*run).loseMachine},
	{"planned-replacement", (*run).plannedReplacement},
	{"clone", (*run).cloneIsSwitchedOff},
	{"shared-machine", (*run).sharedMachine},
	{"lose-survivor", (*run).loseSurvivor},
	{"lose-all-machines", func(r *run) { r.passThreeMinutes(); r.loseAllMachines() }},
	{"disk-returns", (*run).diskReturns},
	{"restore-dump", (*run).restoreDump},
	{"restore-old-password", (*run).restoreOldPassword},
	{"restore-file", (*run).restoreFile},
	{"move", func(r *run) { r.backUp("--close"); r.restoreFile() }},
	{"delete-material", (*run).deleteMaterial},
	{"flip-in-key", (*run).flipInKey},
	{"flip-in-policy", (*run).flipInPolicy},
	{"clock-ahead", (*run).clockAhead},
	{"lose-tpm", (*run).loseTPM},
	{"flip-event", (*run).flipEvent},
	{"firewall", (*run).firewall},
	{"new-address", (*run).newAddress},
	{"cannot-start", (*run).cannotStart},
	{"rotate", (*run).rotate},
	{"change-seal", (*run).changeSeal},
	{"lose-proxy", (*run).loseProxy},
	{"delete-private-key", (*run).deletePrivateKey},
	{"replace-external-key", (*run).replaceExternalKey},
	{"clear-tpm", (*run).clearTPM},
	{"seal-with-own-hsms", (*run).sealWithOwnHsms},
	{"full-proxy", (*run).fillProxysDisk},
}

// pick returns a random machine, and lets the operator call another one.
func (r *run) pick() *sitetest.Node {
	n := r.Nodes[r.random.IntN(len(r.Nodes))]
	r.Ask(r.Others(n)[0])
	return n
}

// off takes the power from machines, and returns them.
func (r *run) off(machines ...*sitetest.Node) []*sitetest.Node {
	for _, n := range machines {
		n.Kill()
	}
	return slices.Clone(machines)
}

// on starts machines at the same time.
func (r *run) on(machines ...*sitetest.Node) {
	for _, n := range machines {
		n.Launch()
	}
	for _, n := range machines {
		r.Must(n.Ready())
	}
}

// replace starts machines with empty disks in the zones of machines that are off.
func (r *run) replace(machines ...*sitetest.Node) {
	for _, old := range machines {
		r.zones[r.Join(r.TempDir(), "--hsm-zone", r.zones[old])] = r.zones[old]
		r.Nodes = r.Others(old)
	}
}

// rebootEach reboots one machine after the other. Each misses a key.
func (r *run) rebootEach() {
	for _, n := range slices.Clone(r.Nodes) {
		r.Ask(r.Others(n)[0])
		r.off(n)
		r.AwaitActive(2)
		r.createKey()
		r.on(n)
		r.AwaitActive(3)
	}
}

func (r *run) loseMachine() {
	lost := r.off(r.pick())
	r.AwaitActive(2)
	r.replace(lost...)
}

// loseSurvivor is a power failure after which one machine boots first, goes on alone, and then fails for good.
func (r *run) loseSurvivor() {
	first := r.pick()
	r.off(r.Nodes...)
	r.on(first)
	r.Ask(first)
	r.until("the first machine to go on alone", func() error {
		if active := r.Active(); active != 1 {
			return fmt.Errorf("%d HSMs are active", active)
		}
		return r.Use(first.KMS(), r.Key)
	})
	r.off(first)
	r.on(r.Others(first)...)
	r.replace(first)
}

// passThreeMinutes creates a key, and lets the time pass after which the database must have all keys. It skips two minutes, and ends the
// third early if keyward says that it has copied the key. The model relies on the time alone.
func (r *run) passThreeMinutes() {
	id, n := r.createKey(), r.Nodes[0]
	rehearsal := n.Join(n.Network.URL, keywardtest.Options{Args: append([]string{"--dev"}, r.Flags...)})
	rehearsal.Shell(r.Dir, "keyward clock advance 2m", "")
	rehearsal.Stop()
	r.withinAMinute(func() bool {
		lacking, err := r.paste(`keyward admin cluster-copies --missing-from "$(keyward admin cluster-copies | awk '/latest$/ { print $2 }')"`)
		return err == nil && !strings.Contains(lacking, id)
	})
	r.keys.change(func(_ string, k *key) { k.inBackup = true })
}

func (r *run) loseAllMachines() {
	r.replace(r.off(r.Nodes...)...)
	r.keys.change(func(_ string, k *key) { k.onDisks = false })
}

// diskReturns loses all machines and goes on without their newest keys. Later, one of the machines starts again.
func (r *run) diskReturns() {
	found, before := r.pick(), maps.Clone(r.keys)
	r.loseAllMachines()
	r.repair()
	r.createKey()
	r.on(found)
	r.Nodes = append(r.Nodes, found)
	for id, k := range before {
		if _, kept := r.keys[id]; !kept && !k.isPair() {
			r.keys[id] = k
		}
	}
	r.restoreKeys()
	r.Nodes = r.Others(found)
	r.off(found)
}

func (r *run) save() {
	r.backUp()
	r.dumpDatabase()
}

// backUp writes a backup file, for which each cluster makes a backup.
func (r *run) backUp(flags ...string) {
	path := filepath.Join(r.TempDir(), "night.kwb")
	r.Shell(fmt.Sprintf(`keyward admin backup --database "$DATABASE" --seal-key "$SEAL_KEY" --to '%s' %s`, path, strings.Join(flags, " ")))
	r.keys.change(func(_ string, k *key) { k.inBackup = true })
	r.file = saved{path, maps.Clone(r.keys)}
}

// restoreFile replaces the database and all machines. The old dump is not of the new database.
func (r *run) restoreFile() {
	old := r.off(r.Nodes...)
	r.Database = postgrestest.Database(r, "")
	r.Shell(fmt.Sprintf(`keyward admin restore '%s' --database '%s' --seal-key "$SEAL_KEY"`, r.file.path, r.Database))
	r.replace(old...)
	r.keys = maps.Clone(r.file.keys)
	r.keys.change(func(_ string, k *key) { k.onDisks = false })
	r.repair()
	r.dumpDatabase()
}

const postgresTools = "PATH=/usr/lib/postgresql/15/bin:$PATH; "

func (r *run) dumpDatabase() {
	r.dump = saved{filepath.Join(r.TempDir(), "dump"), maps.Clone(r.keys)}
	r.Shell(fmt.Sprintf(postgresTools+"pg_dump --create --clean --file '%s' '%s'", r.dump.path, r.Database))
}

// restoreDump replaces the database while the machines are off. KMS keys and cluster backups that are newer than the dump are gone.
func (r *run) restoreDump() {
	r.off(r.Nodes...)
	r.Shell(fmt.Sprintf(postgresTools+`psql --quiet --set ON_ERROR_STOP=1 --command '\connect postgres' --file '%s' '%s'`, r.dump.path, r.Database))
	r.on(r.Nodes...)
	maps.DeleteFunc(r.keys, func(id string, k key) bool {
		_, known := r.dump.keys[id]
		return !known && !k.isPair()
	})
	r.keys.change(func(id string, k *key) { k.inBackup = r.dump.keys[id].inBackup })
}

// restoreOldPassword restores a dump that is older than the password of kmsuser. The doctor must report that first.
func (r *run) restoreOldPassword() {
	r.dumpDatabase()
	r.reconnect("")
	r.restoreDump()
	r.awaitHsms()
	r.until("the doctor to name the password", func() error {
		k, err := r.examine()
		if err == nil && (len(k.Findings) == 0 || k.Findings[0].Id != "invalid-credentials" || !strings.Contains(k.Repair[0].Command, "reset-password")) {
			return errors.New("it is not the first finding with the first step")
		}
		return err
	})
}

// reconnect disconnects the key store, runs a script as kmsuser, and connects the store with a new password.
func (r *run) reconnect(script string) {
	r.Disconnect()
	r.SetPassword("password2")
	r.Shell("export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:password2\n" + script)
	r.Connect("password2")
	r.AwaitStore(types.ConnectionStateTypeConnected)
}

// deleteMaterial deletes the material of a key that one backup has. The newest backup lacks it, and another key is newer than both.
func (r *run) deleteMaterial() {
	id := r.createKey()
	r.backUp()
	described, err := r.Nodes[0].KMS().DescribeKey(r.Context(), &kms.DescribeKeyInput{KeyId: &id})
	r.Must(err)
	r.reconnect("keyward cloudhsm-cli key delete --filter attr.label=" + *described.KeyMetadata.Arn)
	r.backUp()
	r.createKey()
	r.keys.change(func(other string, k *key) { k.onDisks = other != id })
}

// deletePrivateKey deletes the private key of a pair that one backup has. The newest backup has only the public key, with the same label.
func (r *run) deletePrivateKey() {
	label := r.createPair()
	r.backUp()
	r.Shell(asWeb + "keyward cloudhsm-cli key delete --filter attr.class=private-key attr.label=" + label)
	r.backUp()
	_, err := r.follow(r.restoreKeysCommand() + " --label " + label)
	r.Must(err)
	r.save() // after a restore of older copies, nothing would show that the key was deleted by mistake
}

// clockAhead lets one machine boot alone with a clock that is eight days ahead, while a key has seven days until its deletion.
func (r *run) clockAhead() {
	id := r.createKey()
	_, err := r.Nodes[0].KMS().ScheduleKeyDeletion(r.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &id, PendingWindowInDays: aws.Int32(7)})
	r.Must(err)
	n := r.pick()
	r.off(r.Nodes...)
	ahead := n.Join(n.Network.URL, keywardtest.Options{
		Binary: keywardtest.WithWrongClock(r, n.Binary, 8*24*time.Hour), Args: append([]string{"--hsms", n.Directory}, r.Flags...),
	})
	if !r.withinAMinute(func() bool { return strings.Contains(ahead.Log(), id) }) {
		r.Error("the log does not name the key that is due")
	}
	ahead.Kill()
	r.on(r.Nodes...)
	r.awaitHsms()
	_, err = r.Nodes[0].KMS().CancelKeyDeletion(r.Context(), &kms.CancelKeyDeletionInput{KeyId: &id})
	r.Must(err)
	_, err = r.Nodes[0].KMS().EnableKey(r.Context(), &kms.EnableKeyInput{KeyId: &id})
	r.Must(err)
}

// rotate rotates the root key while a machine is off.
func (r *run) rotate() {
	n := r.pick()
	r.off(n)
	r.AwaitActive(2)
	r.Shell("keyward admin rotate-root-key")
	r.createKey()
	r.on(n)
}
