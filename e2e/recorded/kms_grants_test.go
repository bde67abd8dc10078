//go:build long

package recorded

import (
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
)

var encrypts = []types.GrantOperation{types.GrantOperationEncrypt}

func compareGrants(c *comparison) {
	key, api := c.symmetric(), kms.NewFromConfig(c.config)
	create := func(name *string, dry bool, operations ...types.GrantOperation) *kms.CreateGrantInput {
		return &kms.CreateGrantInput{KeyId: key.KeyId, GranteePrincipal: aws.String(root), Name: name, Operations: operations, DryRun: &dry}
	}
	both := []types.GrantOperation{types.GrantOperationEncrypt, types.GrantOperationDecrypt}
	c.same("a dry run", create(nil, true, both...), "400 DryRunOperationException: The request would have succeeded, but the DryRun option is set.")

	named := create(aws.String("named"), false, both...)
	first := must.Get(api.CreateGrant(c.Context(), named))
	c.same("the same name and properties again", named, `{"GrantId": "`+*first.GrantId+`", "GrantToken": "…"}`)
	c.same("the same name, and the operations in another order", create(aws.String("named"), false, types.GrantOperationDecrypt, types.GrantOperationEncrypt),
		`{"GrantId": "`+*first.GrantId+`", "GrantToken": "…"}`)
	c.same("a grant", &kms.RevokeGrantInput{KeyId: key.KeyId, GrantId: first.GrantId}, `{}`)
	c.same("the same name and properties after the grant was revoked", named, `{"GrantId": "`+*first.GrantId+`", "GrantToken": "…"}`)
	must.Get(api.RevokeGrant(c.Context(), &kms.RevokeGrantInput{KeyId: key.KeyId, GrantId: first.GrantId}))

	unnamed := must.Get(api.CreateGrant(c.Context(), create(nil, false, both...)))
	list := func(limit int32) *kms.ListGrantsInput { return &kms.ListGrantsInput{KeyId: key.KeyId, Limit: &limit} }
	c.same("a grant without name; the operations are sorted", list(1000), `{"Truncated": false, "Grants": [{"KeyId": "`+*key.Arn+`",
		"GrantId": "`+*unnamed.GrantId+`", "Name": "", "CreationDate": "…", "GranteePrincipal": "`+root+`", "IssuingAccount": "`+root+`",
		"Operations": ["Decrypt", "Encrypt"]}]}`)
	c.same("more than 1000 grants", list(1001), "400 ValidationException: 1 validation error detected: Value '1001' at 'limit' "+
		"failed to satisfy constraint: Member must have value less than or equal to 1000")

	unknown := aws.String(strings.Repeat("0", 64))
	c.same("an unknown grant", &kms.RevokeGrantInput{KeyId: key.KeyId, GrantId: unknown}, "400 NotFoundException: Grant ID "+*unknown+" not found")
	c.same("an unknown grant", &kms.RetireGrantInput{KeyId: key.Arn, GrantId: unknown},
		"400 AccessDeniedException: User: "+admin+" is not authorized to perform: kms:RetireGrant on this resource "+hidden)
	c.same("a key ID instead of an ARN", &kms.RetireGrantInput{KeyId: key.KeyId, GrantId: unnamed.GrantId}, "400 NotFoundException: Invalid arn "+*key.KeyId)

	retirable := func(principal string, marker *string) *kms.ListRetirableGrantsInput {
		return &kms.ListRetirableGrantsInput{RetiringPrincipal: &principal, Marker: marker}
	}
	noPrincipal := "arn:aws:iam::" + account + ":this-is-not-a-valid-iam-resource-segment"
	c.same("a malformed principal", retirable(noPrincipal, nil), "400 InvalidArnException: ARN is not valid: "+noPrincipal)
	c.same("an unknown marker", retirable(admin, aws.String("not-a-real-pagination-token-xyz")), "400 InvalidMarkerException")
	c.same("a principal without grants", retirable(admin, nil), `{"Grants": [], "Truncated": false}`)

	c.same("an unknown grant token, although the key policy allows the call", &kms.EncryptInput{
		KeyId: key.KeyId, Plaintext: []byte("x"), GrantTokens: []string{"not-a-grant-token"},
	}, `{"CiphertextBlob": "…", "EncryptionAlgorithm": "SYMMETRIC_DEFAULT", "KeyId": "`+*key.Arn+`"}`)
}
