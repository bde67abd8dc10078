//go:build long

package releases

import (
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/services/kms/keyspec"
	"keyward/internal/services/kms/keywrap"
)

// filler fills an installation with everything that it can keep.
type filler struct {
	t     *testing.T
	i     *keywardtest.Installation
	saved *results
}

// members is a call's input or output.
type members = map[string]any

var message = []byte("attack at dawn")

// call performs an operation that must succeed.
func (f *filler) call(region, operation string, input members) members {
	f.t.Helper()
	out, err := call{Region: region, Operation: operation, Input: input}.do(f.t.Context(), f.i.Config())
	if err != nil {
		f.t.Fatalf("%s: %v", operation, err)
	}
	return out
}

// keep saves a call with its answer.
func (f *filler) keep(name, region, operation string, input, want members) {
	f.saved.Calls = append(f.saved.Calls, call{Name: name, Region: region, Operation: operation, Input: input, Want: want})
}

// create creates a key.
func (f *filler) create(name string, more members) (id string) {
	f.t.Helper()
	input := members{"Description": name, "Tags": []members{{"TagKey": "name", "TagValue": name}}}
	maps.Copy(input, more)
	return f.call("", "CreateKey", input)["KeyMetadata"].(members)["KeyId"].(string)
}

// use uses a key with all its algorithms, and saves the results.
func (f *filler) use(name, region, key string) {
	f.t.Helper()
	described := f.call(region, "DescribeKey", members{"KeyId": key})["KeyMetadata"].(members)
	each := func(algorithms, member string, use func(algorithm string, input members)) {
		all, _ := described[algorithms].([]any)
		for _, algorithm := range all {
			use(algorithm.(string), members{"KeyId": key, member: algorithm})
		}
	}
	// undo saves the opposite operation, which gets the answer.
	undo := func(do, answer, opposite string, input, text, want members) {
		first := maps.Clone(input)
		maps.Copy(first, text)
		input[answer] = f.call(region, do, first)[answer]
		f.keep(name, region, opposite, input, want)
	}
	each("EncryptionAlgorithms", "EncryptionAlgorithm", func(algorithm string, input members) {
		if algorithm == string(types.EncryptionAlgorithmSpecSymmetricDefault) {
			input["EncryptionContext"] = members{"app": "shop"}
		}
		undo("Encrypt", "CiphertextBlob", "Decrypt", input, members{"Plaintext": message}, members{"Plaintext": message})
	})
	each("SigningAlgorithms", "SigningAlgorithm", func(algorithm string, input members) {
		input["Message"], input["MessageType"] = message, types.MessageTypeRaw
		if algorithm == string(types.SigningAlgorithmSpecEd25519PhSha512) {
			digest := sha512.Sum512(message)
			input["Message"], input["MessageType"] = digest[:], types.MessageTypeDigest
		}
		undo("Sign", "Signature", "Verify", input, nil, members{"SignatureValid": true})
	})
	each("MacAlgorithms", "MacAlgorithm", func(_ string, input members) {
		input["Message"] = message
		undo("GenerateMac", "Mac", "VerifyMac", input, nil, members{"MacValid": true})
	})
	each("KeyAgreementAlgorithms", "KeyAgreementAlgorithm", func(_ string, input members) {
		input["PublicKey"] = f.call(region, "GetPublicKey", members{"KeyId": key})["PublicKey"]
		f.keep(name, region, "DeriveSharedSecret", input, members{"SharedSecret": f.call(region, "DeriveSharedSecret", input)["SharedSecret"]})
	})
	each("EncapsulationAlgorithms", "EncapsulationAlgorithm", func(_ string, input members) {
		out := f.call(region, "Encapsulate", input)
		input["SharedSecretCiphertextBlob"] = out["SharedSecretCiphertextBlob"]
		f.keep(name, region, "Decapsulate", input, members{"SharedSecret": out["SharedSecret"]})
	})
}

// createUsed creates a key and uses it.
func (f *filler) createUsed(name string, more members) (id string) {
	f.t.Helper()
	id = f.create(name, more)
	f.use(name, "", id)
	return id
}

// refuse saves that the earlier calls with a name fail from now on.
func (f *filler) refuse(name, code string) {
	for n := range f.saved.Calls {
		if c := &f.saved.Calls[n]; c.Name == name {
			c.Want, c.Error = nil, code
		}
	}
}

