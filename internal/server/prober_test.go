//go:build long

package server

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/arn"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/rsatest"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/iamtoolbox"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oauth/oauthtest"
	"keyward/internal/services/kms/attestation"
)

// prober finds the condition keys of real calls. A policy denies the call, so that it changes nothing, and the refusal's explanation has
// the keys. Every resource and request has the tag "a" with an empty value.
type prober struct {
	*gate
	t        *testing.T
	root     aws.Config
	provider *oauthtest.Provider
	issuer   string
	values   map[string]string // variables in requests
	keys     []string
	watching []string // ARNs of policies that use all keys, so that explanations have them
	caller   aws.Config
	probes   int
}

// commonMembers has values for the members of each service's requests. Each request ignores unknown members.
var commonMembers = map[string]string{
	"kms": `{"KeyId":"$key","TargetKeyId":"$key","AliasName":"alias/probed","Tags":[{"TagKey":"a","TagValue":""}],"TagKeys":["a"],
		"EncryptionContext":{"a":"b"},"SourceEncryptionContext":{"a":"b"},"DestinationEncryptionContext":{"a":"b"},"CiphertextBlob":"$blob",
		"SourceKeyId":"alias/probed","DestinationKeyId":"alias/probed","Plaintext":"eA==","Message":"eA==","Mac":"eA==","Signature":"eA==",
		"SigningAlgorithm":"ECDSA_SHA_256","MacAlgorithm":"HMAC_SHA_256","KeyAgreementAlgorithm":"ECDH","PublicKey":"eA==",
		"EncapsulationAlgorithm":"ML_KEM","SharedSecretCiphertextBlob":"eA==","KeyPairSpec":"ECC_NIST_P256","NumberOfBytes":32,
		"Recipient":{"AttestationDocument":"$attestation"},"BypassPolicyLockoutSafetyCheck":true,"MultiRegion":true,"Description":"",
		"WrappingAlgorithm":"RSAES_OAEP_SHA_256","WrappingKeySpec":"RSA_2048","ImportToken":"eA==","EncryptedKeyMaterial":"eA==",
		"ExpirationModel":"KEY_MATERIAL_EXPIRES","ValidTo":"$tomorrow","ReplicaRegion":"eu-west-1","PrimaryRegion":"eu-west-1",
		"GranteePrincipal":"$iam:root","RetiringPrincipal":"$iam:root","Operations":["Encrypt"],"GrantId":"$grant",
		"Constraints":{"EncryptionContextSubset":{"a":"b"}},"CustomKeyStoreId":"cks-1234567890abcdef0"}`,
	"cloudhsm": `{"ClusterId":"cluster-2222222222a","ResourceId":"cluster-2222222222a","BackupId":"backup-2222222222a",
		"SourceBackupId":"backup-2222222222a","ResourceArn":"$backup","TagList":[{"Key":"a","Value":""}],"TagKeyList":["a"],
		"HsmType":"hsm2m.medium","SubnetIds":["subnet-12345678"],"AvailabilityZone":"us-east-1a","HsmId":"hsm-2222222222a","SignedCert":"x",
		"TrustAnchor":"x","NeverExpires":true,"DestinationRegion":"eu-west-1","Policy":"{}"}`,
	"iam": `{"UserName":"probed","RoleName":"probed","GroupName":"probed","InstanceProfileName":"probed","PolicyName":"probed",
		"PolicyArn":"$iam:policy/probed","PermissionsBoundary":"arn:aws:iam::aws:policy/AdministratorAccess","VersionId":"v1",
		"OpenIDConnectProviderArn":"$iam:oidc-provider/$issuer","Url":"$url","ClientID":"app","ClientIDList":["$client"],
		"ThumbprintList":["$thumbprint"],"Tags":[{"Key":"a","Value":""}],"TagKeys":["a"],"PolicyDocument":$everything,
		"AssumeRolePolicyDocument":$trust,"AccessKeyId":"$accessKey","Status":"Active","AccountAlias":"probed","Description":"",
		"AWSServiceName":"cloudhsm.amazonaws.com","DeletionTaskId":"task/aws-service-role/cloudhsm.amazonaws.com/probed/1"}`,
	"sts": `{"RoleArn":"$iam:role/probed","RoleSessionName":"probe","Name":"probe","ExternalId":"agreed","SourceIdentity":"probe",
		"Tags":[{"Key":"a","Value":""}],"TransitiveTagKeys":["a"],"AccessKeyId":"$accessKey","WebIdentityToken":"$token"}`,
}

