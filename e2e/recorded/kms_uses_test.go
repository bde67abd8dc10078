//go:build long

package recorded

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
)

const (
	dryRun       = "400 DryRunOperationException: The request would have succeeded, but the DryRun option is set."
	incorrectKey = "400 IncorrectKeyException: The key ID in the request does not identify a CMK that can perform this operation."
)

// wrongUsage returns the answer for a key with another usage than the operation needs.
func wrongUsage(key *types.KeyMetadata, operation string) string {
	return fmt.Sprintf("400 InvalidKeyUsageException: %s key usage is %s which is not valid for %s.", *key.Arn, key.KeyUsage, operation)
}

// tooLong returns the answer for a hidden member that is longer than 4096 bytes.
func tooLong(member string) string {
	return "400 ValidationException: 1 validation error detected: Value at '" + member + "' failed to satisfy constraint: Member must have length less than or equal to 4096"
}

func tooShort(member string) string {
	return "400 ValidationException: 1 validation error detected: Value at '" + member + "' failed to satisfy constraint: Member must have length greater than or equal to 1"
}

func compareEncryption(c *comparison) {
	key, second := c.symmetric(), c.symmetric()
	encrypt := func(key *types.KeyMetadata, size int, algorithm types.EncryptionAlgorithmSpec, context map[string]string) *kms.EncryptInput {
		return &kms.EncryptInput{KeyId: key.KeyId, Plaintext: make([]byte, size), EncryptionAlgorithm: algorithm, EncryptionContext: context}
	}
	c.same("4096 bytes", encrypt(key, 4096, "", nil), `{"CiphertextBlob": "…", "KeyId": "`+*key.Arn+`", "EncryptionAlgorithm": "SYMMETRIC_DEFAULT"}`)
	c.same("more than 4096 bytes", encrypt(key, 4097, "", nil), tooLong("plaintext"))
	c.same("an empty plaintext", encrypt(key, 0, "", nil), tooShort("plaintext"))
	c.same("an encryption context with an empty value", encrypt(key, 1, "", map[string]string{"tenant": ""}), "400 ValidationException: Invalid EncryptionContext")
	c.same("an encryption context of more than 8 KB", encrypt(key, 1, "", map[string]string{"anykms-aad": strings.Repeat("a", 8141)}),
		"400 ValidationException: Invalid EncryptionContext")
	c.same("RSA for a symmetric key", encrypt(key, 1, types.EncryptionAlgorithmSpecRsaesOaepSha256, nil),
		"400 InvalidKeyUsageException: Algorithm RSAES_OAEP_SHA_256 is incompatible with key spec SYMMETRIC_DEFAULT.")
	c.same("a dry run", &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("x"), DryRun: aws.Bool(true)}, dryRun)

	context := map[string]string{"stage": "test"}
	blob := must.Get(kms.NewFromConfig(c.config).Encrypt(c.Context(), encrypt(key, 1, "", context))).CiphertextBlob
	decrypt := func(key *string, blob []byte, context map[string]string) *kms.DecryptInput {
		return &kms.DecryptInput{KeyId: key, CiphertextBlob: blob, EncryptionContext: context}
	}
	c.same("a ciphertext", decrypt(nil, blob, context), `{"EncryptionAlgorithm": "SYMMETRIC_DEFAULT", "KeyId": "`+*key.Arn+`", "KeyMaterialId": "…", "Plaintext": "AA=="}`)
	c.same("another encryption context", decrypt(nil, blob, nil), "400 InvalidCiphertextException")
	c.differs("an encryption context with an empty value", decrypt(nil, blob, map[string]string{"stage": ""}), "400 ValidationException: Invalid EncryptionContext",
		"400 InvalidCiphertextException", "earlier builds of keyward encrypted with such contexts")
	tampered := bytes.Clone(blob)
	tampered[len(tampered)-1] ^= 1
	c.same("a changed ciphertext", decrypt(nil, tampered, context), "400 InvalidCiphertextException")
	c.same("the ciphertext of another key", decrypt(second.KeyId, blob, context), incorrectKey)
	c.same("a ciphertext with further bytes", decrypt(nil, append(bytes.Clone(blob), "bad_data"...), context), "400 InvalidCiphertextException")
	foreign, there := c.in(elsewhere), c.in(elsewhere).symmetric()
	denied := "400 AccessDeniedException: User: " + admin + " is not authorized to perform: kms:Decrypt on the resource associated with this ciphertext " + hidden
	foreign.same("the ciphertext of another Region, with its key", decrypt(key.Arn, blob, context), denied)
	foreign.same("the ciphertext of another Region, with a key of this Region", decrypt(there.Arn, blob, context), denied)
	foreign.same("the ciphertext of another Region", decrypt(nil, blob, context), denied)
	foreign.same("the ARN of a key of another Region", &kms.EncryptInput{KeyId: key.Arn, Plaintext: []byte("x")}, "400 NotFoundException: Invalid arn us-east-1")

	c.same("another source encryption context", &kms.ReEncryptInput{CiphertextBlob: blob, DestinationKeyId: second.KeyId}, "400 InvalidCiphertextException")
	c.same("a source key that did not encrypt", &kms.ReEncryptInput{CiphertextBlob: blob, SourceEncryptionContext: context, SourceKeyId: second.KeyId, DestinationKeyId: second.KeyId}, incorrectKey)
	c.same("a ciphertext", &kms.ReEncryptInput{CiphertextBlob: blob, SourceEncryptionContext: context, DestinationKeyId: second.KeyId},
		`{"CiphertextBlob": "…", "KeyId": "`+*second.Arn+`", "SourceKeyId": "`+*key.Arn+`", "SourceEncryptionAlgorithm": "SYMMETRIC_DEFAULT",
		"DestinationEncryptionAlgorithm": "SYMMETRIC_DEFAULT", "SourceKeyMaterialId": "…", "DestinationKeyMaterialId": "…"}`)
	compareRSAEncryption(c)
}

