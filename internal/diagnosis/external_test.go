package diagnosis_test

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
)

const externalRunbook = "external-key-store.md"

// Messages of AWS KMS.
const (
	unreachable = "AWS KMS cannot communicate with the external key store proxy. This might be a transient network issue."
	keyMissing  = "The external key store proxy rejected the request because it could not find the external key."
	wrongUsage  = "The external key store proxy rejected the request because the external key does not support the requested operation."
	unhealthy   = "The external key store proxy is in an unhealthy state."
	tooMany     = "The external key store proxy rejected the request due to a very high request rate."
)

// externalStore returns the facts about a connected external key store whose proxy is healthy.
func externalStore() diagnosis.Facts {
	now := time.Now()
	return diagnosis.Facts{Now: now, Stores: []diagnosis.Store{{
		Entry: kmstypes.CustomKeyStoresListEntry{
			CustomKeyStoreId: aws.String("cks-1"), CustomKeyStoreType: kmstypes.CustomKeyStoreTypeExternalKeyStore, ConnectionState: kmstypes.ConnectionStateTypeConnected,
		},
		Proxy: diagnosis.Fact[diagnosis.Proxy]{Source: "keyward:GetProxyHealth", At: now, Value: diagnosis.Proxy{Managers: []string{"ACTIVE"}, CertificateExpiry: now.AddDate(0, 0, 20)}},
	}}}
}

// Whatever the code, the repair of an external key store only disconnects and connects it.
func TestExternalConnectionErrors(t *testing.T) {
	want := map[kmstypes.ConnectionErrorCodeType]string{
		"XKS_PROXY_NOT_REACHABLE": "proxy-unreachable", "NETWORK_ERRORS": "proxy-network", "XKS_PROXY_INVALID_TLS_CONFIGURATION": "proxy-tls",
		"XKS_PROXY_TIMED_OUT": "proxy-timeout", "XKS_PROXY_INVALID_RESPONSE": "proxy-invalid-response", "INVALID_CREDENTIALS": "proxy-credential",
		"XKS_PROXY_ACCESS_DENIED": "proxy-denies", "XKS_PROXY_INVALID_CONFIGURATION": "proxy-path", "INTERNAL_ERROR": "proxy-internal-error",
		"XKS_VPC_ENDPOINT_SERVICE_NOT_FOUND": "endpoint-service", "XKS_VPC_ENDPOINT_SERVICE_INVALID_CONFIGURATION": "endpoint-service",
	}
	for _, code := range kmstypes.ConnectionErrorCodeType("").Values() {
		f := externalStore()
		f.Stores[0].Proxy = diagnosis.Fact[diagnosis.Proxy]{}
		failedConnection(code)(t, &f)
		k := diagnosis.Diagnose(f).KeyStores[0]
		if len(k.Findings) != 1 || k.Findings[0].Runbook != externalRunbook || k.Findings[0].Id != cmp.Or(want[code], "proxy-fails") {
			t.Errorf("%s: %+v", code, k.Findings)
		}
		var calls []string
		for _, s := range k.Repair {
			for _, c := range s.Calls {
				calls = append(calls, c.Operation)
			}
		}
		if !slices.Equal(calls, []string{"DisconnectCustomKeyStore", "ConnectCustomKeyStore"}) {
			t.Errorf("%s: the repair calls %v", code, calls)
		}
	}
}