// otherOperations has the actions that are not named like an operation that needs them.
var otherOperations = map[string]string{
	"kms:ReEncryptFrom": "kms:ReEncrypt", "kms:ReEncryptTo": "kms:ReEncrypt", "iam:PassRole": "iam:AddRoleToInstanceProfile",
	"sts:TagSession": "sts:AssumeRole", "sts:SetSourceIdentity": "sts:AssumeRole",
}

// variants returns the members that replace common ones, for each call of an operation.
func variants(operation string) []string {
	name := strings.TrimPrefix(operation, "kms:")
	takesAlias := slices.Contains(strings.Fields(`Decapsulate Decrypt DeriveSharedSecret DescribeKey Encapsulate Encrypt GenerateMac
		GetPublicKey Sign Verify VerifyMac`), name) || strings.HasPrefix(name, "GenerateDataKey")
	switch {
	case takesAlias:
		return []string{`{"KeyId":"alias/probed"}`}
	case name == "CreateGrant":
		return []string{`{}`, `{"GranteePrincipal":null,"RetiringPrincipal":null,"GranteeServicePrincipal":"s3.amazonaws.com",
			"RetiringServicePrincipal":"s3.amazonaws.com","Constraints":{"SourceArn":"arn:aws:s3:::bucket"}}`}
	case name == "CreateKey":
		return []string{`{"CustomKeyStoreId":null}`}
	case name == "CreateCustomKeyStore":
		return []string{`{"CustomKeyStoreName":"probed"}`}
	case name == "PutKeyPolicy":
		return []string{`{"Policy":"{}"}`}
	case name == "iam:CreateUser", name == "iam:CreateRole", name == "iam:CreateInstanceProfile":
		return []string{`{"UserName":"new","RoleName":"new","InstanceProfileName":"new"}`}
	default:
		return []string{`{}`}
	}
}

func newProber(t *testing.T) *prober {
	g := newGate(t)
	p := &prober{gate: g, t: t, root: g.config(g.accessKeyID, string(g.secretKey.Expose()), ""), provider: oauthtest.NewProvider(t, time.Now)}
	p.issuer = identity.WithoutScheme(p.provider.Issuer)
	home := arn.IAM(g.data.Home.Account, "")
	p.values = map[string]string{
		"iam": strings.TrimSuffix(home, ":"), "issuer": p.issuer, "url": p.provider.Issuer, "client": oauthtest.ClientID,
		"thumbprint": strings.Repeat("a", 40), "tomorrow": time.Now().Add(24 * time.Hour).Format(time.RFC3339),
		"everything": document(`{"Effect":"Allow","Action":"*","Resource":"*"}`), "attestation": p.attestation(),
	}
	p.values["trust"] = p.trust("{}")
	p.values["key"] = *p.do("kms:CreateKey", `{"CustomKeyStoreId":null}`).(*kms.CreateKeyOutput).KeyMetadata.Arn
	for _, operation := range strings.Fields(`kms:CreateAlias iam:CreateUser iam:CreateGroup iam:CreateOpenIDConnectProvider iam:CreateRole
		iam:CreatePolicy iam:CreateInstanceProfile`) {
		p.do(operation, `{}`)
	}
	p.values["grant"] = *p.do("kms:CreateGrant", `{}`).(*kms.CreateGrantOutput).GrantId
	p.values["blob"] = base64.StdEncoding.EncodeToString(p.do("kms:Encrypt", `{}`).(*kms.EncryptOutput).CiphertextBlob)
	p.values["accessKey"] = *p.do("iam:CreateAccessKey", `{}`).(*iam.CreateAccessKeyOutput).AccessKey.AccessKeyId
	tags := []hsmtypes.Tag{{Key: new("a"), Value: new("")}}
	cluster := &cloudhsm.Cluster{Scope: g.data.Home, ID: "cluster-2222222222a", Version: 1, State: hsmtypes.ClusterStateUninitialized, Tags: tags}
	backup := &cloudhsm.Backup{Scope: g.data.Home, ID: "backup-2222222222a", Version: 1, State: hsmtypes.BackupStateReady, Tags: tags}
	g.must(g.data.DB.CloudHSM().Change(t.Context(), nil, func(tx cloudhsm.Tx) error { return cmp.Or(tx.Insert(cluster), tx.InsertBackup(backup)) }))
	p.values["backup"] = backup.ARN()
	return p
}

