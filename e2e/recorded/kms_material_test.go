//go:build long

package recorded

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest/must"
)

func compareRotations(c *comparison) {
	key := c.symmetric()
	signer := c.key(kms.CreateKeyInput{KeySpec: types.KeySpecEccNistP256, KeyUsage: types.KeyUsageTypeSignVerify})
	c.same("a signing key", &kms.RotateKeyOnDemandInput{KeyId: signer.KeyId}, "400 UnsupportedOperationException")
	c.same("a signing key", &kms.EnableKeyRotationInput{KeyId: signer.KeyId}, "400 UnsupportedOperationException")
	c.same("a signing key", &kms.GetKeyRotationStatusInput{KeyId: signer.KeyId}, `{"KeyId": "`+*signer.Arn+`", "KeyRotationEnabled": false}`)
	c.same("a signing key", &kms.ListKeyRotationsInput{KeyId: signer.KeyId}, `{"Rotations": [], "Truncated": false}`)
	c.same("every 90 days", &kms.EnableKeyRotationInput{KeyId: key.KeyId, RotationPeriodInDays: aws.Int32(90)}, `{}`)
	c.same("a key that rotates", &kms.GetKeyRotationStatusInput{KeyId: key.KeyId},
		`{"KeyId": "`+*key.Arn+`", "KeyRotationEnabled": true, "NextRotationDate": "…", "RotationPeriodInDays": 90}`)
	c.same("a symmetric key", &kms.RotateKeyOnDemandInput{KeyId: key.KeyId}, `{"KeyId": "`+*key.Arn+`"}`)
	c.same("a key that was not used", &kms.GetKeyLastUsageInput{KeyId: key.Arn}, `{"KeyId": "`+*key.KeyId+`", "KeyCreationDate": "…", "KeyLastUsage": {}, "TrackingStartDate": "…"}`)
}

// wrapped is key material for one import.
type wrapped struct{ token, material []byte }

func (c *comparison) wrap(key *types.KeyMetadata, material []byte) wrapped {
	c.Helper()
	p := must.Get(kms.NewFromConfig(c.config).GetParametersForImport(c.Context(), &kms.GetParametersForImportInput{
		KeyId: key.KeyId, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	}))
	public := must.Get(x509.ParsePKIXPublicKey(p.PublicKey)).(*rsa.PublicKey)
	return wrapped{p.ImportToken, must.Get(rsa.EncryptOAEP(sha256.New(), rand.Reader, public, material, nil))}
}

func compareImports(c *comparison) {
	key, other, own := c.key(kms.CreateKeyInput{Origin: types.OriginTypeExternal}), c.key(kms.CreateKeyInput{Origin: types.OriginTypeExternal}), c.symmetric()
	first, second := make([]byte, 32), make([]byte, 32)
	_, _ = rand.Read(first)
	_, _ = rand.Read(second)
	load := func(key *types.KeyMetadata, w wrapped, kind types.ImportType) *kms.ImportKeyMaterialInput {
		return &kms.ImportKeyMaterialInput{
			KeyId: key.KeyId, ImportToken: w.token, EncryptedKeyMaterial: w.material, ImportType: kind,
			ExpirationModel: types.ExpirationModelTypeKeyMaterialDoesNotExpire,
		}
	}
	w, w2 := c.wrap(key, first), c.wrap(key, first)
	notExternal := "400 UnsupportedOperationException: " + *own.Arn + " origin is AWS_KMS which is not valid for this operation."
	c.same("a key of KMS", &kms.GetParametersForImportInput{
		KeyId: own.KeyId, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	}, notExternal)
	c.same("a key of KMS", load(own, w, ""), notExternal)
	c.same("a key of KMS", &kms.DeleteImportedKeyMaterialInput{KeyId: own.KeyId}, notExternal)
	c.same("a key without material", &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("x")}, "400 KMSInvalidStateException: "+*key.Arn+" is pending import.")
	c.same("a key without material", &kms.RotateKeyOnDemandInput{KeyId: key.KeyId}, "400 KMSInvalidStateException: "+*key.Arn+" is pending import.")

	expiring := load(key, w, "")
	expiring.ExpirationModel = types.ExpirationModelTypeKeyMaterialExpires
	c.same("an expiration without date", expiring, "400 ValidationException: A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES")
	expiring.ValidTo = aws.Time(time.Now().Add(-24 * time.Hour))
	c.same("a date in the past", expiring, "400 ValidationException: ValidTo must be in the future")
	c.same("the token of another key", load(other, w, ""), "400 InvalidImportTokenException")
	c.same("the token of another wrapping key", load(key, wrapped{w2.token, w.material}, ""), "400 InvalidCiphertextException")

	id := must.Get(kms.NewFromConfig(c.config).ImportKeyMaterial(c.Context(), load(key, w, ""))).KeyMaterialId
	c.same("another material than before", load(key, c.wrap(key, second), types.ImportTypeExistingKeyMaterial),
		"400 IncorrectKeyMaterialException: Imported key material does not have the expected identifier ("+*id+").")
	c.same("imported material without another that waits", &kms.RotateKeyOnDemandInput{KeyId: key.KeyId},
		"400 KMSInvalidStateException: No available key material pending rotation for the key: "+*key.Arn+".")
	next := load(key, c.wrap(key, second), types.ImportTypeNewKeyMaterial)
	waiting := must.Get(kms.NewFromConfig(c.config).ImportKeyMaterial(c.Context(), next)).KeyMaterialId
	c.same("new material twice", next, "400 IncorrectKeyMaterialException: Key material (id: "+*waiting+") being imported as NEW_KEY_MATERIAL is already associated with KMS key "+*key.Arn+".")
	c.same("new material while other material waits for a rotation", load(key, c.wrap(key, make([]byte, 32)), types.ImportTypeNewKeyMaterial),
		"400 KMSInvalidStateException: New key material (id: …) cannot be imported into KMS key "+*key.Arn+", because another key material (id: "+*waiting+") is pending rotation.")
}

