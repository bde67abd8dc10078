//go:build long

package bench

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// members is the input or output of a call.
type members = map[string]any

// operationConnections is lower than -connections, so that a turn of a slow operation stays short.
const operationConnections = 16

// timed is an operation of BenchmarkOperations. Its functions create what it needs, and return the
// requests of a turn.
type timed struct {
	name    string
	keyward func(*target) func() [][]byte
	vault   func(*vault) func() [][]byte // nil if Vault has no such operation
}

// BenchmarkOperations times each kind of operation, with a small input and with the largest one.
func BenchmarkOperations(b *testing.B) {
	peer := startVault(b)

	for _, store := range []string{"standard", "cloudhsm"} {
		b.Run(store, func(b *testing.B) {
			options := keywardtest.Options{Args: []string{"--quota", "keys=1000000"}}
			all := symmetricOperations(b, store == "cloudhsm")
			if store == "standard" {
				options.Args = append(options.Args, "--empty")
				all = append(append(all, asymmetricOperations(b)...), managementOperations(b)...)
			}

			targets := []*target{startTarget(b, options, store == "cloudhsm")}
			if options.Binary = os.Getenv(baselineVariable); options.Binary != "" {
				targets = append(targets, startTarget(b, options, store == "cloudhsm"))
			}

			for _, op := range all {
				b.Run(op.name, func(b *testing.B) { op.compare(b, peer, targets...) })
			}
		})
	}
}

// compare measures this version, which is the first target, beside the baseline and Vault.
func (op timed) compare(b *testing.B, peer *vault, targets ...*target) {
	var sides []*side
	for n, t := range targets {
		requests := op.keyward(t)
		sides = append(sides, &side{name: []string{"this version", "baseline"}[n], pids: t.pids, load: func() Result {
			result := measure(b, t.address(), requests(), operationConnections)
			t.newestEvent(b)
			return result
		}})
	}

	if peer != nil && op.vault != nil {
		requests := op.vault(peer)
		sides = append(sides, &side{name: peer.name, pids: peer.pids, load: func() Result {
			return measure(b, peer.address, requests(), operationConnections)
		}})
	}

	sides[0].against = sides[1:]
	compare(b, sides...)
}

var messages = map[string][]byte{"64B": plaintext, "4KB": bytes.Repeat(plaintext, 64)}

func symmetricOperations(b *testing.B, inStore bool) (all []timed) {
	for _, size := range []string{"64B", "4KB"} {
		message := messages[size]

		all = append(all, timed{
			"Encrypt-" + size,
			func(t *target) func() [][]byte {
				return t.repeat(b, "Encrypt", members{"KeyId": t.key, "Plaintext": message})
			},
			func(v *vault) func() [][]byte {
				return v.repeat("transit/encrypt/"+v.newKey("aes256-gcm96"), members{"plaintext": message})
			},
		}, timed{
			"Decrypt-" + size,
			func(t *target) func() [][]byte {
				blob := t.call(b, "Encrypt", members{"KeyId": t.key, "Plaintext": message})["CiphertextBlob"]
				return t.repeat(b, "Decrypt", members{"CiphertextBlob": blob})
			},
			func(v *vault) func() [][]byte {
				key := v.newKey("aes256-gcm96")
				return v.repeat("transit/decrypt/"+key, v.call("transit/encrypt/"+key, members{"plaintext": message}))
			},
		})
	}

	return append(all, timed{
		"ReEncrypt",
		func(t *target) func() [][]byte {
			blob := t.call(b, "Encrypt", members{"KeyId": t.key, "Plaintext": plaintext})["CiphertextBlob"]
			return t.repeat(b, "ReEncrypt", members{"CiphertextBlob": blob, "DestinationKeyId": t.key})
		},
		func(v *vault) func() [][]byte {
			key := v.newKey("aes256-gcm96")
			return v.repeat("transit/rewrap/"+key, v.call("transit/encrypt/"+key, members{"plaintext": plaintext}))
		},
	}, timed{
		"GenerateDataKey",
		func(t *target) func() [][]byte {
			return t.repeat(b, "GenerateDataKey", members{"KeyId": t.key, "KeySpec": "AES_256"})
		},
		func(v *vault) func() [][]byte {
			return v.repeat("transit/datakey/plaintext/"+v.newKey("aes256-gcm96"), members{})
		},
	}, timed{
		"GenerateRandom",
		func(t *target) func() [][]byte {
			return t.repeat(b, "GenerateRandom", with(members{"NumberOfBytes": 1024}, t.storeOfKey(b)))
		},
		func(v *vault) func() [][]byte { return v.repeat("transit/random/1024", members{}) },
	}, timed{
		"CreateKey",
		func(t *target) func() [][]byte {
			input := t.storeOfKey(b)
			if inStore {
				input["Origin"] = "AWS_CLOUDHSM"
			}
			return t.repeat(b, "CreateKey", input)
		},
		func(v *vault) func() [][]byte {
			return func() (requests [][]byte) { // Vault ignores the second request for a name
				for range 5000 {
					requests = append(requests, onWire(v.request("transit/keys/"+rand.Text(), members{})))
				}
				return requests
			}
		},
	})
}