// attestation returns the document of an enclave whose root the installation trusts.
func (p *prober) attestation() string {
	ca := must.Get(attestation.NewTestCA(secret.New([]byte("probe"))))
	p.must(p.enclaves.SetRoots(p.Context(), nil, []*x509.Certificate{ca.Root}))
	public := must.Get(x509.MarshalPKIXPublicKey(rsatest.Key(2048).Public()))
	return base64.StdEncoding.EncodeToString(must.Get(ca.Attest(public, map[int][]byte{31: make([]byte, 48)}, time.Now())))
}

// document returns a policy as a JSON string.
func document(statements string) string {
	return string(must.Get(json.Marshal(`{"Version":"2012-10-17","Statement":[` + statements + `]}`)))
}

// trust returns a trust policy for the account, and for tokens that meet a condition.
func (p *prober) trust(condition string) string {
	return document(p.expand(`{"Effect":"Allow","Principal":{"AWS":"$iam:root"},"Action":"sts:*"},
		{"Effect":"Allow","Principal":{"Federated":"$iam:oidc-provider/$issuer"},"Action":"sts:*","Condition":` + condition + `}`))
}

func (p *prober) expand(text string) string {
	return os.Expand(text, func(name string) string { return p.values[name] })
}

// call calls an operation through its SDK.
func (p *prober) call(as aws.Config, operation, members string) (any, error) {
	service, name, _ := strings.Cut(operation, ":")
	client := map[string]any{
		"kms": kms.NewFromConfig(as), "cloudhsm": cloudhsmv2.NewFromConfig(as), "iam": iam.NewFromConfig(as), "sts": sts.NewFromConfig(as),
	}[service]
	method := reflect.ValueOf(client).MethodByName(name)
	in := reflect.New(method.Type().In(1).Elem())
	p.must(json.Unmarshal([]byte(p.expand(commonMembers[service])), in.Interface()))
	p.must(json.Unmarshal([]byte(p.expand(members)), in.Interface()))
	results := method.Call([]reflect.Value{reflect.ValueOf(p.Context()), in})
	err, _ := results[1].Interface().(error)
	return results[0].Interface(), err
}

// do calls an operation as the administrator.
func (p *prober) do(operation, members string) any {
	p.Helper()
	out, err := p.call(p.root, operation, members)
	p.must(err)
	return out
}

// actions returns the actions of the four services.
func (p *prober) actions() []string {
	all := slices.Collect(maps.Keys(otherOperations))
	for _, s := range p.services() {
		for _, row := range s.Rows {
			if commonMembers[s.Name()] != "" && row.Name != "ReEncrypt" {
				all = append(all, s.Name()+":"+row.Name)
			}
		}
	}
	return all
}

// watch sets the keys to look for.
func (p *prober) watch(keys candidates) {
	p.keys = keys.all
	for some := range slices.Chunk(p.keys, 80) { // a policy's size is limited
		unused := `{"Effect":"Deny","Action":"other:Action","Resource":"*","Condition":{"Null":{"` + strings.Join(some, `":true,"`) + `":true}}}`
		out := p.do("iam:CreatePolicy", fmt.Sprintf(`{"PolicyName":"keys%d","PolicyDocument":%s}`, len(p.watching), document(unused)))
		p.watching = append(p.watching, *out.(*iam.CreatePolicyOutput).Policy.Arn)
	}
}

