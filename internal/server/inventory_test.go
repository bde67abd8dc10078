package server

import (
	"database/sql"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

const ownKeys, allKeys = "ListKeyInventory", "ListInstallationKeys"

func newSiteWithoutKeys(t *testing.T) *lockSite {
	s := newLockSite(t)
	s.onDatabase(func(db *sql.DB) error {
		_, err := db.Exec(`DELETE FROM kms_alias; DELETE FROM kms_last_usage; DELETE FROM kms_key`)
		return err
	})
	return s
}

// listing has all pages of an inventory.
type listing struct {
	keys []operator.InventoryKey
	gaps []string // sorted reasons
}

func (s *lockSite) inventory(as aws.Config, operation string, in operator.ListKeyInventoryInput) (all listing) {
	s.Helper()
	for {
		var page operator.ListKeyInventoryOutput
		must.Do(s, operatorclient.New(as).Call(s.Context(), operation, &in, &page))

		all.keys = append(all.keys, page.Keys...)
		for _, gap := range page.Gaps {
			all.gaps = append(all.gaps, gap.Reason)
		}
		if in.NextToken = page.NextToken; in.NextToken == nil {
			slices.Sort(all.gaps)
			all.gaps = slices.Compact(all.gaps)
			return all
		}
	}
}

// want takes the reasons of the gaps as sorted words.
func (l listing) want(t *testing.T, gaps string, keyARNs ...string) listing {
	t.Helper()
	var got []string
	for _, k := range l.keys {
		got = append(got, k.KeyArn)
	}

	slices.Sort(got)
	if slices.Sort(keyARNs); !slices.Equal(got, keyARNs) || strings.Join(l.gaps, " ") != gaps {
		t.Fatalf("got %q with the gaps %q, want %q with %q", got, l.gaps, keyARNs, gaps)
	}
	return l
}

func inRegion(config aws.Config, region string) aws.Config {
	config.Region = region
	return config
}

// teamKey creates a key whose policy allows the second account.
func (s *lockSite) teamKey(region string, more ...string) string {
	return s.createKey(inRegion(s.strangers, region), append(more, statement("Allow", strangerAccount, "kms:*"))...)
}

func TestInventoryIsolatesAccounts(t *testing.T) {
	s := newSiteWithoutKeys(t)
	admin := s.adminConfig()
	own := s.createKey(admin, statement("Allow", installation.DefaultAccount, "kms:*"), statement("Allow", "*", "kms:*"))
	ofTeam, abroad := s.teamKey("us-east-1"), s.teamKey("eu-west-1", statement("Allow", "*", "kms:*"))
	locked := s.lockKey(s.strangers)

	in := operator.ListKeyInventoryInput{MaxResults: new(int64(1))}
	s.inventory(admin, ownKeys, in).want(t, "", own)
	s.inventory(s.strangers, ownKeys, in).want(t, "hiddenKeys", ofTeam, abroad)
	s.inventory(admin, allKeys, in).want(t, "", own, ofTeam, abroad, locked)

	call := func(as aws.Config, operation string) error {
		return operatorclient.New(as).Call(t.Context(), operation, &in, nil)
	}
	s.refusedWith("AccessDeniedException", call(s.strangers, allKeys))

	_, auditor := s.createUser(admin, "auditor")
	s.refusedWith("AccessDeniedException", call(auditor, ownKeys))
	s.putUserPolicy(admin, "auditor", `{"Effect":"Allow","NotAction":"iam:*","Resource":"*"}`)
	s.refusedWith("AccessDeniedException", call(auditor, allKeys))
	s.putUserPolicy(admin, "auditor", `{"Effect":"Allow","Action":"keyward:ListInstallationKeys","Resource":"*"}`)
	s.inventory(auditor, allKeys, operator.ListKeyInventoryInput{WithAccess: new(true)}).want(t, "", own, ofTeam, abroad, locked)

	in.NextToken = new(arn.Scope{Account: installation.DefaultAccount, Region: "us-east-1"}.Key("0"))
	s.refusedWith("ValidationException", call(s.strangers, ownKeys))
}

func TestInventoryShowsOnlyWhatCallerMayRead(t *testing.T) {
	s := newSiteWithoutKeys(t)
	ctx := t.Context()
	key, abroad := s.teamKey("us-east-1"), s.teamKey("eu-west-1")

	must.Value(s.stranger.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: new("alias/app"), TargetKeyId: &key}))(t)
	must.Value(s.stranger.EnableKeyRotation(ctx, &kms.EnableKeyRotationInput{KeyId: &key}))(t)
	tags := []types.Tag{{TagKey: new("team"), TagValue: new("shop")}}
	must.Value(s.stranger.TagResource(ctx, &kms.TagResourceInput{KeyId: &key, Tags: tags}))(t)
	must.Do(t, s.encrypt(s.strangers, key))

	_, auditor := s.createUser(s.strangers, "auditor")
	listDenying := func(denial string) listing {
		s.putUserPolicy(s.strangers, "auditor",
			`{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Resource":"*",`+denial+`}`)
		return s.inventory(auditor, ownKeys, operator.ListKeyInventoryInput{WithAccess: new(true)})
	}

	for action, hidden := range map[string]string{
		"kms:Sign":                           "",
		"kms:ListAliases":                    "aliases",
		"kms:ListResourceTags":               "tags",
		"kms:GetKeyRotationStatus":           "rotation",
		"kms:ListKeyRotations":               "rotation",
		"kms:GetKeyLastUsage":                "lastUse",
		"kms:GetKeyPolicy":                   "access",
		"kms:ListGrants":                     "access",
		"iam:GetAccountAuthorizationDetails": "access",
	} {
		k := listDenying(fmt.Sprintf(`"Action":%q`, action)).want(t, hidden, key, abroad).keys[1]

		for property, shown := range map[string]bool{
			"aliases": k.Aliases != nil, "tags": k.Tags != nil, "rotation": k.RotationPeriodInDays != nil,
			"lastUse": k.LastUse != nil, "access": k.Access != nil,
		} {
			if shown == (property == hidden) || shown == slices.Contains(k.Unknown, property) {
				t.Errorf("without %s, %s is wrong in %+v", action, property, k)
			}
		}
	}

	const inEurope = `,"Condition":{"StringEquals":{"aws:RequestedRegion":"eu-west-1"}}`
	listDenying(`"Action":"kms:ListKeys"`+inEurope).want(t, "deniedRegions", key)
	listDenying(`"Action":"kms:DescribeKey"`+inEurope).want(t, "hiddenKeys", key)
}

