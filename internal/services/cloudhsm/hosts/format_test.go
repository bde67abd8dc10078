package hosts

import (
	"encoding/json"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// TestStoredFormat checks that requests and reports keep the JSON of release 0.3.0, because nodes of different releases exchange them.
// Most of their fields have no tags, so a rename would change the format.
func TestStoredFormat(t *testing.T) {
	t.Parallel()
	const (
		hsm     = `{"HsmID":"hsm-a","ClusterID":"cluster-a","Node":"hsm-a.1","VpcID":"vpc-a","Zone":"us-east-1a","Address":"10.0.0.4","HsmType":"hsm2m.medium","Mode":"FIPS"}`
		members = `"Epoch":2,"Members":[{"HsmID":"hsm-a","Node":"hsm-a.1","Address":"10.0.0.4","Hardware":"AQ=="}]`
	)
	for text, value := range map[string]any{
		hsm: new(cloudhsm.HsmSpec),
		`{"Machine":` + hsm + `,"Create":"restore","Backup":{"Scope":{"Account":"111122223333","Region":"us-east-1"},"ID":"backup-a","State":"READY",` +
			`"Content":{"size":1,"sha256":"AQ=="}}}`: new(making),
		`{` + members + `,"Absent":["hsm-b"],"MinGroup":1}`: new(hsmproto.SetMembersRequest),
		`{"health":{"Live":true,"Since":"0001-01-01T00:00:00Z","LeaderSeen":"0001-01-01T00:00:00Z","FolderGone":false,"DataLost":false,"Problem":"",` +
			`"Status":{"Node":"hsm-a.1","Joined":true,"Initialized":true,"Activated":true,"Epoch":2,"Leader":"hsm-a.1","Voters":["hsm-a.1"],"LastIndex":9,` +
			`"Keys":1,"Sessions":1,"WrongPasswords":{"kmsuser":1},"Progress":{"group":1,"applied":9,"audit":3}}},` +
			`"entry":{"hsmId":"hsm-a","clusterId":"cluster-a","vpcId":"vpc-a","ip":"10.0.0.4","listens":{"2223":"192.0.2.1:2200"},"supervisor":"s"}}`: new(Report),
	} {
		if err := json.Unmarshal([]byte(text), value); err != nil {
			t.Fatal(err)
		}
		if again, err := json.Marshal(value); err != nil || string(again) != text {
			t.Errorf("%T: %v\n got %s\nwant %s", value, err, again, text)
		}
	}
}