func (f *filler) fill() {
	if *kind == "backup" { // the other archives have all kinds of keys and users
		f.rotated()
		f.createUsed("key store", f.inStore())
	} else {
		f.keys()
		f.imported()
		f.replicas()
		f.users()
		f.otherAccount()
	}
	f.bothFormats("formats", nil)
	f.guardrails()
	f.closedAccount()
	if *kind == "sqlite" || *kind == "postgres" {
		f.bothFormats("formats in the key store", f.inStore())
		f.storeKeys()
		f.hsmUsers()
		f.deletedCluster()
	}
	if *kind != "serve" { // which has no HSMs
		f.guardedCluster()
	}
	f.people()
	f.enclaveRoot()

	// No cluster may change after this: it would get an interim backup, which expires after a day.
	replaced := time.Now()
	f.replaceSecrets()
	f.awaitClusterBackups(replaced)

	if *kind == "sqlite" || *kind == "postgres" {
		f.returnedMaterial()
	}
}

// awaitClusterBackups waits until each active cluster has a finished backup that began after since.
// Otherwise the next start would make the backup, and list one that the archive lacks.
func (f *filler) awaitClusterBackups(since time.Time) {
	f.t.Helper()

	clusters, _ := f.call("", "DescribeClusters", nil)["Clusters"].([]any)
	for _, listed := range clusters {
		cluster := listed.(members)
		if cluster["State"] != "ACTIVE" {
			continue
		}

		ready := members{"Filters": members{
			"clusterIds": []any{cluster["ClusterId"]},
			"states":     []any{"READY"},
		}}
		f.i.Await("the backup of a cluster", func() bool {
			return hasBackupAfter(f.call("", "DescribeBackups", ready), since)
		})
	}
}

// hasBackupAfter reports whether an answer of DescribeBackups has a backup that began after since.
func hasBackupAfter(answer members, since time.Time) bool {
	backups, _ := answer["Backups"].([]any)

	return slices.ContainsFunc(backups, func(backup any) bool {
		created, err := time.Parse(time.RFC3339, backup.(members)["CreateTimestamp"].(string))
		return err == nil && created.After(since)
	})
}

func (f *filler) keys() {
	for _, spec := range keyspec.All() {
		for _, usage := range spec.Usages() {
			f.createUsed(fmt.Sprintf("%s for %s", spec.Name, usage), members{"KeySpec": spec.Name, "KeyUsage": usage})
		}
	}
	app := f.rotated()
	pair := f.call("", "GenerateDataKeyPair", members{"KeyId": app, "KeyPairSpec": "ECC_NIST_P256"})
	f.keep("data key pair", "", "Decrypt", members{"CiphertextBlob": pair["PrivateKeyCiphertextBlob"]}, members{"Plaintext": pair["PrivateKeyPlaintext"]})

	f.call("", "DisableKey", members{"KeyId": f.createUsed("disabled", nil)})
	f.refuse("disabled", "DisabledException")
	f.call("", "ScheduleKeyDeletion", members{"KeyId": f.create("pending deletion", nil)})
}

// rotated creates the key alias/app, which has three materials.
func (f *filler) rotated() (id string) {
	f.t.Helper()
	app := f.createUsed("app", nil)
	for range 2 {
		f.rotate(app)
		f.use("rotated", "", app)
	}
	f.call("", "EnableKeyRotation", members{"KeyId": app})
	f.call("", "CreateAlias", members{"AliasName": "alias/app", "TargetKeyId": app})
	return app
}

// bothFormats leaves a key in the compact format, and saves its ciphertexts of both formats, with
// every prefix. All other keys have the format of AWS.
func (f *filler) bothFormats(name string, more members) {
	f.t.Helper()
	key := f.createUsed(name, more)

	for _, input := range []members{{"KeyId": key, "KeySpec": "AES_256"}, {"KeyId": key, "NumberOfBytes": 1024}} {
		out := f.call("", "GenerateDataKey", input)
		f.keep(name, "", "Decrypt", members{"CiphertextBlob": out["CiphertextBlob"]}, members{"Plaintext": out["Plaintext"]})
	}

	f.i.Shell("", "keyward admin key set-format compact "+key, "")
	f.use(name, "", key)
}