func TestInventoryFilters(t *testing.T) {
	s := newSiteWithoutKeys(t)
	ctx := t.Context()
	const outsider = "arn:aws:iam::" + installation.DefaultAccount
	anyoneLike := func(key, pattern string) string {
		const format = `{"Effect":"Allow","Principal":"*","Action":"kms:Decrypt","Resource":"*","Condition":{"StringLike":{%q:%q}}}`
		return s.teamKey("us-east-1", fmt.Sprintf(format, key, pattern))
	}

	private, granted := anyoneLike("aws:PrincipalArn", arn.IAM(strangerAccount, "*")), s.teamKey("us-east-1")
	must.Value(s.stranger.CreateGrant(ctx, &kms.CreateGrantInput{
		KeyId: &granted, GranteePrincipal: &s.grantee, Operations: []types.GrantOperation{"Encrypt"},
	}))(t)
	shared := []string{
		granted,
		s.teamKey("us-east-1", statement("Allow", "*", "kms:Encrypt")),
		s.teamKey("us-east-1", statement("Allow", outsider+":root", "kms:DescribeKey")),
		anyoneLike("aws:PrincipalArn", outsider+":role/*"),
		anyoneLike("kms:CallerAccount", "1111*"),
		anyoneLike("aws:username", "alice"),
	}
	list := func(in operator.ListKeyInventoryInput) listing { return s.inventory(s.strangers, ownKeys, in) }
	list(operator.ListKeyInventoryInput{Shared: new(true)}).want(t, "", shared...)

	must.Value(s.stranger.EnableKeyRotation(ctx, &kms.EnableKeyRotationInput{KeyId: &private}))(t)
	list(operator.ListKeyInventoryInput{NotRotated: new(true)}).want(t, "", shared...)

	old := func() string { return s.storeOldKey(private) }
	idle, used := old(), old()
	must.Do(t, s.encrypt(s.strangers, used))
	unused := operator.ListKeyInventoryInput{UnusedDays: new(int64(30))}
	list(unused).want(t, "", idle)

	must.Do(t, s.data.DB.NoteLostUses(ctx, time.Now().AddDate(0, 0, -29)))
	list(unused).want(t, "notObserved")
}

