//go:build long

package recorded

import (
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
)

const (
	region    = "us-east-1"
	elsewhere = "us-west-2"
	account   = "111122223333"
	admin     = "arn:aws:iam::" + account + ":user/admin"
	root      = "arn:aws:iam::" + account + ":root"

	noKey = "134f2428-cec1-4b25-a1ae-9048164dba47"
)

// hidden ends the message about a resource of which the caller may not know whether it exists.
const hidden = "because the resource does not exist in this Region, no resource-based policies allow access, " +
	"or a resource-based policy explicitly denies access"

func compareKMS(c *comparison) {
	compareKeyIDs(c)
	compareKeys(c)
	compareKeyStates(c)
	compareKeyPolicies(c)
	comparePermissions(c)
	compareKeyTags(c)
	compareAliases(c)
	compareGrants(c)
	compareEncryption(c)
	compareDataKeys(c)
	compareSignatures(c)
	compareAgreements(c)
	compareRotations(c)
	compareImports(c)
	compareReplicas(c)
	compareKeyStores(c)
}

// key creates a key.
func (c *comparison) key(input kms.CreateKeyInput) *types.KeyMetadata {
	c.Helper()
	return must.Get(kms.NewFromConfig(c.config).CreateKey(c.Context(), &input)).KeyMetadata
}

// symmetric creates a key with the default properties.
func (c *comparison) symmetric() *types.KeyMetadata {
	c.Helper()
	return c.key(kms.CreateKeyInput{})
}

func keyIn(region, id string) string { return "arn:aws:kms:" + region + ":" + account + ":key/" + id }

func compareKeyIDs(c *comparison) {
	describe := func(key string) *kms.DescribeKeyInput { return &kms.DescribeKeyInput{KeyId: &key} }
	other := c.in(elsewhere).symmetric()
	unknown := "400 NotFoundException: Key '" + keyIn(region, noKey) + "' does not exist"
	c.same("the ID of a key of another Region", describe(*other.KeyId), "400 NotFoundException: Key '"+keyIn(region, *other.KeyId)+"' does not exist")
	c.same("the ARN of a key of another Region", describe(*other.Arn), "400 NotFoundException: Invalid arn us-west-2")
	c.same("an unknown key ID", describe(noKey), unknown)
	c.same("an unknown key ARN", describe(keyIn(region, noKey)), unknown)
	c.same("a malformed key ID", describe("fake-key-id"), "400 NotFoundException: Invalid keyId 'fake-key-id'")
	c.same("a key ID without hyphens", describe("134f2428cec14b25a1ae9048164dba47"), "400 NotFoundException: Invalid keyId '134f2428cec14b25a1ae9048164dba47'")
	c.same("a malformed multi-Region key ID", describe("mrk-fake-key-id"), "400 NotFoundException: Invalid keyId 'mrk-fake-key-id'")

	c.same("an ARN with too few parts", &kms.EncryptInput{KeyId: aws.String("arn:aws:kms:nowhere"), Plaintext: []byte("x")},
		"400 NotFoundException: Invalid arn arn:aws:kms:nowhere")
	short := aws.String("arn:aws:kms:" + region + ":" + account)
	c.same("an ARN without a resource", &kms.ListKeyPoliciesInput{KeyId: short}, "400 NotFoundException: Invalid arn "+*short)
	c.same("an ARN without a resource", &kms.GetKeyLastUsageInput{KeyId: short}, "400 NotFoundException: Invalid arn "+*short)
	c.in(elsewhere).same("an ARN without a resource, of another Region", &kms.ListResourceTagsInput{KeyId: short}, "400 NotFoundException: Invalid arn "+*short)
	noAccount := aws.String("arn:aws:kms:" + region + ":notanumericaccount:key/" + noKey)
	denied := func(action string) string {
		return "400 AccessDeniedException: User: " + admin + " is not authorized to perform: kms:" + action + " on this resource " + hidden
	}
	c.same("an ARN whose account is no number", &kms.GetKeyLastUsageInput{KeyId: noAccount}, denied("GetKeyLastUsage"))
	c.same("an ARN whose account is no number", &kms.ListKeyPoliciesInput{KeyId: noAccount}, denied("ListKeyPolicies"))
	c.same("an ARN whose account is no number", &kms.UpdatePrimaryRegionInput{KeyId: noAccount, PrimaryRegion: aws.String(elsewhere)},
		denied("UpdatePrimaryRegion"))

	alias := aws.String("arn:aws:kms:" + region + ":" + account + ":alias/none")
	c.same("an alias", &kms.GetKeyPolicyInput{KeyId: alias}, "400 InvalidArnException: Key Aliases are not supported for this operation.")
	c.same("an alias", &kms.ReplicateKeyInput{KeyId: alias, ReplicaRegion: aws.String(elsewhere)},
		"400 InvalidArnException: Key Aliases are not supported for this operation.")
}

