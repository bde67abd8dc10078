package devrun_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/policy"
	"keyward/internal/api/wire"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/command/servers/devrun"
	"keyward/internal/server"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

const keyID = "1234abcd-12ab-34cd-56ef-1234567890ab"

var (
	home      = arn.Scope{Account: "111122223333", Region: "us-east-1"}
	london    = arn.Scope{Account: home.Account, Region: "eu-west-2"}
	elsewhere = arn.Scope{Account: "000000000000", Region: home.Region}
)

// kmsCall is the outcome of a request with one member.
func kmsCall(caller arn.Scope, member, value string, err error) wire.Outcome {
	o := wire.Outcome{Err: err, Event: &audit.Event{
		Source:  "kms.amazonaws.com",
		Name:    "Decrypt",
		Region:  caller.Region,
		Caller:  policy.Caller{Account: caller.Account},
		Request: audit.Members{{Name: member, Value: &value}},
	}}
	if fault.Is(err, "AccessDeniedException") {
		o.Rejection = "no policy allows it"
	}
	return o
}

func notFound(caller arn.Scope, name string) wire.Outcome {
	return kmsCall(caller, "keyId", name, fault.New("NotFoundException", ""))
}

func denied(name string) wire.Outcome {
	return kmsCall(home, "keyId", name, fault.New("AccessDeniedException", ""))
}

// failedUse is a failed request for alias/k.
func failedUse(operation, code string, members ...audit.Member) wire.Outcome {
	o := kmsCall(home, "keyId", "alias/k", fault.New(code, ""))
	o.Event.Name, o.Event.Request = operation, append(o.Event.Request, members...)
	return o
}

func signing(algorithm types.SigningAlgorithmSpec) audit.Member {
	return audit.Member{Name: "signingAlgorithm", Value: algorithm}
}

func createAlias(name string) wire.Outcome { return kmsCall(home, "aliasName", name, nil) }

var success = createAlias("alias/other")

func report(failed bool, outcomes ...wire.Outcome) string {
	requests := devrun.NewRequests(home)
	requests.Add(notFound(home, "alias/seeded"))
	requests.Add(createAlias("alias/seeded"))

	requests.Begin()
	for _, o := range outcomes {
		requests.Add(o)
	}
	return requests.Report(failed)
}

