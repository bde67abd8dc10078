//go:build long

package seals

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/p11test"
	"keyward/internal/storage/postgrestest"
)

// TestSealInOwnHSMs checks that nothing comes to depend on a key in the installation's own HSMs, whatever library leads to them.
func TestSealInOwnHSMs(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)
	binary, dir := keywardtest.BinaryWithDevice(t), t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary})
	uri := func(library string) string {
		return "pkcs11:token=hsm1;object=seal?module-path=" + library + "&pin-source=" + filepath.Join(dir, "pin")
	}
	prefix := "exec 2>&1; umask 077; OWN='" + uri(filepath.Join(filepath.Dir(binary), installation.LibraryName)) + "'\n"
	refuses := func(command, want string) {
		t.Helper()
		if out := i.Shell(dir, prefix+command+" || echo status $?", ""); !strings.Contains(out, want) || !strings.HasSuffix(out, "status 1\n") {
			t.Errorf("%s is not refused with %q:\n%s", command, want, out)
		}
	}
	const own, backup = "an installation cannot unlock its own root key", "no seal is known to unlock the backup"
	i.Shell(dir, prefix+`CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password") \
	keyward cloudhsm-cli user create --role crypto-user --username app --password app-password
echo app:app-password >pin; echo correct horse battery staple >paper
keyward device check --create-key "$OWN"`, "")
	refuses(`keyward admin seal add --new-seal "$OWN"`, own)
	refuses(`keyward admin seal add --new-seal '`+uri(installation.P11KitModule())+`'`, own)

	// Earlier releases added such a seal. So does this one for a root key without its database.
	i.Shell(dir, prefix+`mkdir bare; cp "$KEYWARD_DATA"/{root,seal}.key bare
keyward admin seal add --data bare --new-seal "$OWN"
mv bare/root.key "$KEYWARD_DATA"`, "")
	refuses(`keyward admin seal remove 1 --seal "$OWN" --yes`, own)
	refuses(`keyward admin backup --to file --seal "$OWN"`, backup)
	refuses(`keyward admin backup --to file`, backup)
	i.Shell(dir, prefix+`keyward admin backup --to file --seal "$OWN" --passphrase-file paper`, "")
	refuses(`keyward admin restore --check file --seal "$OWN"`, backup)
	refuses(`keyward admin restore file --data copy --seal "$OWN"`, own)
	i.Shell(dir, prefix+`keyward admin restore file --data copy --seal "$OWN" --seal-key copy.key
keyward admin seal list --data copy --seal-key copy.key
keyward admin seal remove 2`, "")

	// The same HSMs can seal another installation.
	server := i.Shell(dir, `printf %s "$P11_KIT_SERVER_ADDRESS"`, "")
	other := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: []string{"--empty"}})
	other.Shell(dir, prefix+`export P11_KIT_SERVER_ADDRESS='`+server+`'
OTHER='`+uri(installation.P11KitModule())+`'
keyward admin seal add --new-seal "$OTHER"
keyward admin seal remove 1 --seal "$OTHER" --yes
keyward admin backup --to other --seal "$OTHER"`, "")
}

// TestNodeWithSealInOwnHSMs starts a node with a seal that works only while the other nodes run.
func TestNodeWithSealInOwnHSMs(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	binary, url := keywardtest.BinaryWithDevice(t), postgrestest.Database(t, "")
	s := sealShell{keywardtest.Nodes(t, url, 3, keywardtest.Options{Binary: binary, Machines: t.TempDir()})[0], t, t.TempDir()}
	s.CreateKeyStore(s.dir)
	own := "pkcs11:token=renamed;object=seal?module-path=" + filepath.Join(filepath.Dir(binary), installation.LibraryName) + "&pin-source=" + s.dir + "/pin"
	prefix := "export HOME=$PWD OWN='" + own + "'\n"
	s.says(prefix+`CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat payments/admin-password) \
	keyward cloudhsm-cli user create --role crypto-user --username app --password app-password
keyward cloudhsm-cli configure-cli --machines 127.0.0.1 --label renamed --cluster-id $(aws cloudhsmv2 describe-clusters --query 'Clusters[0].ClusterId' --output text)
echo app:app-password >pin; keyward device check --create-key "$OWN"
keyward admin seal add --database "$DATABASE" --seal-key "$SEAL_KEY" --new-seal "$OWN"`, "cannot unlock its own root key", "status 1")

	// The seal of an earlier release is made as in TestSealInOwnHSMs.
	row := " WHERE name = '" + installation.RootKeySetting + "'"
	s.says(prefix+`mkdir bare; psql "$DATABASE" -Atc "SELECT convert_from(value, 'UTF8') FROM setting`+row+`" >bare/root.key
keyward admin seal add --data bare --seal-key "$SEAL_KEY" --new-seal "$OWN" &&
	psql "$DATABASE" -c "UPDATE setting SET value = decode('$(base64 -w0 bare/root.key)', 'base64')`+row+`"`, "UPDATE 1")
	node := s.Join(url, keywardtest.Options{Binary: binary, Seal: filepath.Join(s.dir, "absent"), Args: []string{"--seal", own}, Env: []string{"HOME=" + s.dir}})
	keywardtest.WantTexts(t, apitest.Scrape(t, node), "keyward_next_start_unlocks 0")
	s.says(prefix+"keyward doctor", "cannot unlock its own root key", "status 3")
}

// TestSealInOwnSeededKey uses a key whose ciphertexts do not show their installation, through an address that is not the installation's own.
func TestSealInOwnSeededKey(t *testing.T) {
	t.Parallel()
	const id = "1234abcd-12ab-34cd-56ef-1234567890ab"
	seed := filepath.Join(t.TempDir(), "seed.yaml")
	if err := os.WriteFile(seed, []byte("keys:\n  - id: "+id+"\n    material: "+strings.Repeat("5c", 32)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--seed", seed}})
	out := i.Shell(t.TempDir(), `AWS_ENDPOINT_URL=${AWS_ENDPOINT_URL/127.0.0.1/localhost} \
	keyward admin seal add --new-seal aws-kms:arn:aws:kms:us-east-1:111122223333:key/`+id+` 2>&1 || echo status $?`, "")
	if !strings.Contains(out, "is one of its KMS keys") || !strings.HasSuffix(out, "status 1\n") {
		t.Errorf("the seal is not refused:\n%s", out)
	}
}