func compareKeys(c *comparison) {
	create := func(spec types.KeySpec, usage types.KeyUsageType) *kms.CreateKeyInput {
		return &kms.CreateKeyInput{KeySpec: spec, KeyUsage: usage, Description: aws.String("a key")}
	}
	const metadata = `{"KeyMetadata": {"AWSAccountId": "111122223333", "Arn": "arn:aws:kms:us-east-1:111122223333:key/…", "KeyId": "…",
		"CreationDate": "…", "Description": "a key", "Enabled": true, "KeyManager": "CUSTOMER", "KeyState": "Enabled", "Origin": "AWS_KMS",
		"MultiRegion": false, `
	c.same("symmetric", create("", ""), metadata+`"CurrentKeyMaterialId": "…", "CustomerMasterKeySpec": "SYMMETRIC_DEFAULT",
		"KeySpec": "SYMMETRIC_DEFAULT", "KeyUsage": "ENCRYPT_DECRYPT", "EncryptionAlgorithms": ["SYMMETRIC_DEFAULT"]}}`)
	c.same("HMAC", create(types.KeySpecHmac256, types.KeyUsageTypeGenerateVerifyMac), metadata+`"CustomerMasterKeySpec": "HMAC_256",
		"KeySpec": "HMAC_256", "KeyUsage": "GENERATE_VERIFY_MAC", "MacAlgorithms": ["HMAC_SHA_256"]}}`)
	c.same("elliptic curve", create(types.KeySpecEccNistP256, types.KeyUsageTypeSignVerify), metadata+`"CustomerMasterKeySpec": "ECC_NIST_P256",
		"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY", "SigningAlgorithms": ["ECDSA_SHA_256"]}}`)
	c.same("an HMAC key without usage", create(types.KeySpecHmac256, ""),
		"400 ValidationException: You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.")
	c.same("key agreement with RSA", create(types.KeySpecRsa2048, types.KeyUsageTypeKeyAgreement),
		"400 ValidationException: KeyUsage KEY_AGREEMENT is not compatible with KeySpec RSA_2048")
	c.same("encryption with Ed25519", create(types.KeySpecEccNistEdwards25519, types.KeyUsageTypeEncryptDecrypt),
		"400 ValidationException: KeyUsage ENCRYPT_DECRYPT is not compatible with KeySpec ECC_NIST_EDWARDS25519")
	c.same("an unknown key spec", create("HMAC_random", types.KeyUsageTypeGenerateVerifyMac), "400 ValidationException: "+
		"1 validation error detected: Value 'HMAC_random' at 'keySpec' failed to satisfy constraint: Member must satisfy enum value set: […]")
}

