package doctor_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/command/hsmadmin"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// recorded serves the responses in testdata/aws. It rejects all other operations, including keyward's own, like AWS.
type recorded struct {
	t          *testing.T
	usersError string               // the message with which `user list` fails
	changes    map[string][2]string // replaces a text in a file
	keys       string               // the output of `key list`; empty if no administrator is logged in
	errors     map[string]string    // of DescribeKey, by the ID of the key
	gone       string               // ARN of the key of the only event, DeleteKey
	throttled  string               // an operation
	denied     string               // an action of EC2
	busy       string               // an action of EC2 whose first call is throttled
	partition  string               // of all ARNs, if it is not aws

	mu      sync.Mutex
	refused []string // operations
}

func (r *recorded) read(name string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join("testdata", "aws", name))
	if change, ok := r.changes[name]; ok {
		changed := strings.ReplaceAll(string(text), change[0], change[1])
		if changed == string(text) {
			r.t.Errorf("%s does not have %q", name, change[0])
		}
		text = []byte(changed)
	}
	if r.partition != "" {
		text = []byte(strings.ReplaceAll(string(text), "arn:aws:", "arn:"+r.partition+":"))
	}
	return text, err
}

// refusalOfEC2 returns the error code for an action, or "".
func (r *recorded) refusalOfEC2(action string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch action {
	case r.denied:
		return "UnauthorizedOperation"
	case r.busy:
		r.busy = ""
		return "RequestLimitExceeded"
	}
	return ""
}

func (r *recorded) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	target, kind := q.Header.Get("X-Amz-Target"), ".json"
	if target == "" {
		target, kind = q.FormValue("Action"), ".xml"
	}
	if code := r.refusalOfEC2(target); code != "" {
		http.Error(w, "<Response><Errors><Error><Code>"+code+"</Code></Error></Errors></Response>", http.StatusBadRequest)
		return
	}
	text, err := r.read(target[strings.LastIndexByte(target, '.')+1:] + kind)
	if q.FormValue("Filter.2.Value.1") == "available" { // network interfaces that are attached to nothing
		text = []byte("<DescribeNetworkInterfacesResponse/>")
	}
	if r.gone != "" && strings.HasSuffix(target, ".LookupEvents") {
		text = fmt.Appendf(nil, `{"Events":[{"EventName":"DeleteKey","CloudTrailEvent":%q}]}`, `{"resources":[{"ARN":"`+r.gone+`"}]}`)
	}
	var in struct{ KeyId string }
	_ = json.NewDecoder(q.Body).Decode(&in) // other operations have other members
	if code := r.errors[in.KeyId[strings.LastIndexByte(in.KeyId, '/')+1:]]; code != "" {
		w.WriteHeader(http.StatusBadRequest)
		text = []byte(`{"__type":"` + code + `"}`)
	} else if r.throttled != "" && strings.HasSuffix(target, "."+r.throttled) {
		w.WriteHeader(http.StatusBadRequest)
		text = []byte(`{"__type":"ThrottlingException","message":"Rate exceeded"}`)
	} else if err != nil {
		r.mu.Lock()
		r.refused = append(r.refused, target)
		r.mu.Unlock()
		w.WriteHeader(http.StatusBadRequest)
		text = []byte(`{"__type":"UnknownOperationException"}`)
	}
	_, _ = w.Write(text)
}

func (r *recorded) diagnose() diagnosis.KeyStore {
	r.t.Helper()
	server := httptest.NewServer(r)
	defer server.Close()
	hsms := &hsmadmin.HSMs{Administrator: r.keys != "", Run: func(_ context.Context, args ...string) ([]byte, error) {
		switch got := strings.Join(args, " "); got {
		case "key list --max-items 1000 --cluster-id cluster-1a23b4cdefg":
			return []byte(r.keys), nil
		case "quorum token-sign list-quorum-values --cluster-id cluster-1a23b4cdefg":
			return []byte(`{"error_code": 0, "data": {"user": 1, "quorum": 1, "cluster": 1}}`), nil
		case "cluster mtls list-trust-anchors --cluster-id cluster-1a23b4cdefg":
			return []byte(`{"error_code": 0, "data": {"trust_anchors": []}}`), nil
		case "user list --cluster-id cluster-another2222": // serves no key store
			return []byte(`{"error_code": 1, "data": "the cluster is not configured"}`), nil
		case "user list --cluster-id cluster-1a23b4cdefg":
		default:
			r.t.Errorf("cloudhsm-cli %s", got)
		}
		if r.usersError != "" {
			return fmt.Appendf(nil, `{"error_code":1,"data":%q}`, r.usersError), nil
		}
		return r.read("user-list.json")
	}}
	facts, err := gather.Facts(r.t.Context(), gather.Config{
		AWS: aws.Config{
			Region: "us-west-2", BaseEndpoint: &server.URL, RetryMaxAttempts: 1,
			Credentials: credentials.NewStaticCredentialsProvider("AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", ""),
		},
		HSMs: hsms, Tool: "/opt/cloudhsm/bin/cloudhsm-cli", Now: time.Date(2025, 12, 19, 20, 0, 0, 0, time.UTC),
	}, gather.Subject{})
	if err != nil {
		r.t.Fatal(err)
	}
	return diagnosis.Diagnose(facts).KeyStores[0]
}