func compareReplicas(c *comparison) {
	key, single, replicas := c.key(kms.CreateKeyInput{MultiRegion: aws.Bool(true)}), c.symmetric(), c.in(elsewhere)
	replicate := func(key *types.KeyMetadata, region string) *kms.ReplicateKeyInput {
		return &kms.ReplicateKeyInput{KeyId: key.KeyId, ReplicaRegion: &region}
	}
	move := func(key *types.KeyMetadata, region string) *kms.UpdatePrimaryRegionInput {
		return &kms.UpdatePrimaryRegionInput{KeyId: key.KeyId, PrimaryRegion: &region}
	}
	replica := keyIn(elsewhere, *key.KeyId)
	c.same("a single-Region key", replicate(single, elsewhere), "400 UnsupportedOperationException: "+*single.Arn+" is not a multi-region key.")
	c.same("a single-Region key", move(single, elsewhere), "400 UnsupportedOperationException: "+*single.Arn+" is not a multi-region key.")
	must.Get(kms.NewFromConfig(c.config).ReplicateKey(c.Context(), replicate(key, elsewhere)))
	c.same("a Region that has a replica", replicate(key, elsewhere), "400 AlreadyExistsException: You can create only one replica of each primary key in each AWS Region.")
	c.same("a Region without a replica", move(key, "eu-west-1"), "400 ValidationException: "+*key.KeyId+" does not have a replica key in the specified Region.")
	replicas.same("a replica", replicate(key, "eu-west-1"), "400 UnsupportedOperationException: "+replica+" is not a multi-region primary key.")
	replicas.same("a replica", &kms.EnableKeyRotationInput{KeyId: key.KeyId},
		"400 UnsupportedOperationException: "+replica+" is a multi-region replica key which is not valid for EnableKeyRotation.")
	replicas.same("a replica", move(key, region), "400 KMSInvalidStateException: "+replica+" is not a multi-Region primary key.")

	must.Get(kms.NewFromConfig(replicas.config).DisableKey(c.Context(), &kms.DisableKeyInput{KeyId: key.KeyId}))
	c.same("a disabled replica", move(key, elsewhere), "400 DisabledException: "+replica+" is disabled.")
	must.Get(kms.NewFromConfig(c.config).DisableKey(c.Context(), &kms.DisableKeyInput{KeyId: key.KeyId}))
	c.same("a disabled key", replicate(key, "eu-west-1"), "400 DisabledException: "+*key.Arn+" is disabled.")
}

const noCertificate = "-----BEGIN CERTIFICATE-----\nMIIBogus==\n-----END CERTIFICATE-----"

func compareKeyStores(c *comparison) {
	const missing = "400 CustomKeyStoreNotFoundException"
	for _, id := range []*string{aws.String("cks-0000000000000000d"), aws.String("not-a-cks")} {
		c.same("an unknown key store", &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: id}, missing)
		c.same("an unknown key store", &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: id, NewCustomKeyStoreName: aws.String("new")}, missing)
		c.same("an unknown key store", &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: id}, missing)
		c.same("an unknown key store", &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: id}, missing)
	}
	c.same("an unknown name", &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: aws.String("none")}, missing)
	c.same("an unknown cluster", &kms.CreateCustomKeyStoreInput{
		CustomKeyStoreName: aws.String("new"), CloudHsmClusterId: aws.String("cluster-abcdefghijk"), KeyStorePassword: aws.String("Password1"),
		TrustAnchorCertificate: aws.String(noCertificate),
	}, "400 CloudHsmClusterNotFoundException")
	c.same("an external key store whose proxy does not answer", xkstest.Store("new"),
		"400 XksProxyUriUnreachableException: AWS KMS cannot communicate with the external key store proxy. This might be a transient network issue. "+
			"If you see this error repeatedly, verify that your external key store proxy is active and is connected to the network, "+
			"and that its endpoint URI is correct in your external key store.")
}
