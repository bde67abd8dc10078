//go:build long

package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
)

// This file has the keys, callers and calls of BenchmarkRealistic.

const (
	companyKeys    = 2000
	companyCallers = 50
	companyCalls   = 50_000 // prepared requests, which the load repeats
	sdkAgent       = "aws-sdk-go-v2/1.50.0 ua/2.1 os/linux lang/go#1.26.8 md/GOOS#linux md/GOARCH#amd64 api/kms#1.64.1 m/E,e"
)

// A key's owner may use it by its role's policy, and its grantee may decrypt by a grant. Both depend on the encryption context.
func owner(key int) int   { return key % companyCallers }
func grantee(key int) int { return (key + 1) % companyCallers }

func contextOf(key int) map[string]string {
	return map[string]string{"service": fmt.Sprint("service-", owner(key)), "tenant": fmt.Sprint("tenant-", key)}
}

// mix returns the same sequence of calls for each server. Keys follow Zipf's law: ten keys get nearly half of the calls.
func mix(request func(operation string, key, caller int) *http.Request) (requests [][]byte) {
	random := rand.New(rand.NewPCG(1, 2))
	keys := rand.NewZipf(random, 1.1, 1, companyKeys-1)
	type call struct {
		operation   string
		key, caller int
	}
	made := map[call][]byte{} // signing takes time
	for range companyCalls {
		var c call
		switch key, percent := int(keys.Uint64()), random.IntN(100); {
		case percent < 35:
			c = call{"Decrypt", key, grantee(key)}
		case percent < 70:
			c = call{"Decrypt", key, owner(key)}
		case percent < 95:
			c = call{"GenerateDataKey", key, owner(key)}
		default:
			c = call{"Encrypt", key, owner(key)}
		}
		if made[c] == nil {
			made[c] = onWire(request(c.operation, c.key, c.caller))
		}
		requests = append(requests, made[c])
	}
	return requests
}

// company has the ARNs of the keys, and a session of each role.
type company struct {
	keys    []string
	callers []aws.Credentials
}

func newCompany(b *testing.B, admin aws.Config) (c company) {
	ctx, users, keys := b.Context(), iam.NewFromConfig(admin), kms.NewFromConfig(admin)
	deployer := must.Get(users.CreateUser(ctx, &iam.CreateUserInput{UserName: aws.String("deployer")})).User // the root user can assume no role
	access := must.Get(users.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: deployer.UserName})).AccessKey
	sessions := sts.NewFromConfig(admin, func(o *sts.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(*access.AccessKeyId, *access.SecretAccessKey, "")
	})
	owner := must.Get(arn.Parse(*deployer.Arn))
	var roles []*string
	for n := range companyCallers {
		name := contextOf(n)["service"]
		trust := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"` + *deployer.Arn + `"},"Action":"sts:AssumeRole"}}`
		policy := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["kms:Encrypt","kms:Decrypt","kms:GenerateDataKey*"],` +
			`"Resource":"arn:aws:kms:us-east-1:` + owner.Account + `:key/*","Condition":{"StringEquals":{"kms:EncryptionContext:service":"` + name + `"}}}}`
		role := must.Get(users.CreateRole(ctx, &iam.CreateRoleInput{RoleName: &name, AssumeRolePolicyDocument: &trust})).Role.Arn
		must.Get(users.PutRolePolicy(ctx, &iam.PutRolePolicyInput{RoleName: &name, PolicyName: aws.String("keys"), PolicyDocument: &policy}))
		session := stscreds.NewAssumeRoleProvider(sessions, *role, func(o *stscreds.AssumeRoleOptions) { o.Duration = time.Hour })
		roles, c.callers = append(roles, role), append(c.callers, must.Get(session.Retrieve(ctx)))
	}
	c.keys = make([]string, companyKeys)
	forEachKey(func(n int) {
		key := must.Get(keys.CreateKey(ctx, &kms.CreateKeyInput{})).KeyMetadata.Arn
		must.Get(keys.CreateGrant(ctx, &kms.CreateGrantInput{
			KeyId: key, GranteePrincipal: roles[grantee(n)], Operations: []types.GrantOperation{"Decrypt"},
			Constraints: &types.GrantConstraints{EncryptionContextSubset: contextOf(n)},
		}))
		c.keys[n] = *key
	})
	return c
}

// setupConns is the number of connections that prepare a server.
const setupConns = 4

// forEachKey calls do concurrently with the numbers of all keys.
func forEachKey(do func(key int)) {
	var all sync.WaitGroup
	for first := range setupConns {
		all.Go(func() {
			for key := first; key < companyKeys; key += setupConns {
				do(key)
			}
		})
	}
	all.Wait()
}

// requests encrypts a data key with each key, and returns the mix for a server with the protocol of KMS. Signatures last for five minutes.
func (c company) requests(b *testing.B, client *http.Client, address string) [][]byte {
	ciphertexts := make([]any, companyKeys)
	request := func(operation string, key, caller int) *http.Request {
		input := map[string]any{"KeyId": c.keys[key], "EncryptionContext": contextOf(key)}
		switch operation {
		case "Decrypt":
			input["CiphertextBlob"] = ciphertexts[key]
		case "GenerateDataKey":
			input["KeySpec"] = "AES_256"
		default:
			input["Plaintext"] = plaintext
		}
		r := signedCall(b, address, operation, input, c.callers[caller%len(c.callers)])
		r.URL.Scheme = "https"
		r.Header.Set("User-Agent", sdkAgent)
		return r
	}
	forEachKey(func(key int) { // also fills the caches of keys and grants
		ciphertexts[key] = must.Get(send(client, request("GenerateDataKey", key, owner(key))))["CiphertextBlob"]
		must.Get(send(client, request("Decrypt", key, grantee(key))))
	})
	return mix(request)
}

// requests creates the keys, and returns the mix. All calls have the root token.
func (v *vault) requests() [][]byte {
	associated := func(key int) []byte { return must.Get(json.Marshal(contextOf(key))) }
	var ciphertexts []any
	for key := range companyKeys { // the first encryption creates a key
		ciphertexts = append(ciphertexts, v.call(fmt.Sprint("transit/encrypt/k", key), map[string]any{"plaintext": digest, "associated_data": associated(key)})["ciphertext"])
	}
	return mix(func(operation string, key, _ int) *http.Request {
		switch operation {
		case "Decrypt":
			return v.request(fmt.Sprint("transit/decrypt/k", key), map[string]any{"ciphertext": ciphertexts[key], "associated_data": associated(key)})
		case "GenerateDataKey":
			return v.request(fmt.Sprint("transit/datakey/plaintext/k", key), map[string]any{"bits": 256})
		default:
			return v.request(fmt.Sprint("transit/encrypt/k", key), map[string]any{"plaintext": plaintext, "associated_data": associated(key)})
		}
	})
}

// pairFile has a server's certificate and its private key.
const pairFile = "endpoint.pem"

// writePair writes pairFile for 127.0.0.1 into dir, and returns the configuration of its clients.
func writePair(dir string) *tls.Config {
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader))
	template := &x509.Certificate{NotBefore: time.Now(), NotAfter: time.Now().AddDate(1, 0, 0), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	text := slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must.Get(x509.CreateCertificate(cryptorand.Reader, template, template, key.Public(), key))}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(key))}))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Get(text, os.WriteFile(filepath.Join(dir, pairFile), text, 0o600)))
	return &tls.Config{RootCAs: roots}
}