// The doctor finds the same with responses of AWS, without any operation that only keyward has.
func TestAWS(t *testing.T) {
	const stores = "DescribeCustomKeyStores.json"
	failed := func(code string) [2]string {
		return [2]string{`"ConnectionState": "CONNECTED"`, `"ConnectionState": "FAILED", "ConnectionErrorCode": "` + code + `"`}
	}
	locked := [2]string{`"kmsuser", "role": "crypto-user", "locked": "false"`, `"kmsuser", "role": "crypto-user", "locked": "true"`}
	for id, changes := range map[string]map[string][2]string{
		"":                       {},
		"disconnected":           {stores: {"CONNECTED", "DISCONNECTED"}},
		"invalid-credentials":    {stores: failed("INVALID_CREDENTIALS")},
		"user-logged-in":         {stores: failed("USER_LOGGED_IN")},
		"internal-error":         {stores: failed("INTERNAL_ERROR")},
		"reconnect":              {stores: failed("NETWORK_ERRORS")},
		"user-locked-out":        {stores: failed("USER_LOCKED_OUT"), "user-list.json": locked},
		"locked-while-connected": {"user-list.json": locked},
		"user-not-found":         {stores: failed("USER_NOT_FOUND"), "user-list.json": {`"kmsuser"`, `"somebody"`}},
		"cluster-deleted":        {"DescribeClusters.json": {`"ClusterId": "cluster-1a23b4cdefg",` + "\n", `"ClusterId": "cluster-another2222",` + "\n"}},
		"no-active-hsm":          {"DescribeClusters.json": {`"State": "ACTIVE", "SubnetId"`, `"State": "DELETE_IN_PROGRESS", "SubnetId"`}},
		"subnet-not-found":       {stores: failed("SUBNET_NOT_FOUND"), "DescribeSubnets.xml": {"<subnetId>subnet-1d60d31b", "<subnetId>subnet-22222222"}},
		"network-cut":            {"DescribeSecurityGroups.xml": {"<toPort>2225", "<toPort>2222"}},
		"network-acl":            {"DescribeNetworkAcls.xml": {"<ruleNumber>100</ruleNumber><protocol>-1", "<ruleNumber>100</ruleNumber><protocol>17"}},
		"material-deleted":       {"DescribeKey.json": {`"KeyState": "Enabled"`, `"KeyState": "Unavailable"`}},
		"no-backup":              {"DescribeBackups.json": {"READY", "DELETED"}},
	} {
		t.Run(id, func(t *testing.T) {
			r := &recorded{t: t, changes: changes}
			k := r.diagnose()
			got := ""
			for _, f := range k.Findings {
				if f.Id != got {
					got += f.Id
				}
			}
			if diff := cmp.Diff(id, got); diff != "" {
				t.Errorf("(-want +got):\n%s\n%+v", diff, k)
			}
			if id == "material-deleted" && !strings.Contains(k.Findings[0].Sentence, "ab (alias/shop)") {
				t.Errorf("the key's alias is missing: %s", k.Findings[0].Sentence)
			}
			for _, u := range k.Unknown {
				if !u.Optional {
					t.Errorf("unknown: %+v", u)
				}
			}
			for _, operation := range r.refused {
				if !strings.HasPrefix(operation, "Keyward.") {
					t.Errorf("%s is not recorded", operation)
				}
			}
		})
	}
}