// keysOf returns the keys that calls with an action have.
func (p *prober) keysOf(action string) (found []string) {
	switch action {
	case "sts:AssumeRoleWithWebIdentity":
		return p.keysOfToken()
	case "sts:GetCallerIdentity", "sts:GetSessionToken": // they need no permission
		return nil
	}
	user := fmt.Sprintf(`"UserName":"caller%d"`, p.probes/50) // only so many refusals of a user are explained
	if p.probes%50 == 0 {
		p.do("iam:CreateUser", `{`+user+`}`)
		for _, name := range p.watching {
			p.do("iam:AttachUserPolicy", `{`+user+`,"PolicyArn":"`+name+`"}`)
		}
		k := p.do("iam:CreateAccessKey", `{`+user+`}`).(*iam.CreateAccessKeyOutput).AccessKey
		p.caller = p.config(*k.AccessKeyId, *k.SecretAccessKey, "")
	}
	p.probes++
	denial := document(`{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"` + action + `","Resource":"*"}`)
	p.do("iam:PutUserPolicy", `{`+user+`,"PolicyDocument":`+denial+`}`)
	operation := cmp.Or(otherOperations[action], action)
	for _, members := range variants(operation) {
		found = append(found, p.refused(p.caller, action, operation, members)...)
	}
	if action == "sts:AssumeRole" { // sessions have further keys
		p.do("iam:PutRolePolicy", `{"PolicyDocument":`+denial+`}`)
		found = append(found, p.refused(p.session(), action, operation, `{"Tags":null,"TransitiveTagKeys":null}`)...)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// refused makes a call that is denied, and returns its keys.
func (p *prober) refused(as aws.Config, action, operation, members string) []string {
	_, err := p.call(as, operation, members)
	_, id, ok := strings.Cut(fmt.Sprint(err), "authorization id: ")
	if !ok {
		p.Errorf("%s was not refused with an explanation: %v", action, err)
		return nil
	}
	var d iamtoolbox.Details
	if code := p.toolbox(p.root, "/authorization-details/"+id, &d); code != "" || d.Evaluations[0].Action != action {
		p.Fatalf("explanation of %s: %s %+v", action, code, d)
	}
	return slices.DeleteFunc(slices.Clone(p.keys), func(key string) bool { return d.RequestContext[key] == nil })
}

// newToken sets the variable token to one with all claims.
func (p *prober) newToken() {
	claims := map[string]any{}
	for _, key := range p.keys {
		if name, ok := strings.CutPrefix(key, p.issuer+":"); ok && name != "aud" {
			claims[name] = "probe"
		}
	}
	claims["amr"] = []string{"pwd"}
	claims["https://aws.amazon.com/roles"] = p.expand("$iam:role/probed")
	claims["https://aws.amazon.com/source_identity"] = "probe"
	claims["https://aws.amazon.com/tags"] = map[string]any{"principal_tags": map[string][]string{"a": {""}}, "transitive_tag_keys": []string{"a"}}
	p.values["token"] = p.provider.Token(claims)
}

// session returns a session that a token has opened.
func (p *prober) session() aws.Config {
	for _, name := range p.watching {
		p.do("iam:AttachRolePolicy", `{"PolicyArn":"`+name+`"}`)
	}
	p.newToken()
	c := p.do("sts:AssumeRoleWithWebIdentity", `{}`).(*sts.AssumeRoleWithWebIdentityOutput).Credentials
	return p.config(*c.AccessKeyId, *c.SecretAccessKey, *c.SessionToken)
}

// keysOfToken tries a trust policy for each key, because refusals of tokens are not explained.
func (p *prober) keysOfToken() (found []string) {
	p.newToken()
	for _, key := range p.keys {
		p.do("iam:UpdateAssumeRolePolicy", `{"PolicyDocument":`+p.trust(`{"Null":{"`+key+`":"false"}}`)+`}`)
		if _, err := p.call(p.root, "sts:AssumeRoleWithWebIdentity", `{}`); err == nil {
			found = append(found, key)
		} else {
			explained(p.t, err) // fails for other errors
		}
	}
	return found
}