func compareKeyStates(c *comparison) {
	key := c.symmetric()
	schedule := func(days int32) *kms.ScheduleKeyDeletionInput {
		return &kms.ScheduleKeyDeletionInput{KeyId: key.KeyId, PendingWindowInDays: &days}
	}
	encrypt, disable := &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("x")}, &kms.DisableKeyInput{KeyId: key.KeyId}
	cancel := &kms.CancelKeyDeletionInput{KeyId: key.KeyId}
	for _, days := range []int32{6, 31} {
		c.same("fewer than 7 or more than 30 days", schedule(days), "400 ValidationException: PendingWindowInDays must be between 7 and 30")
	}
	c.same("an enabled key", cancel, "400 KMSInvalidStateException: "+*key.Arn+" is not pending deletion.")
	c.same("an enabled key", disable, `{}`)
	c.same("a disabled key", encrypt, "400 DisabledException: "+*key.Arn+" is disabled.")
	c.same("a disabled key", &kms.GenerateDataKeyInput{KeyId: key.KeyId, KeySpec: types.DataKeySpecAes256}, "400 DisabledException: "+*key.Arn+" is disabled.")
	c.same("a disabled key", &kms.CreateGrantInput{KeyId: key.KeyId, GranteePrincipal: aws.String(root), Operations: encrypts},
		"400 DisabledException: "+*key.Arn+" is disabled.")
	c.same("a disabled key", &kms.EnableKeyRotationInput{KeyId: key.KeyId}, "400 DisabledException: "+*key.Arn+" is disabled.")
	c.same("a disabled key, as a dry run", &kms.CreateGrantInput{KeyId: key.KeyId, GranteePrincipal: aws.String(root), Operations: encrypts, DryRun: aws.Bool(true)},
		"400 DisabledException: "+*key.Arn+" is disabled.")
	c.same("a disabled key", cancel, "400 KMSInvalidStateException: "+*key.Arn+" is not pending deletion.")
	c.same("a disabled key", schedule(7), `{"KeyId": "`+*key.Arn+`", "DeletionDate": "…", "KeyState": "PendingDeletion", "PendingWindowInDays": 7}`)
	pending := "400 KMSInvalidStateException: " + *key.Arn + " is pending deletion."
	c.same("a key pending deletion", schedule(7), pending)
	c.same("a key pending deletion", disable, pending)
	c.same("a key pending deletion", encrypt, pending)
	c.same("a key pending deletion", cancel, `{"KeyId": "`+*key.Arn+`"}`)
}