func TestConnectedExternalStore(t *testing.T) {
	use := func(key, failure string) diagnosis.Event {
		e := diagnosis.Event{Name: "Decrypt", Time: time.Now().Add(-time.Minute), Key: "key/" + key, ErrorMessage: failure}
		if failure != "" {
			e.ErrorCode = "KMSInvalidStateException"
		}
		return e
	}
	old := use("a", keyMissing)
	old.Time = old.Time.Add(-time.Hour)
	encrypted := use("a", "")
	encrypted.Name = "GenerateDataKey"
	tried := func(s *diagnosis.Store) {
		s.Key = &diagnosis.Key{Metadata: kmstypes.KeyMetadata{KeyId: aws.String("a")}, Use: diagnosis.Fact[*diagnosis.Failure]{Source: "kms:Decrypt"}}
	}
	halfTried := func(s *diagnosis.Store) { tried(s); s.Key.OnlyEncrypted = &diagnosis.Missing{Why: "no permission"} }
	onlyHealthFails := func(s *diagnosis.Store) { tried(s); s.Proxy.Value.Failure = &diagnosis.Failure{Message: unhealthy} }
	fails := func(s *diagnosis.Store) { tried(s); s.Key.Use.Value = &diagnosis.Failure{Message: keyMissing} }
	onAWS := func(s *diagnosis.Store) { s.Proxy = diagnosis.Fact[diagnosis.Proxy]{} }
	for name, c := range map[string]struct {
		change func(*diagnosis.Store)
		events []diagnosis.Event // newest first
		want   string            // the findings, and the states of proxy, manager and keys
	}{
		"healthy":                  {nil, nil, ": well, well, well"},
		"the proxy is back":        {nil, []diagnosis.Event{use("a", unreachable)}, ": well, well, well"},
		"another key works":        {nil, []diagnosis.Event{use("b", ""), use("a", keyMissing)}, "external-key-missing: well, well, broken"},
		"the key is back":          {nil, []diagnosis.Event{use("a", ""), use("a", keyMissing)}, ": well, well, well"},
		"the key encrypts again":   {nil, []diagnosis.Event{encrypted, use("a", keyMissing)}, ": well, well, well"},
		"the key only encrypts":    {nil, []diagnosis.Event{encrypted, use("a", wrongUsage)}, "external-key-usage: well, well, broken"},
		"the key decrypts again":   {nil, []diagnosis.Event{use("a", ""), use("a", wrongUsage)}, ": well, well, well"},
		"the doctor decrypts":      {tried, []diagnosis.Event{use("a", wrongUsage)}, ": well, well, well"},
		"the doctor only encrypts": {halfTried, []diagnosis.Event{use("a", wrongUsage)}, "external-key-usage: well, well, broken"},
		"the doctor's use fails":   {fails, nil, "external-key-missing: well, well, broken"},
		"only health checks fail":  {onlyHealthFails, nil, "manager-unavailable: well, at risk, well"},
		"long ago":                 {nil, []diagnosis.Event{old}, ": well, well, well"},
		"not the proxy's fault":    {nil, []diagnosis.Event{use("a", "key/a is unavailable.")}, ": well, well, well"},
		"some calls fail":          {nil, []diagnosis.Event{use("a", ""), use("a", tooMany)}, "proxy-throttles: at risk, well, at risk"},
		"AWS, unused":              {onAWS, nil, ": unknown, unknown, well"},
		"AWS, used":                {onAWS, []diagnosis.Event{use("b", ""), use("a", unreachable)}, ": well, well, well"},
		"AWS, failing":             {onAWS, []diagnosis.Event{use("a", unreachable), use("b", unreachable)}, "proxy-unreachable: broken, cut off, cut off"},
		"a key manager is down":    {func(s *diagnosis.Store) { s.Proxy.Value.Managers = []string{"ACTIVE", "UNAVAILABLE"} }, nil, "manager-degraded: well, at risk, well"},
		"the certificate's end":    {func(s *diagnosis.Store) { s.Proxy.Value.CertificateExpiry = time.Now().AddDate(0, 0, 9) }, nil, "proxy-certificate: at risk, well, well"},
	} {
		f := externalStore()
		f.Stores[0].Events = diagnosis.Fact[[]diagnosis.Event]{Source: "cloudtrail:LookupEvents", Value: c.events}
		if c.change != nil {
			c.change(&f.Stores[0])
		}
		k := diagnosis.Diagnose(f).KeyStores[0]
		links := k.Links[len(k.Links)-3:]
		if got := strings.Join(ids(k), " ") + ": " + links[0].State + ", " + links[1].State + ", " + links[2].State; got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
		if slices.ContainsFunc(k.Repair, func(s diagnosis.Step) bool { return s.Command != "" }) {
			t.Errorf("%s: the repair changes a connected store: %+v", name, k.Repair)
		}
	}
}

// An owner may withhold a key for good. That breaks nothing until somebody uses the key.
func TestKeysThatWereNotProven(t *testing.T) {
	const disabled = "The external key store proxy rejected the request because the external key is not enabled in the external key manager."
	for want, messages := range map[string][]string{
		"optional":                      {disabled, disabled},
		"optional optional":             {wrongUsage, "The external key store proxy denied access to the operation."},
		"optional unknown":              {disabled, tooMany},
		"unknown":                       {""},
		"external-key-missing optional": {disabled, keyMissing},
	} {
		f := externalStore()
		proxy := &f.Stores[0].Proxy.Value
		for n, message := range messages {
			proxy.Unproven = append(proxy.Unproven, diagnosis.UnprovenKey{ID: strconv.Itoa(n), Failure: diagnosis.Failure{Message: message}})
		}
		k := diagnosis.Diagnose(f).KeyStores[0]
		got := ids(k)
		for _, u := range k.Unknown {
			got = append(got, map[bool]string{true: "optional", false: "unknown"}[u.Optional])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: %q, want %q", messages, got, want)
		}
	}
}

// A check that the doctor could not make must not look like one that succeeded.
func TestExternalChecksThatWereNotMade(t *testing.T) {
	refused := &diagnosis.Missing{Why: "it was refused"}
	used := diagnosis.Fact[*diagnosis.Failure]{Source: "kms:Encrypt"}
	for name, c := range map[string]struct {
		key      diagnosis.Key
		health   *diagnosis.Missing
		optional bool
	}{
		"health":     {diagnosis.Key{Use: used}, refused, true},
		"decryption": {diagnosis.Key{Use: used, OnlyEncrypted: refused}, nil, true},
		"any use":    {diagnosis.Key{Use: diagnosis.Fact[*diagnosis.Failure]{Missing: refused}}, nil, false},
	} {
		f := externalStore()
		f.Stores[0].Key, f.Stores[0].Proxy.Missing = &c.key, c.health
		unknown := diagnosis.Diagnose(f).KeyStores[0].Unknown
		if len(unknown) != 1 || !strings.HasSuffix(unknown[0].Why, refused.Why) || unknown[0].Optional != c.optional {
			t.Errorf("%s: %+v", name, unknown)
		}
	}
}

func TestProxyDenialIsAnOutageOnlyForFormerUsers(t *testing.T) {
	for caller, want := range map[string]string{"app": diagnosis.StateBroken, "intern": diagnosis.StateAtRisk} {
		f := externalStore()
		success := diagnosis.Event{Name: "Decrypt", Key: "key/a", Principal: "app", Time: f.Now}

		denial := success
		denial.Principal = caller
		denial.ErrorCode = "KMSInvalidStateException"
		denial.ErrorMessage = "The external key store proxy denied access to the operation."

		f.Stores[0].Events.Value = []diagnosis.Event{denial, success}
		if got := diagnosis.Diagnose(f).Status; got != want {
			t.Errorf("%s: got %q, want %q", caller, got, want)
		}
	}
}
