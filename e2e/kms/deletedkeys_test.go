//go:build long

package kms

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	api "keyward/internal/operator"
)

// whereabouts is an installation with the example key store, whose seal key and backup files are in its working directory.
type whereabouts struct{ exampletest.Terminal }

const (
	whereIs  = "keyward admin locate-key --seal-key seal.key "
	backUpTo = "keyward admin backup --seal-key seal.key --to "
	noPlace  = "No known location contains the key"
)

func startWhereabouts(t *testing.T) whereabouts {
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev", "--seal-key", filepath.Join(dir, "seal.key")}})
	w := whereabouts{exampletest.NewTerminal(t, i, dir)}
	w.Run("mkdir files; admin cloudhsm-cli user create --username web --role crypto-user --password password1")
	return w
}

// places returns the places that the command does not rule out.
func (w whereabouts) places(arguments string) []api.KeyPlace {
	w.T.Helper()
	var answer struct{ Places []api.KeyPlace }
	if err := json.Unmarshal([]byte(w.Run(whereIs+arguments+" --json || [ $? = 75 ]")), &answer); err != nil {
		w.T.Fatal(err)
	}
	return slices.DeleteFunc(answer.Places, func(p api.KeyPlace) bool { return p.Finding == api.Lacks })
}

// await waits until the command's output has a text.
func (w whereabouts) await(arguments, text string) {
	w.T.Helper()
	w.Await(text, func() bool { return strings.Contains(w.Run(whereIs+arguments+" || [ $? = 75 ]"), text) })
}

func (w whereabouts) deleteKmsKey(id *string) {
	w.T.Helper()
	must.Get(w.KMS().ScheduleKeyDeletion(w.T.Context(), &kms.ScheduleKeyDeletionInput{KeyId: id, PendingWindowInDays: aws.Int32(7)}))
	w.Expect(whereIs+*id, "when KMS deletes the key")
	w.Run("keyward clock advance 8d")
	w.await(*id, "was deleted on")
}

// tracedKey is a key whose stored records a test follows through the files.
type tracedKey struct {
	arguments string                 // that name it to the command
	locate    func() map[string]bool // returns the places with its records: "database", IDs of HSMs and of backups, and paths
}

// traceImported imports material into the default store. Its record is the material under the root key.
func (w whereabouts) traceImported(s *fileSearch, b bench) (*string, tracedKey) {
	id := b.external("", "")
	b.importMaterial(id, "RSAES_OAEP_SHA_256", "RSA_2048")
	record := piecesOf(must.Get(s.data.DB.KMS().WithID(b.Context(), *id))[0].Material.Wrapped)
	return id, tracedKey{*id, func() map[string]bool { return w.placesOf(s.filesWith(record...)) }}
}

// traceUnwrapped imports material into the HSMs. Its records have its label. In the database and in backup files, they are within backups of
// the cluster.
func (w whereabouts) traceUnwrapped(s *fileSearch, label string) tracedKey {
	w.Run(`as web key generate-asymmetric-pair rsa --modulus-size-bits 2048 --public-exponent 65537 --public-label in --private-label unwrap \
	--private-attributes unwrap=true
as web key generate-file --encoding pem --path in.pem --filter attr.label=in
openssl pkeyutl -encrypt -in material -out for-hsm -pubin -inkey in.pem -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha256
as web key unwrap rsa-oaep --filter attr.label=unwrap --data-path for-hsm --key-type-class aes --hash-function sha256 --mgf mgf1-sha256 --label ` + label)
	seen := make(map[string][]byte) // all backups that have had the key
	return tracedKey{"--label " + label, func() map[string]bool {
		// Events have the label too, so only the HSMs' files count.
		found := w.placesOf(slices.DeleteFunc(s.filesWith([]byte(label)), func(path string) bool { return !strings.Contains(path, "/hsms/") }))
		stored := s.clusterBackupsWith(label)
		maps.Copy(seen, stored)
		for id, contents := range seen {
			for place := range w.placesOf(s.filesWith(piecesOf(contents)...)) {
				if place == "database" && stored[id] != nil {
					place = id
				}
				found[place] = true
			}
		}
		return found
	}}
}

// placesOf returns the places to which files belong.
func (w whereabouts) placesOf(paths []string) map[string]bool {
	places := make(map[string]bool)
	for _, path := range paths {
		if rest, ok := strings.CutPrefix(path, filepath.Join(w.Data, "hsms", "hsm-")); ok {
			path = "hsm-" + rest[:strings.Index(rest, "/")]
		} else if strings.HasPrefix(path, filepath.Join(w.Data, installation.SQLiteFile)) {
			path = "database"
		}
		places[path] = true
	}
	return places
}

// compare fails if a file has the key's record in a place that the command does not name. It returns the places with the record, sorted, and
// the command's answer.
func (w whereabouts) compare(k tracedKey, flags string) (found []string, said []api.KeyPlace) {
	w.T.Helper()
	said = w.places(k.arguments + flags) // first, because a deleted key only leaves places
	found = slices.Sorted(maps.Keys(k.locate()))
	for _, place := range found {
		// A checkpoint that the command has named may have been replaced since.
		if !slices.ContainsFunc(said, func(p api.KeyPlace) bool {
			return placeName(p) == place || place == "database" && p.Kind == api.PlaceBackup && flags == ""
		}) {
			w.T.Errorf("%s is in %s, but the command says: %+v", k.arguments, place, said)
		}
	}
	return found, said
}

