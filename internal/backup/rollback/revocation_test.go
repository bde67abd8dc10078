package rollback

import (
	"strconv"
	"testing"
	"time"

	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlstore"
)

type resources = []sqlstore.Resource

const (
	keyARN    = "arn:aws:kms:us-east-1:111122223333:key/a"
	policyARN = "arn:aws:iam::111122223333:policy/p"
)

var noon = time.Date(2026, 11, 4, 12, 0, 0, 0, time.UTC)

// resource takes a value for each of the named parts.
func resource(kind, name, state string, parts ...string) sqlstore.Resource {
	r := sqlstore.Resource{Kind: kind, Name: name, State: state, Created: noon}
	for n := 0; n < len(parts); n += 2 {
		r.Parts = append(r.Parts, sqlstore.Part{Name: parts[n], Value: parts[n+1]})
	}
	return r
}

func one(kind, state string, parts ...string) resources {
	return resources{resource(kind, "a", state, parts...)}
}

func key(state string, parts ...string) resources {
	return resources{resource(sqlstore.KeyResource, keyARN, state, parts...)}
}

func user(parts ...string) resources {
	parts = append(parts, "ID", "AIDA1")
	return resources{resource(sqlstore.IdentityResource, "arn:aws:iam::111122223333:user/ann", "", parts...)}
}

func managed(statements ...string) resources {
	versions := `[{"id":"v1","document":` + strconv.Quote(document(statements...)) + `}]`
	return resources{resource(sqlstore.PolicyResource, policyARN, "", "default version", "v1", "versions", versions)}
}

func inline(statement string) string {
	return `[{"name":"p","document":` + strconv.Quote(document(statement)) + `}]`
}

func TestRevocations(t *testing.T) {
	const (
		allow    = `Allow "kms:*"`
		deny     = `Deny "kms:*"`
		attached = "attached policies"
		listed   = `["` + policyARN + `"]`
	)
	accessKey := func(state string) resources { return one(sqlstore.AccessKeyResource, state) }
	person := func(state, until string) resources { return one(sqlstore.RevocationResource, state, "time", until) }
	provider := func(clients string) resources { return one(sqlstore.ProviderResource, "", "clients", clients) }
	store := func(state string) resources { return one(sqlstore.KeyStoreResource, state) }
	roots := func(der string) resources { return one(sqlstore.EnclaveRootsResource, "", "certificates", der) }
	replaced := one(sqlstore.ReplacementResource, "", "replacement", `{"number":1}`)
	trust := func(principal string) resources {
		text := `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":` + principal + `}}}`
		return user("role settings", `{"trust":`+strconv.Quote(text)+`}`)
	}
	group := func(statement string) sqlstore.Resource {
		name := "arn:aws:iam::111122223333:group/x/G"
		return resource(sqlstore.IdentityResource, name, "", "inline policies", inline(statement))
	}
	grant := resource(sqlstore.GrantResource, "1 of "+keyARN, "")
	alias := resource(sqlstore.AliasResource, "alias/a", "a")
	byTag := managed(allow + ` ,"Condition":{"StringEquals":{"aws:ResourceTag/Team":"a"}}`)[0]
	byAlias := managed(allow + ` ,"Condition":{"StringEquals":{"kms:RequestAlias":"alias/a"}}`)[0]
	tagged, untagged := key("Enabled", "tags", `[["team","a"]]`), key("Enabled", "tags", `[]`)

	team := func(state, scps, statement string) resources {
		return resources{
			resource(sqlstore.TargetResource, "account 1", state, sqlstore.SCPsPart, scps, sqlstore.RCPsPart, "[]"),
			resource(sqlstore.GuardrailResource, "p-1", "", "policy", document(statement)),
		}
	}
	const full, guarded, narrowDeny = `["p-FullAWSAccess"]`, `["p-FullAWSAccess","p-1"]`, `Deny "kms:Sign"`

	renamed, recreated := user(), user()
	renamed[0].Name += "e"
	recreated[0].Parts[0].Value = "AIDA2"

	for name, c := range map[string]struct {
		before, after resources
		want          int
	}{
		"access key deleted":     {accessKey("Active"), nil, 1},
		"access key deactivated": {accessKey("Active"), accessKey("Inactive"), 1},
		"access key activated":   {accessKey("Inactive"), accessKey("Active"), 0},
		"inactive key deleted":   {accessKey("Inactive"), nil, 0},
		"access key created":     {nil, accessKey("Active"), 0},

		"key disabled":          {key("Enabled"), key("Disabled"), 1},
		"key scheduled":         {key("Enabled"), key("PendingDeletion"), 1},
		"key material deleted":  {key("Enabled"), key("PendingImport"), 1},
		"key deleted":           {append(key("Enabled"), grant), nil, 1},
		"disabled key deleted":  {key("Disabled"), nil, 0},
		"key enabled":           {key("Disabled"), key("Enabled"), 0},
		"key described":         {key("Enabled", "description", "a"), key("Enabled", "description", "b"), 0},
		"key policy restricted": {key("", "policy", document(allow)), key("", "policy", document(deny)), 1},
		"grant revoked":         {append(key("Enabled"), grant), key("Enabled"), 1},
		"plain tag removed":     {tagged, untagged, 0},
		"policy's tag removed":  {append(tagged, byTag), append(untagged, byTag), 1},
		"plain alias deleted":   {resources{alias}, nil, 0},
		"policy's alias gone":   {resources{alias, byAlias}, resources{byAlias}, 1},
		"store disconnected":    {store("CONNECTED"), store("DISCONNECTED"), 1},
		"store failed":          {store("CONNECTED"), store("FAILED"), 0},

		"user deleted":        {user(), nil, 1},
		"user recreated":      {user(), recreated, 1},
		"user renamed":        {user(), renamed, 0},
		"policy detached":     {user(attached, listed), user(attached, "null"), 1},
		"Allow attached":      {user(attached, "null"), append(user(attached, listed), managed(allow)...), 0},
		"Deny attached":       {user(attached, "null"), append(user(attached, listed), managed(deny)...), 1},
		"inline Allow added":  {user("inline policies", "null"), user("inline policies", inline(allow)), 0},
		"inline Allow gone":   {user("inline policies", inline(allow)), user("inline policies", "null"), 1},
		"left a group":        {user("groups", `["g"]`), user("groups", "[]"), 1},
		"joined a group":      {user("groups", "[]"), append(user("groups", `["g"]`), group(allow)), 0},
		"joined a quarantine": {user("groups", "[]"), append(user("groups", `["g"]`), group(deny)), 1},
		"boundary set":        {user("boundary", ""), user("boundary", policyARN), 1},
		"boundary removed":    {user("boundary", policyARN), user("boundary", ""), 0},
		"trust narrowed":      {trust(`["111122223333","444455556666"]`), trust(`"111122223333"`), 1},
		"trust widened":       {trust(`"111122223333"`), trust(`["111122223333","444455556666"]`), 0},
		"policy restricted":   {managed(allow), managed(`Allow "kms:Encrypt"`), 1},
		"policy widened":      {managed(`Allow "kms:Encrypt"`), managed(allow), 0},

		"account closed":       {nil, team("closed", full, deny), 1},
		"account reopened":     {team("closed", full, deny), team("open", full, deny), 0},
		"first guardrail":      {nil, team("open", guarded, deny), 1},
		"guardrail detached":   {team("open", guarded, deny), team("open", full, deny), 0},
		"guardrail tightened":  {team("open", guarded, narrowDeny), team("open", guarded, deny), 1},
		"guardrail loosened":   {team("open", guarded, deny), team("open", guarded, narrowDeny), 0},
		"unused one tightened": {team("open", full, narrowDeny), team("open", full, deny), 0},
		"allowlist enforced":   {team("open", guarded, allow), team("open", `["p-1"]`, allow), 1},

		"provider deleted":       {provider(`["a"]`), nil, 1},
		"client ID removed":      {provider(`["a","b"]`), provider(`["b"]`), 1},
		"client ID added":        {provider(`["a"]`), provider(`["a","b"]`), 0},
		"sign-in client removed": {one(sqlstore.SignInClientResource, ""), nil, 1},
		"person blocked":         {person("readmitted", "1"), person("barred", "1"), 1},
		"person readmitted":      {person("barred", "1"), person("readmitted", "2"), 0},
		"sessions revoked":       {nil, person("", "1"), 1},
		"sessions revoked again": {person("", "1"), person("", "2"), 1},
		"enclave root removed":   {roots("ab"), roots("b"), 1},
		"enclave root added":     {roots("a"), roots("ab"), 0},
		"secrets replaced":       {nil, replaced, 1},
	} {
		if got := Revocations(c.before, Other{Resources: c.after, Descends: true}); len(got) != c.want {
			t.Errorf("%s: %q, want %d", name, got, c.want)
		}
	}
}