// rotate rotates a key and waits for its new material.
func (f *filler) rotate(key string) {
	f.t.Helper()
	material := func() any {
		return f.call("", "DescribeKey", members{"KeyId": key})["KeyMetadata"].(members)["CurrentKeyMaterialId"]
	}
	before := material()
	f.call("", "RotateKeyOnDemand", members{"KeyId": key})
	f.i.Await("the rotation", func() bool { return material() != before })
}

func (f *filler) imported() {
	for _, name := range []types.KeySpec{types.KeySpecSymmetricDefault, types.KeySpecRsa2048, types.KeySpecEccNistP256, types.KeySpecHmac256} {
		spec, _ := keyspec.Of(name)
		key := f.create("imported "+string(name), members{"KeySpec": name, "KeyUsage": spec.Usages()[0], "Origin": types.OriginTypeExternal})
		f.importInto(key, spec, nil)
		f.use("imported", "", key)
		if name == types.KeySpecSymmetricDefault {
			f.importInto(key, spec, members{"ImportType": types.ImportTypeNewKeyMaterial})
			f.rotate(key)
			f.use("second material", "", key)
		}
	}
	aes, _ := keyspec.Of(types.KeySpecSymmetricDefault)
	external := members{"Origin": types.OriginTypeExternal}
	f.importInto(f.create("expiring material", external), aes, members{
		"ExpirationModel": types.ExpirationModelTypeKeyMaterialExpires, "ValidTo": time.Now().Add(60 * 24 * time.Hour),
	})
	deleted := f.create("deleted material", external)
	f.importInto(deleted, aes, nil)
	f.use("deleted material", "", deleted)
	f.call("", "DeleteImportedKeyMaterial", members{"KeyId": deleted})
	f.refuse("deleted material", "KMSInvalidStateException")
}

// returnedMaterial deletes imported key material, and brings it back from a backup.
func (f *filler) returnedMaterial() {
	aes, _ := keyspec.Of(types.KeySpecSymmetricDefault)
	key := f.create("returned material", members{"Origin": types.OriginTypeExternal})
	f.importInto(key, aes, nil)
	f.use("returned material", "", key)

	dir := f.t.TempDir()
	f.i.Shell(dir, `umask 077; openssl rand -hex 16 >passphrase
		keyward admin backup --to backup.kwb --passphrase-file passphrase`, "")
	f.call("", "DeleteImportedKeyMaterial", members{"KeyId": key})

	f.i.Shell(dir, "keyward admin restore-keys --file backup.kwb --missing --key "+key, "")
	f.call("", "EnableKey", members{"KeyId": key})
}

// importInto imports new material.
func (f *filler) importInto(key string, spec *keyspec.Spec, more members) {
	f.t.Helper()
	material, err := spec.Generate()
	if err != nil {
		f.t.Fatal(err)
	}
	wrapping := types.AlgorithmSpecRsaesOaepSha256
	if spec.Name == types.KeySpecRsa2048 { // too long for RSAES-OAEP
		wrapping = types.AlgorithmSpecRsaAesKeyWrapSha256
	}
	p := f.call("", "GetParametersForImport", members{"KeyId": key, "WrappingAlgorithm": wrapping, "WrappingKeySpec": "RSA_2048"})
	public, err := base64.StdEncoding.DecodeString(p["PublicKey"].(string))
	if err != nil {
		f.t.Fatal(err)
	}
	wrapped, err := keywrap.Wrap(wrapping, public, material)
	if err != nil {
		f.t.Fatal(err)
	}
	input := members{
		"KeyId": key, "ImportToken": p["ImportToken"], "EncryptedKeyMaterial": wrapped, "ExpirationModel": types.ExpirationModelTypeKeyMaterialDoesNotExpire,
	}
	maps.Copy(input, more)
	f.call("", "ImportKeyMaterial", input)
}

func (f *filler) replicas() {
	const replica = "eu-west-1"
	key := f.createUsed("multi-Region", members{"MultiRegion": true})
	signer := f.createUsed("multi-Region signer", members{"MultiRegion": true, "KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"})
	for _, id := range []string{key, signer} {
		f.call("", "ReplicateKey", members{"KeyId": id, "ReplicaRegion": replica})
		f.use("replica", replica, id)
	}
	f.call("", "UpdatePrimaryRegion", members{"KeyId": signer, "PrimaryRegion": replica})
}