func compareKeyPolicies(c *comparison) {
	key := c.symmetric()
	put := func(policy string) *kms.PutKeyPolicyInput {
		return &kms.PutKeyPolicyInput{KeyId: key.KeyId, PolicyName: aws.String("default"), Policy: &policy}
	}
	c.same("no JSON", put(`{"Version":"2012-10-17","Statement":[`), "400 MalformedPolicyDocumentException")
	c.same("a policy that nobody could change", put(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"`+root+
		`"},"Action":"kms:DescribeKey","Resource":"*"}]}`),
		"400 MalformedPolicyDocumentException: The new key policy will not allow you to update the key policy in the future.")
	c.differs("no statements", put(`{"Version":"2012-10-17","Statement":[]}`), "400 MalformedPolicyDocumentException",
		"400 MalformedPolicyDocumentException: The policy must contain at least one statement.", "the text helps to find the mistake")
	c.same("an unknown principal", put(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"`+root+`"},"Action":"kms:*","Resource":"*"},`+
		`{"Effect":"Allow","Principal":{"AWS":"`+roleARN+`none"},"Action":"kms:Decrypt","Resource":"*"}]}`),
		"400 MalformedPolicyDocumentException: Policy contains a statement with one or more invalid principals.")
	c.same("33122 characters and whitespace", put(strings.Replace(allowAll, `{`, `{ "Id": "`+strings.Repeat("-", 33_122-len(`"Id":"",`)-len(allowAll))+`", `, 1)),
		"400 LimitExceededException: Keys support only policies up to 32768 characters long in this region. The supplied policy was 33122 characters long.")
	other := put(allowAll)
	other.PolicyName = aws.String("other")
	c.same("another name than `default`", other, "400 ValidationException: Invalid policy name")
	c.same("another name than `default`", &kms.GetKeyPolicyInput{KeyId: key.KeyId, PolicyName: other.PolicyName}, "400 ValidationException: Invalid policy name")
	c.same("the default policy", &kms.GetKeyPolicyInput{KeyId: key.KeyId}, `{"PolicyName": "default", "Policy": "…"}`)
	c.same("any key", &kms.ListKeyPoliciesInput{KeyId: key.KeyId}, `{"PolicyNames": ["default"], "Truncated": false}`)
}

func tag(key, value string) types.Tag { return types.Tag{TagKey: &key, TagValue: &value} }

func compareKeyTags(c *comparison) {
	key := c.symmetric()
	tags := func(all ...types.Tag) *kms.TagResourceInput {
		return &kms.TagResourceInput{KeyId: key.KeyId, Tags: all}
	}
	c.same("the same tag key twice", tags(tag("a", "1"), tag("a", "2")), "400 TagException: Duplicate tag keys")
	c.same("a tag key with `aws:`", tags(tag("aws:key1", "1")), "400 TagException: Tags beginning with aws: are reserved")
	c.same("a tag key with `aws:`", &kms.CreateKeyInput{Tags: []types.Tag{tag("AWS:key1", "1")}}, "400 TagException: Tags beginning with aws: are reserved")
	c.same("51 tags", &kms.CreateKeyInput{Tags: make51()}, "400 TagException: Too many tags")
	c.same("two tags", tags(tag("tag2", "two"), tag("tag1", "one")), `{}`)
	list := func(limit int32, marker *string) *kms.ListResourceTagsInput {
		return &kms.ListResourceTagsInput{KeyId: key.KeyId, Limit: &limit, Marker: marker}
	}
	c.same("up to 1000 tags", list(1000, nil), `{"Tags": [{"TagKey": "tag1", "TagValue": "one"}, {"TagKey": "tag2", "TagValue": "two"}], "Truncated": false}`)
	c.same("more than 1000 tags", list(1001, nil), "400 ValidationException: 1 validation error detected: Value '1001' at 'limit' "+
		"failed to satisfy constraint: Member must have value less than or equal to 1000")
	c.same("an unknown marker", list(10, aws.String("not-a-real-marker-token")), "400 InvalidMarkerException: Invalid NextMarker: not-a-real-marker-token")
	malformed := "000000000000-does-not-exist-0000-0000"
	c.same("a malformed key ID", &kms.UntagResourceInput{KeyId: &malformed, TagKeys: []string{"a"}}, "400 NotFoundException: Invalid keyId '"+malformed+"'")
}

func make51() (tags []types.Tag) {
	for i := range 51 {
		tags = append(tags, tag(string(rune('A'+i)), "value"))
	}
	return tags
}

func compareAliases(c *comparison) {
	key, second := c.symmetric(), c.symmetric()
	alias := func(name string, key *types.KeyMetadata) *kms.CreateAliasInput {
		return &kms.CreateAliasInput{AliasName: &name, TargetKeyId: key.KeyId}
	}
	arn := "arn:aws:kms:" + region + ":" + account + ":"
	c.same("a name without `alias/`", alias("none", key),
		`400 ValidationException: Alias must start with the prefix "alias/". Please see https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html`)
	c.same("a name with `alias/aws/`", alias("alias/aws/mine", key),
		"400 NotAuthorizedException: The alias name for a customer managed CMK cannot begin with alias/aws/.")
	absent := &types.KeyMetadata{KeyId: aws.String(noKey)}
	c.same("an unknown key, with a name with `alias/aws/`", alias("alias/aws/mine", absent), "400 NotFoundException: Key '"+keyIn(region, noKey)+"' does not exist")
	c.same("a new name", alias("alias/taken", key), `{}`)
	c.same("a name that another key has", alias("alias/taken", second), "400 AlreadyExistsException: An alias with the name "+arn+"alias/taken already exists")
	c.same("the aliases of a key", &kms.ListAliasesInput{KeyId: key.KeyId}, `{"Truncated": false, "Aliases": [{"AliasArn": "`+arn+`alias/taken",
		"AliasName": "alias/taken", "TargetKeyId": "`+*key.KeyId+`", "CreationDate": "…", "LastUpdatedDate": "…"}]}`)
	c.same("an unknown alias", &kms.DeleteAliasInput{AliasName: aws.String("alias/none")}, "400 NotFoundException: Alias "+arn+"alias/none is not found.")
	c.same("an unknown alias", &kms.DescribeKeyInput{KeyId: aws.String(arn + "alias/none")}, "400 NotFoundException: Alias "+arn+"alias/none is not found.")
}