func compareRSAEncryption(c *comparison) {
	key := c.key(kms.CreateKeyInput{KeySpec: types.KeySpecRsa2048, KeyUsage: types.KeyUsageTypeEncryptDecrypt})
	encrypt := func(size int, algorithm types.EncryptionAlgorithmSpec, context map[string]string) *kms.EncryptInput {
		return &kms.EncryptInput{KeyId: key.KeyId, Plaintext: make([]byte, size), EncryptionAlgorithm: algorithm, EncryptionContext: context}
	}
	c.same("too much for RSA with SHA-1", encrypt(215, types.EncryptionAlgorithmSpecRsaesOaepSha1, nil),
		"400 ValidationException: Algorithm RSAES_OAEP_SHA_1 and key spec RSA_2048 cannot encrypt data larger than 214 bytes.")
	c.same("too much for RSA with SHA-256", encrypt(191, types.EncryptionAlgorithmSpecRsaesOaepSha256, nil),
		"400 ValidationException: Algorithm RSAES_OAEP_SHA_256 and key spec RSA_2048 cannot encrypt data larger than 190 bytes.")
	c.same("an RSA key with an encryption context", encrypt(1, types.EncryptionAlgorithmSpecRsaesOaepSha256, map[string]string{"a": "b"}),
		"400 ValidationException: EncryptionContext is not supported when encrypting/decrypting with asymmetric CMKs.")
	c.same("an RSA key without algorithm", encrypt(1, "", nil), "400 InvalidKeyUsageException: Algorithm SYMMETRIC_DEFAULT is incompatible with key spec RSA_2048.")
	blob := must.Get(kms.NewFromConfig(c.config).Encrypt(c.Context(), encrypt(1, types.EncryptionAlgorithmSpecRsaesOaepSha256, nil))).CiphertextBlob
	decrypt := func(key *string, algorithm types.EncryptionAlgorithmSpec) *kms.DecryptInput {
		return &kms.DecryptInput{KeyId: key, CiphertextBlob: blob, EncryptionAlgorithm: algorithm}
	}
	c.same("an RSA algorithm without key", decrypt(nil, types.EncryptionAlgorithmSpecRsaesOaepSha256), "400 ValidationException: KeyId must not be null")
	c.same("an RSA ciphertext without key and algorithm", decrypt(nil, ""), "400 InvalidCiphertextException")
	c.same("another RSA algorithm", decrypt(key.KeyId, types.EncryptionAlgorithmSpecRsaesOaepSha1), "400 InvalidCiphertextException")
}

