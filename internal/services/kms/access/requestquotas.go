package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/quota"
	"keyward/internal/services/kms/exception"
)

// Names of quotas that several operations share, without the suffix " request rate" or " request quota" (AWS KMS
// Developer Guide, "Request quotas"). Other quotas are named after their operation. AWS has no quota for ML-KEM keys.
const (
	symmetricQuota = "Cryptographic operations (symmetric)"
	rsaQuota       = "Cryptographic operations (RSA)"
	mlDSAQuota     = "Cryptographic operations (ML-DSA)"
	eccQuota       = "Cryptographic operations (ECC and SM2)"
	mlKEMQuota     = "Cryptographic operations (ML-KEM)"
	storeQuota     = "AWS CloudHSM key store"
)

// pairQuota returns the name of the quota for data key pairs of a spec.
func pairQuota(spec types.DataKeyPairSpec) string {
	return "GenerateDataKeyPair (" + string(spec) + ")"
}

// awsRates holds AWS's default quotas in requests per second that are the same in all Regions (AWS KMS Developer Guide,
// "Request quotas").
var awsRates = map[string]float64{
	rsaQuota: 1000, mlDSAQuota: 1000, eccQuota: 1000, storeQuota: 1800,
	pairQuota("ECC_NIST_P256"): 100, pairQuota("ECC_NIST_P384"): 100, pairQuota("ECC_NIST_P521"): 100,
	pairQuota("ECC_SECG_P256K1"): 100, pairQuota("ECC_NIST_EDWARDS25519"): 100, pairQuota("SM2"): 25,
	pairQuota("RSA_2048"): 20, pairQuota("RSA_3072"): 4, pairQuota("RSA_4096"): 1,
	"CancelKeyDeletion": 5, "ConnectCustomKeyStore": 5, "CreateAlias": 5, "CreateCustomKeyStore": 5, "CreateGrant": 50,
	"CreateKey": 5, "DeleteAlias": 15, "DeleteCustomKeyStore": 5, "DeleteImportedKeyMaterial": 15,
	"DescribeCustomKeyStores": 5, "DescribeKey": 2000, "DisableKey": 5, "DisableKeyRotation": 5,
	"DisconnectCustomKeyStore": 5, "EnableKey": 5, "EnableKeyRotation": 15, "GetKeyLastUsage": 5, "GetKeyPolicy": 1000,
	"GetKeyRotationStatus": 1000, "GetParametersForImport": 1, "GetPublicKey": 2000, "ImportKeyMaterial": 15,
	"ListAliases": 500, "ListGrants": 100, "ListKeyPolicies": 100, "ListKeys": 500, "ListKeyRotations": 100,
	"ListResourceTags": 2000, "ListRetirableGrants": 100, "PutKeyPolicy": 15, "ReplicateKey": 5, "RetireGrant": 50,
	"RevokeGrant": 50, "RotateKeyOnDemand": 5, "ScheduleKeyDeletion": 15, "TagResource": 10, "UntagResource": 5,
	"UpdateAlias": 5, "UpdateCustomKeyStore": 5, "UpdateKeyDescription": 5, "UpdatePrimaryRegion": 5,
}

// symmetricRate returns AWS's default for symmetricQuota in a Region.
func symmetricRate(region string) float64 {
	switch region {
	case "us-east-1", "us-west-2", "eu-west-1":
		return 100_000
	case "us-east-2", "ap-southeast-1", "ap-southeast-2", "ap-northeast-1", "eu-central-1", "eu-west-2":
		return 20_000
	default:
		return 10_000
	}
}

// quotaNames returns the names of all quotas.
func quotaNames() []string {
	names := append(slices.Collect(maps.Keys(awsRates)), symmetricQuota, mlKEMQuota)
	for _, spec := range types.DataKeyPairSpec("").Values() {
		names = append(names, pairQuota(spec))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// maxThrottled limits the number of buckets, because clients can use any number of Region names.
const maxThrottled = 65_536

// RequestQuotas limits the request rates of each account in each Region. Requests count for the calling account, not
// for the owner of the key, and only if policies allow them. A nil RequestQuotas admits every request.
type RequestQuotas struct {
	now     func() time.Time
	aws     bool
	rates   map[string]float64
	buckets *quota.Buckets[quotaOf]
	nodes   atomic.Int64 // see Share; zero means one

	firstAccount string // see ExemptSetup
}

type quotaOf struct {
	scope arn.Scope
	name  string
}

// NewRequestQuotas returns quotas in requests per second. If aws is set, AWS's defaults apply to quotas that are not in
// rates. Names are as in the AWS KMS Developer Guide and case-insensitive. They may omit the words "request rate" or
// "request quota" at the end.
func NewRequestQuotas(aws bool, rates map[string]float64) (*RequestQuotas, error) {
	if !aws && len(rates) == 0 {
		return nil, nil
	}
	q := &RequestQuotas{now: time.Now, aws: aws, rates: map[string]float64{}, buckets: quota.NewBuckets[quotaOf](maxThrottled)}
	names := quotaNames()
	for name, rate := range rates {
		short := strings.TrimSuffix(strings.TrimSuffix(name, " request rate"), " request quota")
		at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, short) })
		if at < 0 {
			return nil, fmt.Errorf("there is no request quota %q; there are: %s", name, strings.Join(names, ", "))
		}
		if !(rate > 0) {
			return nil, fmt.Errorf("request quota %s: %v requests per second; it must be greater than 0", names[at], rate)
		}
		q.rates[names[at]] = rate
	}
	return q, nil
}