func TestReportOfFailure(t *testing.T) {
	for name, c := range map[string]struct {
		outcomes []wire.Outcome
		want     []string // nil for silence
		omitted  string
	}{
		"unrelated failure": {outcomes: []wire.Outcome{{}}},
		"created later":     {outcomes: []wire.Outcome{notFound(home, "alias/a"), createAlias("alias/a")}},
		"dry run":           {outcomes: []wire.Outcome{failedUse("Sign", "DryRunOperationException")}},

		"deleted": {
			outcomes: []wire.Outcome{notFound(home, "alias/seeded")},
			want:     []string{"1× Decrypt alias/seeded: NotFoundException"},
			omitted:  "--seed",
		},
		"AWS managed": {
			outcomes: []wire.Outcome{notFound(home, "alias/aws/s3")},
			want:     []string{"1× Decrypt alias/aws/s3: NotFoundException"},
			omitted:  "--seed",
		},
		"missing key pair": {
			outcomes: []wire.Outcome{failedUse("GetPublicKey", "NotFoundException")},
			want:     []string{"- aliases: [alias/k]\n        spec: ECC_NIST_P256 #", "\n        usage: SIGN_VERIFY\n"},
		},
		"an algorithm beats a guess": {
			outcomes: []wire.Outcome{
				failedUse("Sign", "NotFoundException", signing("RSASSA_PSS_SHA_256")),
				failedUse("GetPublicKey", "NotFoundException"),
				failedUse("DescribeKey", "NotFoundException"),
			},
			want:    []string{"spec: RSA_2048 # or RSA_3072, RSA_4096\n", "usage: SIGN_VERIFY"},
			omitted: "ECC",
		},
		"missing destination": {
			outcomes: []wire.Outcome{failedUse("ReEncrypt", "NotFoundException",
				audit.Member{Name: "destinationKeyId", Value: "alias/rsa"},
				audit.Member{Name: "destinationEncryptionAlgorithm", Value: "RSAES_OAEP_SHA_256"})},
			want: []string{"- aliases: [alias/k]\n      - aliases: [alias/rsa]\n        spec: RSA_2048", "usage: ENCRYPT_DECRYPT"},
		},
		"missing symmetric key": {
			outcomes: []wire.Outcome{failedUse("GenerateDataKey", "NotFoundException")},
			want:     []string{"- aliases: [alias/k]"},
			omitted:  "spec:",
		},
		"wrong type": {
			outcomes: []wire.Outcome{
				failedUse("GetPublicKey", "UnsupportedOperationException"),
				failedUse("Sign", "InvalidKeyUsageException", signing("ECDSA_SHA_384")),
				failedUse("GenerateMac", "InvalidKeyUsageException",
					audit.Member{Name: "macAlgorithm", Value: types.MacAlgorithmSpecHmacSha256}),
			},
			want: []string{
				"GetPublicKey alias/k: UnsupportedOperationException; needs spec ECC_NIST_P256",
				"Sign alias/k: InvalidKeyUsageException; needs spec ECC_NIST_P384 and usage SIGN_VERIFY\n",
				"needs spec HMAC_256 and usage GENERATE_VERIFY_MAC",
			},
		},
		"any other failure": {
			outcomes: []wire.Outcome{failedUse("Sign", "DisabledException", signing("ECDSA_SHA_384"))},
			want:     []string{"1× Sign alias/k: DisabledException"},
			omitted:  "needs",
		},

		"missing": {
			outcomes: []wire.Outcome{notFound(home, "alias/a"), notFound(home, keyID), notFound(home, "alias/a")},
			want:     []string{"2× alias/a", "--seed seed.yaml with", "- aliases: [alias/a]", "- id: " + keyID},
		},
		"missing in another account": {
			outcomes: []wire.Outcome{denied(elsewhere.Key(keyID))},
			want:     []string{"--seed seed.yaml --account 000000000000", "- id: " + keyID},
			omitted:  "policy",
		},
		"malformed": {
			outcomes: []wire.Outcome{notFound(home, "my-key\x1b")},
			want:     []string{`my-key\x1b`, "UUID"},
			omitted:  "--seed",
		},
		"client in another Region": {
			outcomes: []wire.Outcome{notFound(london, "alias/seeded")},
			want:     []string{"is in us-east-1", "not in eu-west-2", "--region eu-west-2"},
			omitted:  "--seed",
		},
		"ARN of another Region": {
			outcomes: []wire.Outcome{notFound(home, london.Alias("alias/seeded"))},
			want:     []string{"is in us-east-1", "not in eu-west-2", "--region eu-west-2"},
		},
		"right ARN in another Region": {
			outcomes: []wire.Outcome{notFound(london, home.Alias("alias/seeded"))},
			want:     []string{"is in us-east-1", "not in eu-west-2"},
			omitted:  "--region",
		},
		"ARN of another account": {
			outcomes: []wire.Outcome{denied(elsewhere.Alias("alias/seeded"))},
			want:     []string{"--account 000000000000"},
			omitted:  "policy",
		},
		"denied": {
			outcomes: []wire.Outcome{denied(keyID)},
			want:     []string{"1× no policy allows it"},
			omitted:  "--seed",
		},
		"foreign ciphertexts": {
			outcomes: []wire.Outcome{
				kmsCall(home, "keyId", keyID, exception.InvalidCiphertext(keys.ErrBlob)),
				kmsCall(home, "keyId", keyID, exception.InvalidCiphertext(keys.ErrMark)),
				kmsCall(home, "keyId", keyID, exception.InvalidCiphertext(nil)), // a wrong context
			},
			want: []string{"2× Decrypt", "material"},
		},
		"other services": {
			outcomes: []wire.Outcome{{Unserved: "sqs"}, {Mocked: "s3"}},
			want:     []string{"1× sqs", "--forward", "MOTO_ACCOUNT_ID=111122223333", "1× s3", "FOOBARKEY"},
		},
		"a stack's key": {
			outcomes: []wire.Outcome{kmsCall(home, "keyId", keyID,
				fault.New("NotFoundException", "its role is missing").Because(server.ErrStackKey))},
			want:    []string{"1× its role is missing", "CloudFormation"},
			omitted: "id: " + keyID,
		},
		"the emulator lacks a role": {
			outcomes: []wire.Outcome{{Event: &audit.Event{Name: "CreateRole"}}, {EmulatorError: "The role cannot be assumed"}},
			want:     []string{"1× The role cannot be assumed", "own address"},
		},
		"the emulator lacks a key": {
			outcomes: []wire.Outcome{{EmulatorError: "KMS key is not found"}, {EmulatorError: "no such bucket"}},
			want:     []string{"1× KMS key is not found"},
			omitted:  "bucket",
		},
		"no server has the role": {outcomes: []wire.Outcome{{EmulatorError: "The role cannot be assumed"}}},
		"AWS managed policy": {
			outcomes: []wire.Outcome{
				kmsCall(home, "policyArn", "arn:aws:iam::aws:policy/AmazonS3FullAccess", fault.New("NoSuchEntity", "")),
				kmsCall(home, "policyArn", "arn:aws:iam::aws:policy/ReadOnlyAccess", fault.New("NoSuchEntity", "no role")),
			},
			want:    []string{"1× arn:aws:iam::aws:policy/AmazonS3FullAccess"},
			omitted: "ReadOnlyAccess",
		},
	} {
		t.Run(name, func(t *testing.T) {
			outcomes := append(c.outcomes, success)
			got := report(true, outcomes...)
			if (got == "") != (c.want == nil) || c.omitted != "" && strings.Contains(got, c.omitted) {
				t.Errorf("got the report %q", got)
			}
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("%q is missing from:\n%s", want, got)
				}
			}

			if passed := report(false, outcomes...); passed != "" {
				t.Errorf("a command that passed has the report %q", passed)
			}
		})
	}
}