func asymmetricOperations(b *testing.B) (all []timed) {
	for _, k := range []struct{ spec, algorithm, vaultType, size string }{
		{"RSA_2048", "RSASSA_PSS_SHA_256", "rsa-2048", "64B"},
		{"RSA_4096", "RSASSA_PSS_SHA_256", "rsa-4096", "4KB"},
		{"ECC_NIST_P256", "ECDSA_SHA_256", "ecdsa-p256", "64B"},
		{"ECC_NIST_P256", "ECDSA_SHA_256", "ecdsa-p256", "4KB"},
		{"ECC_NIST_P384", "ECDSA_SHA_384", "ecdsa-p384", "64B"},
		{"ECC_NIST_EDWARDS25519", "ED25519_SHA_512", "ed25519", "64B"},
		{"ECC_SECG_P256K1", "ECDSA_SHA_256", "", "64B"},
		{"ML_DSA_65", "ML_DSA_SHAKE_256", "", "64B"},
	} {
		ours := func(t *target) members {
			return members{"KeyId": t.newKey(b, k.spec, "SIGN_VERIFY"), "SigningAlgorithm": k.algorithm, "Message": messages[k.size]}
		}
		theirs := members{"input": messages[k.size]}

		sign := timed{name: "Sign-" + k.spec + "-" + k.size, keyward: func(t *target) func() [][]byte {
			return t.repeat(b, "Sign", ours(t))
		}}
		verify := timed{name: "Verify-" + k.spec + "-" + k.size, keyward: func(t *target) func() [][]byte {
			input := ours(t)
			return t.repeat(b, "Verify", with(input, members{"Signature": t.call(b, "Sign", input)["Signature"]}))
		}}

		if k.vaultType != "" {
			sign.vault = func(v *vault) func() [][]byte { return v.repeat("transit/sign/"+v.newKey(k.vaultType), theirs) }
			verify.vault = func(v *vault) func() [][]byte {
				key := v.newKey(k.vaultType)
				return v.repeat("transit/verify/"+key, with(theirs, v.call("transit/sign/"+key, theirs)))
			}
		}
		all = append(all, sign, verify)
	}

	return append(all, timed{
		"Decrypt-RSA_2048",
		func(t *target) func() [][]byte {
			input := members{"KeyId": t.newKey(b, "RSA_2048", "ENCRYPT_DECRYPT"), "EncryptionAlgorithm": "RSAES_OAEP_SHA_256"}
			blob := t.call(b, "Encrypt", with(input, members{"Plaintext": plaintext}))["CiphertextBlob"]
			return t.repeat(b, "Decrypt", with(input, members{"CiphertextBlob": blob}))
		},
		func(v *vault) func() [][]byte {
			key := v.newKey("rsa-2048")
			return v.repeat("transit/decrypt/"+key, v.call("transit/encrypt/"+key, members{"plaintext": plaintext}))
		},
	}, timed{
		"GenerateMac-4KB",
		func(t *target) func() [][]byte {
			key := t.newKey(b, "HMAC_256", "GENERATE_VERIFY_MAC")
			return t.repeat(b, "GenerateMac", members{"KeyId": key, "MacAlgorithm": "HMAC_SHA_256", "Message": messages["4KB"]})
		},
		func(v *vault) func() [][]byte {
			return v.repeat("transit/hmac/"+v.newKey("aes256-gcm96"), members{"input": messages["4KB"]})
		},
	}, timed{
		name: "GenerateDataKeyPair-P256",
		keyward: func(t *target) func() [][]byte {
			return t.repeat(b, "GenerateDataKeyPair", members{"KeyId": t.key, "KeyPairSpec": "ECC_NIST_P256"})
		},
	}, timed{
		name: "DeriveSharedSecret-P256",
		keyward: func(t *target) func() [][]byte {
			input := members{"KeyId": t.newKey(b, "ECC_NIST_P256", "KEY_AGREEMENT")}
			public := t.call(b, "GetPublicKey", input)["PublicKey"]
			return t.repeat(b, "DeriveSharedSecret", with(input, members{"KeyAgreementAlgorithm": "ECDH", "PublicKey": public}))
		},
	})
}