func placeName(p api.KeyPlace) string {
	if p.Kind == api.PlaceDatabase || p.Kind == api.PlaceDatabaseFiles {
		return "database"
	}
	return p.ID
}

// awaitSettled waits until, after a purge, the command is certain about each place and names no checkpoint.
func (w whereabouts) awaitSettled(k tracedKey) {
	w.T.Helper()
	w.Await("the checkpoints and purges", func() bool {
		return !slices.ContainsFunc(w.places(k.arguments+" --purge"), func(p api.KeyPlace) bool { return p.Finding != api.Has || p.Command == "" })
	})
}

// TestDeletedKeysAreOnlyWhereTheCommandSays imports known material into the default store and into HSMs, deletes both keys, and searches every
// file. Then it runs the commands that `keyward admin locate-key` prints, after which no file has either key.
func TestDeletedKeysAreOnlyWhereTheCommandSays(t *testing.T) {
	t.Parallel()
	w := startWhereabouts(t)
	hsms := exampletest.Cluster(t, w.Installation).Hsms
	config := installation.Config{Data: w.Data, SealConfig: installation.SealConfig{SealKey: filepath.Join(w.Dir, "seal.key")}}
	s := newFileSearch(t, config, *hsms[0].HsmId, w.Data, filepath.Join(w.Dir, "files"))
	b := bench{t, w.KMS(), w.Dir}
	b.openssl("rand -out material 32")
	w.Run(backUpTo + "files/before.kwb")
	id, imported := w.traceImported(s, b)
	unwrapped := w.traceUnwrapped(s, "label-of-the-traced-key")
	w.Run(backUpTo + "files/with.kwb")
	file := filepath.Join(w.Dir, "files", "with.kwb")

	// The search finds keys that exist, so it can find deleted ones.
	if found := imported.locate(); !maps.Equal(found, map[string]bool{"database": true, file: true}) {
		t.Fatalf("the KMS key is in %v", found)
	}
	if found := unwrapped.locate(); !found[file] || !found[*hsms[0].HsmId] || !found[*hsms[1].HsmId] || len(found) < 4 {
		t.Fatalf("the HSMs' key is in %v", found)
	}
	if found := s.filesWith(b.read("material")); found != nil {
		t.Errorf("the material is in clear in %v", found)
	}

	w.Run("as web key delete --filter attr.label=label-of-the-traced-key")
	w.compare(unwrapped, "")
	w.deleteKmsKey(id)
	w.compare(imported, "")
	w.Run(backUpTo + "files/after.kwb") // it has the cluster's older backups

	var commands []string
	for _, k := range []tracedKey{imported, unwrapped} {
		w.awaitSettled(k)
		found, said := w.compare(k, " --purge")
		for _, p := range said {
			if commands = append(commands, p.Command); p.Finding == api.Has && !slices.Contains(found, placeName(p)) {
				t.Errorf("%s is only in %v, but the command says: %+v", k.arguments, found, p)
			}
		}
	}
	w.Run(strings.Join(slices.Compact(slices.Sorted(slices.Values(commands))), "\n") + "\nkeyward clock advance 8d")
	for _, k := range []tracedKey{imported, unwrapped} {
		w.await(k.arguments+" --purge --forget-missing-files", noPlace)
		if found := k.locate(); len(found) > 0 {
			t.Errorf("in the end, %s is in %v", k.arguments, found)
		}
	}
}