func TestReportWithoutKMS(t *testing.T) {
	forwarded, otherService := wire.Outcome{}, wire.Outcome{Event: &audit.Event{Source: "sts.amazonaws.com"}}

	for want, outcomes := range map[string][]wire.Outcome{
		"no KMS request succeeded": {forwarded, otherService},
		"1× alias/signing":         {forwarded, notFound(home, "alias/signing")},
	} {
		if got := report(false, outcomes...); !strings.Contains(got, want) {
			t.Errorf("a command that passed has the report %q, without %q", got, want)
		}
	}
}

func TestReportWithoutRequests(t *testing.T) {
	for _, failed := range []bool{false, true} {
		if got := report(failed); !strings.Contains(got, "--listen 127.0.0.1:4566") {
			t.Errorf("failed=%v: got the report %q", failed, got)
		}
	}
}

func TestReportIsShort(t *testing.T) {
	outcomes := []wire.Outcome{{Unserved: "s3"}}
	for n := range 1000 {
		outcomes = append(outcomes,
			notFound(home, fmt.Sprint("alias/", n)),
			wire.Outcome{Rejection: fmt.Sprint("reason ", n)},
			wire.Outcome{Rejection: "repeated"})
	}

	got := report(true, outcomes...)
	for _, want := range []string{"1× s3", "alias/999", "reason 999", "1000× repeated", "not shown"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from %.2000q", want, got)
		}
	}
	if lines := strings.Count(got, "\n"); lines > 47 {
		t.Errorf("the report has %d lines", lines)
	}
}