// inStore returns the members of CreateKey for a key in the example store.
func (f *filler) inStore() members {
	f.t.Helper()
	store := f.store(members{"CustomKeyStoreName": "ExampleKeyStore"})
	return members{"Origin": types.OriginTypeAwsCloudhsm, "CustomKeyStoreId": store["CustomKeyStoreId"]}
}

func (f *filler) storeKeys() {
	origin := f.inStore()
	f.createUsed("key store", origin)
	f.call("", "DisableKey", members{"KeyId": f.createUsed("disabled in the key store", origin)})
	f.refuse("disabled in the key store", "DisabledException")
	f.call("", "ScheduleKeyDeletion", members{"KeyId": f.create("pending deletion in the key store", origin)})
}

// users creates users with access keys, and what gives them permissions.
func (f *filler) users() {
	const (
		account = "arn:aws:iam::111122223333:"
		policy  = `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "kms:Decrypt", "Resource": "*", "Condition": {"StringEquals": {"kms:RequestAlias": "alias/app"}}}}`
		trust   = `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Principal": {"AWS": "111122223333"}, "Action": "sts:AssumeRole"}}`
	)
	f.call("", "CreateGroup", members{"GroupName": "operators"})
	f.call("", "PutGroupPolicy", members{"GroupName": "operators", "PolicyName": "decrypt", "PolicyDocument": policy})
	f.call("", "CreatePolicy", members{"PolicyName": "decrypt", "PolicyDocument": policy})
	f.call("", "CreateRole", members{"RoleName": "deployer", "AssumeRolePolicyDocument": trust})
	f.call("", "CreateOpenIDConnectProvider", members{"Url": "https://issuer.example", "ClientIDList": []string{"app"}})

	out := f.call("", "Encrypt", members{"KeyId": "alias/app", "Plaintext": message})
	for _, user := range []struct {
		name, operation string
		permission      members
	}{
		{"by-group", "AddUserToGroup", members{"GroupName": "operators", "UserName": "by-group"}},
		{"by-policy", "AttachUserPolicy", members{"PolicyArn": account + "policy/decrypt", "UserName": "by-policy"}},
		{"by-grant", "CreateGrant", members{"KeyId": out["KeyId"], "GranteePrincipal": account + "user/by-grant", "Operations": []string{"Decrypt"}}},
		{"nobody", "", nil},
	} {
		f.call("", "CreateUser", members{"UserName": user.name})
		decrypt := call{Name: user.name, Operation: "Decrypt", Input: members{"KeyId": "alias/app", "CiphertextBlob": out["CiphertextBlob"]}}
		if user.operation != "" {
			f.call("", user.operation, user.permission)
			decrypt.Want = members{"Plaintext": message}
		} else {
			decrypt.Error = "AccessDeniedException"
		}
		made := f.call("", "CreateAccessKey", members{"UserName": user.name})["AccessKey"].(members)
		decrypt.AccessKey = []string{made["AccessKeyId"].(string), made["SecretAccessKey"].(string)}
		identity := call{Name: user.name, AccessKey: decrypt.AccessKey, Operation: "GetCallerIdentity", Want: members{"Arn": account + "user/" + user.name}}
		f.saved.Calls = append(f.saved.Calls, decrypt, identity)
	}
}

// otherAccount creates a second account, whose administrator uses a key of the first one.
func (f *filler) otherAccount() {
	f.t.Helper()
	const other = "444455556666"
	access := f.i.Shell(f.t.TempDir(), "keyward admin create-account --env-file env --account "+other+" >&2; . ./env; echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY", "")
	key := f.create("for the other account", members{"Policy": `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "kms:*", "Resource": "*",
		"Principal": {"AWS": ["111122223333", "` + other + `"]}}}`})
	out := f.call("", "Encrypt", members{"KeyId": key, "Plaintext": message})
	f.saved.Calls = append(f.saved.Calls, call{
		Name: "other account", AccessKey: strings.Fields(access), Operation: "Decrypt",
		Input: members{"KeyId": out["KeyId"], "CiphertextBlob": out["CiphertextBlob"]}, Want: members{"Plaintext": message},
	})
}