// TestRevocationsInACopy has data that does not descend from the backup, such as that of a rehearsal.
func TestRevocationsInACopy(t *testing.T) {
	accessKey := one(sqlstore.AccessKeyResource, "Active")
	withVersion := func(r resources, version int64) resources {
		r[0].Version = version
		return r
	}

	for name, c := range map[string]struct {
		backup resources
		other  Other
		want   int
	}{
		"deleted in the copy":    {accessKey, Other{Forked: noon.Add(time.Hour)}, 1},
		"created after the fork": {accessKey, Other{Forked: noon.Add(-time.Hour)}, 0},
		"an earlier state":       {accessKey, Other{}, 0},
		"disabled in the copy":   {withVersion(key("Enabled"), 1), Other{Resources: withVersion(key("Disabled"), 2)}, 1},
		"enabled after the fork": {withVersion(key("Enabled"), 3), Other{Resources: withVersion(key("Disabled"), 2)}, 0},
	} {
		if got := Revocations(c.backup, c.other); len(got) != c.want {
			t.Errorf("%s: %q, want %d", name, got, c.want)
		}
	}
}

func TestRevocationsInLog(t *testing.T) {
	later := noon.Add(time.Second)
	backup := append(key("Enabled"), one(sqlstore.AccessKeyResource, "Active")...)

	for event, want := range map[cloudtrail.Change]int{
		{Time: noon, Name: "DisableKey", Subject: keyARN}:                        1,
		{Time: later, Name: "DisableKey", Subject: keyARN + "new"}:               0,
		{Time: later, Name: "EnableKey", Subject: keyARN}:                        0,
		{Time: noon, Name: "DeleteAccessKey", Subject: `{"accessKeyId":"a"}`}:    1,
		{Time: later, Name: "DeleteAccessKey", Subject: `{"accessKeyId":"new"}`}: 0,
		{Time: later, Name: "PutKeyPolicy", Subject: keyARN}:                     1,
		{Time: later, Name: "PutKeyPolicy", Subject: keyARN + "new"}:             0,
		{Time: noon, Name: "PutKeyPolicy", Subject: keyARN}:                      0,
	} {
		if got := RevocationsInLog(backup, noon, []cloudtrail.Change{event}); len(got) != want {
			t.Errorf("%v: %q, want %d", event, got, want)
		}
	}
}