func compareDataKeys(c *comparison) {
	key, signer := c.symmetric(), c.key(kms.CreateKeyInput{KeySpec: types.KeySpecEccNistP256, KeyUsage: types.KeyUsageTypeSignVerify})
	aes := types.DataKeySpecAes256
	const either = "400 ValidationException: Please specify either number of bytes or key spec."
	c.same("both size and key spec", &kms.GenerateDataKeyInput{KeyId: key.KeyId, KeySpec: aes, NumberOfBytes: aws.Int32(32)}, either)
	c.same("neither size nor key spec", &kms.GenerateDataKeyInput{KeyId: key.KeyId}, either)
	c.same("both size and key spec", &kms.GenerateDataKeyWithoutPlaintextInput{KeyId: key.KeyId, KeySpec: aes, NumberOfBytes: aws.Int32(32)}, either)
	c.same("neither size nor key spec", &kms.GenerateDataKeyWithoutPlaintextInput{KeyId: key.KeyId}, either)
	c.same("more than 1024 bytes", &kms.GenerateDataKeyInput{KeyId: key.KeyId, NumberOfBytes: aws.Int32(1025)},
		"400 ValidationException: 1 validation error detected: Value '1025' at 'numberOfBytes' failed to satisfy constraint: Member must have value less than or equal to 1024")
	c.same("a data key", &kms.GenerateDataKeyInput{KeyId: key.KeyId, KeySpec: aes}, `{"CiphertextBlob": "…", "KeyId": "`+*key.Arn+`", "KeyMaterialId": "…", "Plaintext": "…"}`)
	c.same("a data key", &kms.GenerateDataKeyWithoutPlaintextInput{KeyId: key.KeyId, KeySpec: aes}, `{"CiphertextBlob": "…", "KeyId": "`+*key.Arn+`", "KeyMaterialId": "…"}`)
	pair := types.DataKeyPairSpecEccNistP256
	c.same("a key pair", &kms.GenerateDataKeyPairInput{KeyId: key.KeyId, KeyPairSpec: pair},
		`{"KeyId": "`+*key.Arn+`", "KeyMaterialId": "…", "KeyPairSpec": "ECC_NIST_P256", "PrivateKeyCiphertextBlob": "…", "PrivateKeyPlaintext": "…", "PublicKey": "…"}`)
	c.same("a key pair", &kms.GenerateDataKeyPairWithoutPlaintextInput{KeyId: key.KeyId, KeyPairSpec: pair},
		`{"KeyId": "`+*key.Arn+`", "KeyMaterialId": "…", "KeyPairSpec": "ECC_NIST_P256", "PrivateKeyCiphertextBlob": "…", "PublicKey": "…"}`)
	c.same("a dry run", &kms.GenerateDataKeyPairInput{KeyId: key.KeyId, KeyPairSpec: pair, DryRun: aws.Bool(true)}, dryRun)
	c.same("a signing key", &kms.GenerateDataKeyPairInput{KeyId: signer.KeyId, KeyPairSpec: pair}, wrongUsage(signer, "GenerateDataKeyPair"))
	c.same("a signing key", &kms.GenerateDataKeyPairWithoutPlaintextInput{KeyId: signer.KeyId, KeyPairSpec: pair}, wrongUsage(signer, "GenerateDataKeyPairWithoutPlaintext"))

	random := func(n *int32) *kms.GenerateRandomInput { return &kms.GenerateRandomInput{NumberOfBytes: n} }
	c.same("12 bytes", random(aws.Int32(12)), `{"Plaintext": "…"}`)
	c.same("no number", random(nil), "400 ValidationException: NumberOfBytes is required.")
	c.same("no bytes", random(aws.Int32(0)),
		"400 ValidationException: 1 validation error detected: Value '0' at 'numberOfBytes' failed to satisfy constraint: Member must have value greater than or equal to 1")
	c.same("more than 1024 bytes", random(aws.Int32(1025)),
		"400 ValidationException: 1 validation error detected: Value '1025' at 'numberOfBytes' failed to satisfy constraint: Member must have value less than or equal to 1024")
}