func managementOperations(b *testing.B) []timed {
	onNewKey := func(operation string, input members) func(*target) func() [][]byte {
		return func(t *target) func() [][]byte {
			return t.repeat(b, operation, with(input, members{"KeyId": createKey(b, t.Installation, false)}))
		}
	}

	return []timed{
		{name: "DescribeKey", keyward: onNewKey("DescribeKey", nil)},
		{"UpdateKeyDescription", onNewKey("UpdateKeyDescription", members{"Description": "Card numbers"}),
			func(v *vault) func() [][]byte {
				path := "transit/keys/" + v.newKey("aes256-gcm96") + "/config"
				on, off := v.request(path, members{"deletion_allowed": true}), v.request(path, members{"deletion_allowed": false})
				return constant(onWire(on), onWire(off))
			}},
		{name: "UpdateKeyDescription-8KB", keyward: onNewKey("UpdateKeyDescription", members{"Description": strings.Repeat("x", 8192)})},
		{name: "CreateGrant", keyward: func(t *target) func() [][]byte {
			return onNewKey("CreateGrant", members{"GranteePrincipal": t.newRole(b), "Operations": []string{"Decrypt"}})(t)
		}},
		{name: "CreateGrant-to-caller", keyward: onNewKey("CreateGrant", members{"GranteePrincipal": adminARN, "Operations": []string{"Decrypt"}})},
		{"AssumeRole", func(t *target) func() [][]byte { return t.assumeRole(b) },
			func(v *vault) func() [][]byte { return v.repeat("auth/token/create", members{"ttl": "1h"}) }},
	}
}

const adminARN = "arn:aws:iam::111122223333:user/admin"

// with returns the members of both inputs.
func with(input, more members) members {
	all := members{}
	maps.Copy(all, input)
	maps.Copy(all, more)
	return all
}

func constant(requests ...[]byte) func() [][]byte { return func() [][]byte { return requests } }

func (t *target) address() string { return strings.TrimPrefix(t.Endpoint, "http://") }

func (t *target) call(b *testing.B, operation string, input members) members {
	return must.Get(send(http.DefaultClient, signedCall(b, t.address(), operation, input, t.callers[0])))
}

func (t *target) repeat(b *testing.B, operation string, input members) func() [][]byte {
	return func() [][]byte { return signedCalls(b, t.address(), operation, input, t.callers) }
}

func (t *target) newKey(b *testing.B, spec, usage string) any {
	return t.call(b, "CreateKey", members{"KeySpec": spec, "KeyUsage": usage})["KeyMetadata"].(members)["KeyId"]
}

// storeOfKey returns the member that names the custom key store of the target's key, if it has one.
func (t *target) storeOfKey(b *testing.B) members {
	key := t.call(b, "DescribeKey", members{"KeyId": t.key})["KeyMetadata"].(members)
	maps.DeleteFunc(key, func(name string, _ any) bool { return name != "CustomKeyStoreId" })
	return key
}

// newRole returns the ARN of a role that the administrator may assume.
func (t *target) newRole(b *testing.B) string {
	trust := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"` + adminARN + `"},"Action":"sts:AssumeRole"}}`
	in := &iam.CreateRoleInput{RoleName: new(rand.Text()), AssumeRolePolicyDocument: &trust}
	return *must.Get(iam.NewFromConfig(t.Config()).CreateRole(b.Context(), in)).Role.Arn
}

func (t *target) assumeRole(b *testing.B) func() [][]byte {
	body := url.Values{"Action": {"AssumeRole"}, "Version": {"2011-06-15"}, "RoleArn": {t.newRole(b)}, "RoleSessionName": {"bench"}}.Encode()
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(body)))

	return func() [][]byte {
		r := must.Get(http.NewRequest(http.MethodPost, t.Endpoint, strings.NewReader(body)))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		must.Do(b, v4.NewSigner().SignHTTP(b.Context(), t.callers[0], r, hash, "sts", "us-east-1", time.Now()))
		return [][]byte{onWire(r)}
	}
}

func (v *vault) repeat(path string, input members) func() [][]byte {
	return constant(onWire(v.request(path, input)))
}

func (v *vault) newKey(keyType string) string {
	name := rand.Text()
	v.call("transit/keys/"+name, members{"type": keyType})
	return name
}