// The doctor finds what the readable parts of the network show, invents nothing, and names a denied action.
func TestPartsOfTheNetwork(t *testing.T) {
	const subnets, acls, groups, interfaces = "DescribeSubnets", "DescribeNetworkAcls", "DescribeSecurityGroups", "DescribeNetworkInterfaces"
	for _, c := range []struct {
		finding string
		changes map[string][2]string
		needs   []string
	}{
		{"", nil, nil},
		{"network-cut", map[string][2]string{groups + ".xml": {"<toPort>2225", "<toPort>2222"}}, []string{groups}},
		{"network-acl", map[string][2]string{acls + ".xml": {"<protocol>-1", "<protocol>17"}}, []string{subnets, acls}},
		{"subnet-nearly-full", map[string][2]string{subnets + ".xml": {"249", "0"}}, []string{subnets}},
	} {
		for _, denied := range []string{subnets, acls, groups, interfaces} {
			k := (&recorded{t: t, changes: c.changes, denied: denied}).diagnose()
			got, want := "", c.finding
			if slices.Contains(c.needs, denied) {
				want = ""
			}
			if len(k.Findings) > 0 {
				got = k.Findings[0].Id
			}
			if got != want || !strings.Contains(fmt.Sprint(k.Unknown), "no permission for ec2:"+denied) {
				t.Errorf("%q without %s: %+v, unknown: %+v", c.finding, denied, k.Findings, k.Unknown)
			}
		}
	}
	k := (&recorded{t: t, busy: groups, changes: map[string][2]string{
		groups + ".xml":  {"<toPort>2225", "<toPort>2222"},
		subnets + ".xml": {"<subnetSet>", "<subnetSet><item><subnetId>subnet-66666666</subnetId><ipv6Native>true</ipv6Native></item>"},
	}}).diagnose()
	if len(k.Findings) == 0 || strings.Contains(fmt.Sprint(k.Unknown), "ec2:") {
		t.Errorf("with throttling and an IPv6-only subnet: %+v, unknown: %+v", k.Findings, k.Unknown)
	}
}

// The material of deleted keys is found in all partitions.
func TestPartitions(t *testing.T) {
	const id = "0987dcba-09fe-87dc-65ba-ab0987654321"
	for _, partition := range []string{"aws-us-gov", "aws-cn"} {
		key := "arn:" + partition + ":kms:us-west-2:111122223333:key/" + id
		k := (&recorded{
			t: t, partition: partition, gone: key, errors: map[string]string{id: "NotFoundException"},
			keys: fmt.Sprintf(`{"error_code":0,"data":{"matched_keys":[{"attributes":{"label":%q}}]}}`, key),
		}).diagnose()
		if len(k.Findings) != 1 || k.Findings[0].Id != "orphans" {
			t.Errorf("%s: %+v", partition, k.Findings)
		}
	}
}

// Only material whose KMS key is proven to be deleted may be deleted.
func TestDeletedKeys(t *testing.T) {
	const (
		listed = "1234abcd-12ab-34cd-56ef-1234567890ab"
		other  = "0987dcba-09fe-87dc-65ba-ab0987654321" // not in ListKeys
		// another is like other, but the trail has no event of its deletion.
		another = "0987dcba-09fe-87dc-65ba-ab0987654322"
		region  = "arn:aws:kms:us-west-2:111122223333:key/"
	)
	for name, c := range map[string]struct {
		label, id, code string // of a key in the HSMs; what DescribeKey answers about it
		deleted         bool
		unseen          string
	}{
		"deleted":              {region + other, other, "NotFoundException", true, ""},
		"without an event":     {region + another, another, "NotFoundException", false, "the audit log shows no deletion"},
		"described":            {region + other, other, "", false, ""}, // created during the diagnosis
		"listed":               {region + listed, listed, "NotFoundException", false, ""},
		"listed and forbidden": {region + listed, listed, "AccessDeniedException", false, "could not be described"},
		"forbidden":            {region + other, other, "AccessDeniedException", false, "whether other keys in the HSMs belong to deleted KMS keys: no permission for kms:DescribeKey"},
		"throttled":            {region + other, other, "ThrottlingException", false, "whether other keys in the HSMs belong to deleted KMS keys: kms:DescribeKey: ThrottlingException"},
		"of another account":   {strings.Replace(region, "1111", "4444", 1) + other, other, "NotFoundException", false, ""},
		"of another Region":    {strings.Replace(region, "west", "east", 1) + other, other, "NotFoundException", false, ""},
		"of no KMS key":        {region + "x;echo RAN;#", "x;echo RAN;#", "NotFoundException", false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			k := (&recorded{t: t, keys: fmt.Sprintf(`{"error_code":0,"data":{"matched_keys":[{"attributes":{"label":%q}}]}}`, c.label), errors: map[string]string{c.id: c.code}, gone: region + other}).diagnose()
			report, err := json.Marshal(k)
			if err != nil {
				t.Fatal(err)
			}
			if deletes := strings.Contains(string(report), "key delete"); deletes != c.deleted || !strings.Contains(fmt.Sprint(k.Unknown), c.unseen) || c.unseen == "" && len(k.Unknown) > 0 {
				t.Errorf("deletes it: %v, unknown: %+v", deletes, k.Unknown)
			}
		})
	}
}