// storeOldKey stores a key of the second account that is a year old, and not in the server's cache.
func (s *lockSite) storeOldKey(like string) string {
	store := s.data.DB.KMS()
	k := must.Value(store.Key(s.Context(), must.Get(arn.Parse(like)).Scope(), path.Base(like)))(s)

	k.ID = uuid.NewString()
	k.Created = k.Created.AddDate(-1, 0, 0)
	k.Material = must.Value(material.NewDefaultStore(s.data.Root).Generate(s.Context(), k))(s)
	must.Do(s, store.Change(s.Context(), nil, func(tx keys.Tx) error { return tx.InsertKey(k) }))
	return k.ARN()
}

func TestInventoryWithCorruptedRecords(t *testing.T) {
	s := newSiteWithoutKeys(t)
	intact := []string{s.teamKey("us-east-1")}
	for range 20 { // enough to be read together
		intact = append(intact, s.storeOldKey(intact[0]))
	}
	abroad := s.teamKey("eu-west-1")
	must.Value(kms.NewFromConfig(inRegion(s.strangers, "eu-west-1")).CreateAlias(t.Context(),
		&kms.CreateAliasInput{AliasName: new("alias/app"), TargetKeyId: &abroad}))(t)

	db := must.Value(sql.Open("sqlite", "file:"+s.data.Dir.DatabasePath()+"?_pragma=busy_timeout(10000)"))(t)
	defer func() { must.Do(t, db.Close()) }()
	must.Value(db.Exec(`UPDATE kms_key SET details = '{' WHERE id = ?`, path.Base(s.storeOldKey(intact[0]))))(t)

	intact = append(intact, abroad)
	s.inventory(s.adminConfig(), allKeys, operator.ListKeyInventoryInput{}).want(t, "unreadableRecords", intact...)

	must.Value(db.Exec(`UPDATE kms_alias SET name = 'alias/forged'`))(t)
	s.inventory(s.adminConfig(), allKeys, operator.ListKeyInventoryInput{}).want(t, "aliases unreadableRecords", intact...)
}

func TestInventoryContinuesAfterDeletedKey(t *testing.T) {
	s := newSiteWithoutKeys(t)
	all := []string{s.teamKey("eu-west-1"), s.teamKey("us-east-1"), s.teamKey("us-east-1")}

	in := operator.ListKeyInventoryInput{MaxResults: new(int64(1))}
	var first operator.ListKeyInventoryOutput
	must.Do(t, operatorclient.New(s.strangers).Call(t.Context(), ownKeys, &in, &first))

	s.onDatabase(func(db *sql.DB) error {
		_, err := db.Exec(`DELETE FROM kms_key WHERE region = 'eu-west-1'`)
		return err
	})
	later := s.teamKey("us-west-2")

	in.NextToken = first.NextToken
	s.inventory(s.strangers, ownKeys, in).want(t, "", all[1], all[2], later)
}

// The client rejects responses above 8 MiB, so one team's texts could otherwise stop every audit.
func TestInventoryWithLargeDescriptions(t *testing.T) {
	s := newSiteWithoutKeys(t)
	in := &kms.CreateKeyInput{Description: new(strings.Repeat("\x01", 8192))}
	all := []string{*must.Value(s.stranger.CreateKey(t.Context(), in))(t).KeyMetadata.Arn}
	for range 200 {
		all = append(all, s.storeOldKey(all[0]))
	}

	s.inventory(s.adminConfig(), allKeys, operator.ListKeyInventoryInput{}).want(t, "", all...)
}