func compareSignatures(c *comparison) {
	key := c.key(kms.CreateKeyInput{KeySpec: types.KeySpecEccNistP384, KeyUsage: types.KeyUsageTypeSignVerify})
	symmetric, api := c.symmetric(), kms.NewFromConfig(c.config)
	sign := func(key *types.KeyMetadata, size int, kind types.MessageType, algorithm types.SigningAlgorithmSpec) *kms.SignInput {
		return &kms.SignInput{KeyId: key.KeyId, Message: make([]byte, size), MessageType: kind, SigningAlgorithm: algorithm}
	}
	raw, sha384 := types.MessageTypeRaw, types.SigningAlgorithmSpecEcdsaSha384
	c.same("a message", sign(key, 1, raw, sha384), `{"KeyId": "`+*key.Arn+`", "Signature": "…", "SigningAlgorithm": "ECDSA_SHA_384"}`)
	c.same("more than 4096 bytes", sign(key, 4097, raw, sha384), tooLong("message"))
	c.same("an empty message", sign(key, 0, raw, sha384), tooShort("message"))
	c.same("a digest of another length", sign(key, 28, types.MessageTypeDigest, sha384), "400 ValidationException: Digest is invalid length for algorithm ECDSA_SHA_384.")
	c.same("an algorithm of another key spec", sign(key, 1, raw, types.SigningAlgorithmSpecEcdsaSha256),
		"400 InvalidKeyUsageException: Algorithm ECDSA_SHA_256 is incompatible with key spec ECC_NIST_P384.")
	c.same("an encryption key", sign(symmetric, 1, raw, sha384), wrongUsage(symmetric, "Sign"))
	signature := must.Get(api.Sign(c.Context(), sign(key, 1, raw, sha384))).Signature
	verify := func(size int) *kms.VerifyInput {
		return &kms.VerifyInput{KeyId: key.KeyId, Message: make([]byte, size), Signature: signature, SigningAlgorithm: sha384}
	}
	c.same("a signature", verify(1), `{"KeyId": "`+*key.Arn+`", "SignatureValid": true, "SigningAlgorithm": "ECDSA_SHA_384"}`)
	c.same("another message", verify(2), "400 KMSInvalidSignatureException")
	c.same("a signing key", &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("x")}, wrongUsage(key, "Encrypt"))
	c.same("a symmetric key", &kms.GetPublicKeyInput{KeyId: symmetric.KeyId}, "400 UnsupportedOperationException")
	c.same("a signing key", &kms.GetPublicKeyInput{KeyId: key.KeyId}, `{"CustomerMasterKeySpec": "ECC_NIST_P384", "KeyId": "`+*key.Arn+`",
		"KeySpec": "ECC_NIST_P384", "KeyUsage": "SIGN_VERIFY", "PublicKey": "…", "SigningAlgorithms": ["ECDSA_SHA_384"]}`)
	edwards := c.key(kms.CreateKeyInput{KeySpec: types.KeySpecEccNistEdwards25519, KeyUsage: types.KeyUsageTypeSignVerify})
	c.same("a digest for Ed25519", sign(edwards, 64, types.MessageTypeDigest, types.SigningAlgorithmSpecEd25519Sha512),
		"400 ValidationException: Message type DIGEST is incompatible with algorithm ED25519_SHA_512.")
	compareMACs(c, symmetric)
}

func compareMACs(c *comparison, symmetric *types.KeyMetadata) {
	key := c.key(kms.CreateKeyInput{KeySpec: types.KeySpecHmac256, KeyUsage: types.KeyUsageTypeGenerateVerifyMac})
	generate := func(key *types.KeyMetadata, size int, algorithm types.MacAlgorithmSpec) *kms.GenerateMacInput {
		return &kms.GenerateMacInput{KeyId: key.KeyId, Message: make([]byte, size), MacAlgorithm: algorithm}
	}
	sha256 := types.MacAlgorithmSpecHmacSha256
	c.same("a message", generate(key, 1, sha256), `{"KeyId": "`+*key.Arn+`", "Mac": "…", "MacAlgorithm": "HMAC_SHA_256"}`)
	c.same("more than 4096 bytes", generate(key, 4097, sha256), tooLong("message"))
	c.same("an empty message", generate(key, 0, sha256), tooShort("message"))
	c.same("an algorithm of another key spec", generate(key, 1, types.MacAlgorithmSpecHmacSha512), "400 InvalidKeyUsageException: Algorithm HMAC_SHA_512 is incompatible with key spec HMAC_256.")
	c.same("an encryption key", generate(symmetric, 1, sha256), wrongUsage(symmetric, "GenerateMac"))
	mac := must.Get(kms.NewFromConfig(c.config).GenerateMac(c.Context(), generate(key, 1, sha256))).Mac
	verify := func(size int, algorithm types.MacAlgorithmSpec) *kms.VerifyMacInput {
		return &kms.VerifyMacInput{KeyId: key.KeyId, Message: make([]byte, size), Mac: mac, MacAlgorithm: algorithm}
	}
	c.same("a MAC", verify(1, sha256), `{"KeyId": "`+*key.Arn+`", "MacAlgorithm": "HMAC_SHA_256", "MacValid": true}`)
	c.same("another message", verify(2, sha256), "400 KMSInvalidMacException")
	c.same("an algorithm of another key spec", verify(1, types.MacAlgorithmSpecHmacSha512), "400 InvalidKeyUsageException: Algorithm HMAC_SHA_512 is incompatible with key spec HMAC_256.")
	blob := must.Get(kms.NewFromConfig(c.config).Encrypt(c.Context(), &kms.EncryptInput{KeyId: symmetric.KeyId, Plaintext: []byte("x")})).CiphertextBlob
	c.same("an HMAC key", &kms.DecryptInput{KeyId: key.KeyId, CiphertextBlob: blob}, incorrectKey)
}