// A throttled call is reported as such. It leads to no finding, and to no move of a key store that has lost material.
func TestThrottledCalls(t *testing.T) {
	for _, operation := range []string{"GenerateRandom", "DescribeClusters", "DescribeBackups", "DescribeKey", "GetKeyStoreSessions", "ListHsmMachines", "GetHsmAuditLog"} {
		k := (&recorded{t: t, throttled: operation}).diagnose()
		if len(k.Findings) > 0 || !strings.Contains(fmt.Sprint(k.Unknown), "was throttled") {
			t.Errorf("%s: %+v %+v", operation, k.Findings, k.Unknown)
		}
	}
	lost := map[string][2]string{"DescribeKey.json": {`"KeyState": "Enabled"`, `"KeyState": "Unavailable"`}}
	if k := (&recorded{t: t, throttled: "FindLostKeys", changes: lost}).diagnose(); len(k.Repair) != 1 || !strings.Contains(k.Repair[0].Command, "restore-keys") {
		t.Errorf("%+v", k.Repair)
	}
}

// Lookups are retried for long, but must not end as a timeout.
func TestThrottledLookup(t *testing.T) {
	server := httptest.NewServer(&recorded{t: t, throttled: "LookupEvents"})
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	trail := gather.NewTrail(aws.Config{Region: "us-west-2", BaseEndpoint: &server.URL, Credentials: aws.AnonymousCredentials{}})
	if _, err := trail.LookupEvents(ctx, nil); !gather.Throttled(err) || errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

// A refusal is reported rather than that another key was deleted without an event.
func TestRefusedDescription(t *testing.T) {
	const forbidden, unrecorded = "0987dcba-09fe-87dc-65ba-ab0987654321", "0987dcba-09fe-87dc-65ba-ab0987654322"
	var keys []string
	for _, id := range []string{forbidden, unrecorded} {
		keys = append(keys, fmt.Sprintf(`{"attributes":{"label":"arn:aws:kms:us-west-2:111122223333:key/%s"}}`, id))
	}
	k := (&recorded{
		t: t, keys: `{"error_code":0,"data":{"matched_keys":[` + strings.Join(keys, ",") + `]}}`,
		errors: map[string]string{forbidden: "AccessDeniedException", unrecorded: "NotFoundException"},
	}).diagnose()
	if len(k.Unknown) != 1 || !strings.Contains(k.Unknown[0].Why, "no permission for kms:DescribeKey") {
		t.Errorf("%+v", k.Unknown)
	}
}

// Addresses are not freed by deleting interfaces of machines in the cluster's security group.
func TestAttachedInterfaces(t *testing.T) {
	k := (&recorded{t: t, changes: map[string][2]string{
		"DescribeSubnets.xml": {"249", "0"}, "DescribeNetworkInterfaces.xml": {"<requesterId>341910135104</requesterId>", ""},
	}}).diagnose()
	if len(k.Findings) == 0 || len(k.Repair) == 0 || slices.ContainsFunc(k.Repair, func(s diagnosis.Step) bool { return s.Deletes }) {
		t.Errorf("%+v %+v", k.Findings, k.Repair)
	}
}

// The HSMs lock a user after five wrong passwords, so a refused login is not tried again.
func TestRefusedLogin(t *testing.T) {
	logins := 0
	hsms := hsmadmin.HSMs{Administrator: true, Run: func(context.Context, ...string) ([]byte, error) {
		logins++
		return []byte(`{"error_code":1,"data":"Login failed: Incorrect authentication credentials"}`), nil
	}}
	for range 3 {
		_, err := hsms.Labels(t.Context(), &types.Cluster{ClusterId: aws.String("cluster-1a23b4cdefg")})
		if missing, ok := errors.AsType[*diagnosis.Missing](err); !ok || missing.Remedy != gather.LoginRemedy || logins != 1 {
			t.Errorf("%v after %d logins", err, logins)
		}
	}
}

// If CloudHSM CLI lacks the CA certificate, the remedy is the command that configures it.
func TestUntrustedCluster(t *testing.T) {
	for message, want := range map[string]bool{"No CA certificate is configured for the cluster": true, "Unable to connect to the cluster": false} {
		k := (&recorded{t: t, usersError: message}).diagnose()
		got := slices.ContainsFunc(k.Unknown, func(u diagnosis.Unknown) bool { return strings.Contains(u.Remedy, "--hsm-ca-cert") })
		if got != want {
			t.Errorf("%s: %+v", message, k.Unknown)
		}
	}
}