// TestWhereFollowsCopies follows a key of a key store into a clone, a label through a change, and imported material through its deletion in
// one of two Regions.
func TestWhereFollowsCopies(t *testing.T) {
	t.Parallel()
	w := startWhereabouts(t)
	ctx := t.Context()
	id := exampletest.CreateKey(t, w.Installation)
	w.Run("as web key generate-symmetric aes --key-length-bytes 32 --label old")
	backup := w.BackUp()
	w.Run("as web key set-attribute --filter attr.label=old --name label --value new")
	w.Expect(whereIs+"--label new", backup, "by the retention policy", "last copies of other keys", "key delete --filter attr.label=new attr.class=secret-key")
	w.Expect(whereIs+"--label old", "attr.label=new")

	source := exampletest.Cluster(t, w.Installation)
	clone := must.Get(w.CloudHSM().CreateCluster(ctx, &cloudhsmv2.CreateClusterInput{
		HsmType: source.HsmType, Mode: source.Mode, SourceBackupId: &backup, SubnetIds: slices.Collect(maps.Values(source.SubnetMapping)),
	})).Cluster.ClusterId
	w.Await("an HSM in the clone", func() bool {
		_, err := w.CloudHSM().CreateHsm(ctx, &cloudhsmv2.CreateHsmInput{ClusterId: clone, AvailabilityZone: source.Hsms[0].AvailabilityZone})
		return err == nil
	})
	w.await(*id, *clone+": secret-key")
	w.Expect(whereIs+*id, w.ClusterID+": secret-key", "aws kms schedule-key-deletion", "no KMS key uses it in this cluster")
	w.deleteKmsKey(id)
	if said := w.Expect(whereIs+*id, *clone+": secret-key", backup); strings.Contains(said, w.ClusterID+": secret-key") {
		t.Errorf("the key store's HSMs are listed after the deletion:\n%s", said)
	}

	b := bench{t, w.KMS(), w.Dir}
	primary := must.Get(b.CreateKey(ctx, &kms.CreateKeyInput{Origin: types.OriginTypeExternal, MultiRegion: aws.Bool(true)})).KeyMetadata.KeyId
	b.openssl("rand -out material 32")
	b.importMaterial(primary, "RSAES_OAEP_SHA_256", "RSA_2048")
	must.Get(b.ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: primary, ReplicaRegion: aws.String("eu-west-3")}))
	replica := bench{t, kms.NewFromConfig(w.Config(), func(o *kms.Options) { o.Region = "eu-west-3" }), w.Dir}
	w.await(*primary, "is PendingImport")
	replica.importMaterial(primary, "RSAES_OAEP_SHA_256", "RSA_2048")
	must.Get(b.DeleteImportedKeyMaterial(ctx, &kms.DeleteImportedKeyMaterialInput{KeyId: primary}))
	if said := w.places(*primary + " --purge"); len(said) != 1 || !strings.Contains(said[0].ID, ":eu-west-3:") {
		t.Errorf("material that only the replica has: %+v", said)
	}
}

// TestWhereDatesOverdueBackups checks the date of a backup that outlasts its retention because it is the newest.
func TestWhereDatesOverdueBackups(t *testing.T) {
	t.Parallel()
	w := startWhereabouts(t)
	w.Run("as web key generate-symmetric aes --key-length-bytes 32 --label old")
	for _, h := range exampletest.Cluster(t, w.Installation).Hsms {
		w.Await("the deletion of an HSM", func() bool {
			_, err := w.CloudHSM().DeleteHsm(t.Context(), &cloudhsmv2.DeleteHsmInput{ClusterId: &w.ClusterID, HsmId: h.HsmId})
			return err == nil
		})
	}
	w.Await("a cluster without HSMs", func() bool { return len(exampletest.Cluster(t, w.Installation).Hsms) == 0 })
	earliest := time.Now().Add((200 + 6) * 24 * time.Hour)
	w.Run("keyward clock advance 200d")
	w.await("--label old", "if the cluster gets a newer backup")
	for _, p := range w.places("--label old") {
		if strings.Contains(p.Until, "a newer backup") && p.Date.Before(earliest) {
			t.Errorf("the date is before %v: %+v", earliest, p)
		}
	}
}

// TestWhereAdmitsGaps checks that the command never says "no place" while there is one that it could not search.
func TestWhereAdmitsGaps(t *testing.T) {
	t.Parallel()
	w := startWhereabouts(t)
	const unknown = "1234abcd-12ab-34cd-56ef-1234567890ab"
	gap := func(script string, parts ...string) {
		t.Helper()
		if said := w.Expect(script, append(parts, "Not searched:", "status 75")...); strings.Contains(said, noPlace) {
			t.Errorf("%s:\n%s", script, said)
		}
	}
	w.Run("mkdir -p tmp/keyward-temporary-killed; TMPDIR=$PWD/tmp " + whereIs + unknown + " || [ $? = 75 ]; rmdir tmp")
	w.Run(strings.Repeat(backUpTo+"files --keep 1\n"+backUpTo+"one.kwb\n", 2))
	w.await(unknown+" --purge", noPlace) // files that backups have removed or replaced are not missing
	w.Expect(whereIs+unknown, "Check the ID", "backup file (2)")
	w.Expect(whereIs+"alias/gone", "specify its ID or ARN", "status 1")
	w.Expect(whereIs+"tls", "specify its label", "status 1")

	gap("keyward admin locate-key "+unknown, "all backup files: searching them requires the root key")
	gap("mv files moved; "+whereIs+unknown, "1 backup file(s) for "+filepath.Join(w.Dir, "files"))
	w.await(unknown+" --purge --files moved", noPlace)
	w.Expect(whereIs+unknown+" --forget-missing-files", "forgot 1 backup file(s) for "+filepath.Join(w.Dir, "files"))
	w.await(unknown+" --purge", noPlace)
	gap("mv moved files; head -c 3000 one.kwb >files/cut.kwb; "+whereIs+unknown, "cut.kwb: it is incomplete")

	stray := filepath.Join(w.Data, "hsms", "retired", "hsm-abcdefghijk.old")
	w.Run("rm files/cut.kwb; mkdir -p stray/hsm-abcdefghijk.old; echo damaged >stray/hsm-abcdefghijk.old/device.sealed; mv stray " + filepath.Dir(stray))
	gap(whereIs+"--label tls", stray)
	w.await("--label tls", "rm -r "+stray)
}