func compareAgreements(c *comparison) {
	api := kms.NewFromConfig(c.config)
	curve := func(usage types.KeyUsageType) *types.KeyMetadata {
		return c.key(kms.CreateKeyInput{KeySpec: types.KeySpecEccNistP256, KeyUsage: usage})
	}
	key, signer, symmetric := curve(types.KeyUsageTypeKeyAgreement), curve(types.KeyUsageTypeSignVerify), c.symmetric()
	peer := must.Get(api.GetPublicKey(c.Context(), &kms.GetPublicKeyInput{KeyId: curve(types.KeyUsageTypeKeyAgreement).KeyId})).PublicKey
	derive := func(key *types.KeyMetadata, algorithm types.KeyAgreementAlgorithmSpec, peer []byte) *kms.DeriveSharedSecretInput {
		return &kms.DeriveSharedSecretInput{KeyId: key.KeyId, KeyAgreementAlgorithm: algorithm, PublicKey: peer}
	}
	ecdh := types.KeyAgreementAlgorithmSpecEcdh
	c.same("a public key", derive(key, ecdh, peer), `{"KeyAgreementAlgorithm": "ECDH", "KeyId": "`+*key.Arn+`", "KeyOrigin": "AWS_KMS", "SharedSecret": "…"}`)
	c.same("no public key", derive(key, ecdh, []byte("InvalidPublicKey")), "400 ValidationException")
	c.same("an unknown algorithm", derive(key, "INVALID", peer), "400 ValidationException: 1 validation error detected: Value 'INVALID' at "+
		"'keyAgreementAlgorithm' failed to satisfy constraint: Member must satisfy enum value set: [ECDH]")
	c.same("a signing key", derive(signer, ecdh, peer), wrongUsage(signer, "DeriveSharedSecret"))
	c.same("an encryption key", derive(symmetric, ecdh, peer), wrongUsage(symmetric, "DeriveSharedSecret"))

	kem := c.key(kms.CreateKeyInput{KeySpec: types.KeySpecMlKem768, KeyUsage: types.KeyUsageTypeEncapsulateDecapsulate})
	encapsulate := func(key *types.KeyMetadata) *kms.EncapsulateInput {
		return &kms.EncapsulateInput{KeyId: key.KeyId, EncapsulationAlgorithm: types.EncapsulationAlgorithmSpecMlKem}
	}
	blob := must.Get(api.Encapsulate(c.Context(), encapsulate(kem))).SharedSecretCiphertextBlob
	decapsulate := func(key *types.KeyMetadata, blob []byte) *kms.DecapsulateInput {
		return &kms.DecapsulateInput{KeyId: key.KeyId, EncapsulationAlgorithm: types.EncapsulationAlgorithmSpecMlKem, SharedSecretCiphertextBlob: blob}
	}
	c.same("an encryption key", encapsulate(symmetric), wrongUsage(symmetric, "Encapsulate"))
	c.same("an encryption key", decapsulate(symmetric, blob), wrongUsage(symmetric, "Decapsulate"))
	c.same("a ciphertext of another length", decapsulate(kem, blob[:len(blob)-1]),
		"400 InvalidCiphertextException: SharedSecretCiphertextBlob length mismatch for ML_KEM_768 KeySpec: expected 1088 bytes, got 1087 bytes.")
}