// Share divides each quota by the number of nodes that serve requests. Each counts only its own.
func (q *RequestQuotas) Share(nodes int) {
	if q != nil {
		q.nodes.Store(int64(nodes))
	}
}

// rate returns the value of a quota in a Region, or 0 if there is no limit.
func (q *RequestQuotas) rate(name, region string) float64 {
	if rate, ok := q.rates[name]; ok || !q.aws {
		return rate
	}
	if name == symmetricQuota {
		return symmetricRate(region)
	}
	return awsRates[name]
}

// KeyStore returns the request quota of each custom key store, or 0 if there is no limit.
func (q *RequestQuotas) KeyStore() float64 {
	if q == nil {
		return 0
	}
	return q.rate(storeQuota, "")
}

// Admit counts a request whose quota depends only on its operation. Requests whose quota depends on the key or the key
// pair spec are counted later.
func (q *RequestQuotas) Admit(call *operation.Call, op string) error {
	switch {
	case q == nil, usesKey(op), strings.HasPrefix(op, "GenerateDataKeyPair"):
		return nil
	case op == "GenerateRandom":
		return q.count(call, symmetricQuota)
	default:
		return q.count(call, op)
	}
}

// admitUse counts a cryptographic request with a key of this spec. It ignores other operations.
func (q *RequestQuotas) admitUse(call *operation.Call, op string, spec types.KeySpec) error {
	if q == nil || !usesKey(op) {
		return nil
	}
	return q.count(call, cryptographicQuota(spec))
}

// AdmitPair counts a request for a data key pair.
func (q *RequestQuotas) AdmitPair(call *operation.Call, spec types.DataKeyPairSpec) error {
	if q == nil {
		return nil
	}
	return q.count(call, pairQuota(spec))
}

// AdmitIn counts n requests of an operation in another Region.
func (q *RequestQuotas) AdmitIn(call *operation.Call, region, op string, n int) error {
	if q == nil {
		return nil
	}
	return call.WhenAllowed(func() error { return q.take(call, arn.Scope{Account: call.Scope.Account, Region: region}, op, n) })
}

// count counts a request towards a quota. A call counts once per quota, even if ReEncrypt uses two keys.
func (q *RequestQuotas) count(call *operation.Call, name string) error {
	return call.WhenAllowed(func() error {
		if slices.Contains(call.Quotas, name) {
			return nil
		}
		call.Quotas = append(call.Quotas, name)
		return q.take(call, call.Scope, name, 1)
	})
}

func (q *RequestQuotas) take(call *operation.Call, scope arn.Scope, name string, n int) error {
	perSecond := q.rate(name, scope.Region)
	if perSecond == 0 || q.isSetup(call, name) {
		return nil
	}
	rate := quota.Every(perSecond / float64(max(1, q.nodes.Load())))
	if !q.buckets.Take(quotaOf{scope, name}, min(n, int(rate.Burst)), rate, q.now()) {
		return exception.Throttled
	}
	return nil
}

// UseClock must be called before the first request. A request counts when it is checked, because
// its own time may be long past by then, and a bucket looks empty at a time before its last use.
func (q *RequestQuotas) UseClock(now func() time.Time) {
	if q != nil {
		q.now = now
	}
}

// SetupAppID is in the user agent of calls that apply a seed file or build the example.
const SetupAppID = "keyward-setup"

// ExemptSetup exempts the calls with SetupAppID of callers in the first account who have keyward:CreateKey.
// It must be called before the first request.
func (q *RequestQuotas) ExemptSetup(firstAccount string) {
	if q != nil {
		q.firstAccount = firstAccount
	}
}

// isSetup reports whether a call prepares an installation, so that it neither waits for quotas nor uses them up. Any client can send
// the user agent, so the caller also needs the power with which seed files create keys. Cryptographic calls always count.
func (q *RequestQuotas) isSetup(call *operation.Call, quotaName string) bool {
	if strings.HasPrefix(quotaName, "Cryptographic operations") || strings.HasPrefix(quotaName, "GenerateDataKeyPair") {
		return false
	}
	if call.Caller.Account != q.firstAccount || !strings.Contains(call.Event.UserAgent, "app/"+SetupAppID) {
		return false
	}
	r := call.RequestFor(operation.Resource{ARN: "*", Action: "keyward:CreateKey", Power: true})
	return policy.Evaluate(&r).Allowed
}

// usesKey reports whether the quota of an operation depends on the key.
func usesKey(op string) bool {
	switch op {
	case "Encrypt", "Decrypt", "ReEncrypt", "GenerateDataKey", "GenerateDataKeyWithoutPlaintext", "GenerateMac", "VerifyMac",
		"Sign", "Verify", "DeriveSharedSecret", "Encapsulate", "Decapsulate":
		return true
	default:
		return false
	}
}

// cryptographicQuota returns the name of the quota for cryptographic operations with keys of this spec.
func cryptographicQuota(spec types.KeySpec) string {
	is := func(family string) bool { return strings.HasPrefix(string(spec), family) }
	switch {
	case is("RSA_"):
		return rsaQuota
	case is("ECC_"), is("SM2"):
		return eccQuota
	case is("ML_DSA_"):
		return mlDSAQuota
	case is("ML_KEM_"):
		return mlKEMQuota
	default:
		return symmetricQuota // includes HMAC keys
	}
}
