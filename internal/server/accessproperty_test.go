package server

import (
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	iamtypes "github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
)

var (
	accessSeeds     = flag.Uint64("access-seeds", 2, "number of installations in TestAccessReportAgreesWithRequests")
	firstAccessSeed = flag.Uint64("access-seed", 1, "seed of the first one")
)

// The first account owns the keys.
var randomAccounts = []string{"222200000001", "222200000002", "333300000003"}

const keysPerSeed = 30

// TestAccessReportAgreesWithRequests compares the inventory of random policies and grants with real
// requests. Whoever can decrypt is listed, and whoever is listed as certain can decrypt. For a longer run:
//
//	go test ./internal/server -run TestAccessReportAgreesWithRequests -access-seeds 100
func TestAccessReportAgreesWithRequests(t *testing.T) {
	seen := map[string]int{}
	for seed := *firstAccessSeed; seed < *firstAccessSeed+*accessSeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newRandomWorld(t, seed)
			var all []randomKey
			for range keysPerSeed {
				all = append(all, w.addKey())
			}

			reports := w.accessByKey(operator.ListKeyInventoryInput{WithAccess: new(true)})
			shared := w.accessByKey(operator.ListKeyInventoryInput{Shared: new(true)})
			for _, open := range w.laterSessions {
				open()
			}

			for _, k := range all {
				for n, allowed := range w.tryAll(t, k) {
					seen[w.compare(k, w.callers[n], allowed, reports[k.arn], shared[k.arn] != nil)]++
				}
			}
		})
	}
	t.Logf("pairs of a key and a caller, by what is listed and what happens: %v", seen)
}

// randomWorld is an installation with random users, roles and sessions.
type randomWorld struct {
	*lockSite
	*policyMaker
	owner   *kms.Client
	callers []randomCaller
	// laterSessions open sessions after the inventory, which must have foreseen them.
	laterSessions []func()
}

type randomCaller struct {
	name, account string
	client        *kms.Client
	policies      string   // for messages
	subjects      []string // the entries of a report that stand for it
	// restricted is set if policies that reports ignore may deny its requests: session policies, or the
	// IAM policies of another account.
	restricted bool
}

type randomKey struct {
	arn, rules string
	requests   []*kms.DecryptInput
}

func newRandomWorld(t *testing.T, seed uint64) *randomWorld {
	config := testConfig(t)
	config.Log = slog.New(slog.DiscardHandler) // thousands of requests are denied
	w := &randomWorld{
		lockSite:    &lockSite{gate: newGateWith(t, config)},
		policyMaker: &policyMaker{Rand: rand.New(rand.NewPCG(seed, 0))},
	}

	// All principals must exist before a policy can name them.
	var second []func()
	for _, account := range randomAccounts {
		key, secret, err := w.identity.CreateAccount(t.Context(), nil, &identity.Account{ID: account}, true)
		must.Do(t, err)
		root := w.config(key.AccessKeyID, string(secret.Expose()), "")
		if account == randomAccounts[0] {
			w.owner = kms.NewFromConfig(root)
		}

		w.principals = append(w.principals, arn.Root(account), arn.STS(account, "federated-user/job"))
		w.ids = append(w.ids, account, account+":job")
		w.addUserCallers(randomCaller{account: account}.as(arn.Root(account)), root, false)

		_, launcher := w.createUser(root, "launcher")
		w.putUserPolicy(root, "launcher", allowSTS)
		second = append(second, w.addUser(root, account, "alice"), w.addRole(root, launcher, account, "app"))
		if account != randomAccounts[2] {
			second = append(second, w.addUser(root, account, "bob"), w.addRole(root, launcher, account, "batch"))
		}
	}

	for _, finish := range second {
		finish()
	}
	return w
}

// as returns a caller that further subjects stand for.
func (c randomCaller) as(subjects ...string) randomCaller {
	c.name = subjects[0]
	c.subjects = slices.Concat(c.subjects, subjects)
	return c
}

func (w *randomWorld) add(c randomCaller, config aws.Config, note string) {
	if c.account != randomAccounts[0] {
		c.subjects = slices.Concat(c.subjects, []string{arn.Root(c.account), "*"})
	}
	c.name += note
	c.client = kms.NewFromConfig(config)
	w.callers = append(w.callers, c)
}

// entity returns the random properties of a user or role.
func (w *randomWorld) entity(root aws.Config, account, name string) (
	c randomCaller, statements string, boundary *string, tags []iamtypes.Tag,
) {
	c.account = account
	if w.oneIn(2) {
		tags = []iamtypes.Tag{{Key: new("team"), Value: new(w.pick(teams...))}}
		c.policies = "the tag " + *tags[0].Value + ", "
	}
	if w.oneIn(2) {
		c.policies += allowKMS
		return c, allowKMS, nil, tags
	}

	c.restricted = account != randomAccounts[0]
	statements = w.identityStatements()
	c.policies += statements
	if w.oneIn(3) {
		document := policyOf(w.identityStatements(), allowSTS)
		in := &iam.CreatePolicyInput{PolicyName: &name, PolicyDocument: &document}
		boundary = must.Value(iam.NewFromConfig(root).CreatePolicy(w.Context(), in))(w).Policy.Arn
		c.policies += ", the boundary " + document
	}
	return c, statements, boundary, tags
}

const allowSTS = `{"Effect":"Allow","Action":"sts:*","Resource":"*"}`

// addUser creates a user, and returns the function that gives it policies and sessions.
func (w *randomWorld) addUser(root aws.Config, account, name string) func() {
	ctx, client := w.Context(), iam.NewFromConfig(root)
	userARN, config := w.createUser(root, name)
	id := *must.Value(client.GetUser(ctx, &iam.GetUserInput{UserName: &name}))(w).User.UserId
	w.principals = append(w.principals, userARN)
	w.ids = append(w.ids, id)

	return func() {
		c, statements, boundary, tags := w.entity(root, account, name)
		c = c.as(userARN, id)
		w.putUserPolicy(root, name, allowSTS)

		// The user keeps the permission to federate, or loses it while its federated users remain.
		switch w.IntN(3) {
		case 0:
			statements += "," + allowSTS
			w.addUserCallers(c, config, false)
		case 1:
			w.addUserCallers(c, config, true)
		default:
			w.add(c, config, "")
		}

		w.putUserPolicy(root, name, statements)
		if boundary != nil {
			in := &iam.PutUserPermissionsBoundaryInput{UserName: &name, PermissionsBoundary: boundary}
			must.Value(client.PutUserPermissionsBoundary(ctx, in))(w)
		}
		if tags != nil {
			must.Value(client.TagUser(ctx, &iam.TagUserInput{UserName: &name, Tags: tags}))(w)
		}
	}
}

// addUserCallers adds a user or root user, with a session and federated users.
func (w *randomWorld) addUserCallers(c randomCaller, config aws.Config, now bool) {
	w.add(c, config, "")
	w.openSessions(now, func() {
		client := sts.NewFromConfig(config)
		session := must.Value(client.GetSessionToken(w.Context(), &sts.GetSessionTokenInput{}))(w)
		w.add(c, w.sessionConfig(session.Credentials), " in a session")

		for _, name := range sessionNames {
			team := w.pick(teams...)
			in := &sts.GetFederationTokenInput{Name: &name, Tags: teamTag(team), Policy: new(policyOf(allowKMS))}
			out := must.Value(client.GetFederationToken(w.Context(), in))(w)

			federated := c.as(*out.FederatedUser.Arn)
			federated.restricted = true // it always has a session policy
			w.add(federated, w.sessionConfig(out.Credentials), " of "+c.name+" with the tag "+team)
		}
	})
}

func (w *randomWorld) openSessions(now bool, open func()) {
	if now {
		open()
	} else {
		w.laterSessions = append(w.laterSessions, open)
	}
}

// addRole creates a role, and returns the function that gives it policies and sessions.
func (w *randomWorld) addRole(root, launcher aws.Config, account, name string) func() {
	ctx, client := w.Context(), iam.NewFromConfig(root)
	withTags := !w.oneIn(3)
	role := w.createRole(root, name, trustOf(account, withTags), allowKMS)
	sessionARN := func(session string) string { return arn.STS(account, "assumed-role/"+name+"/"+session) }
	w.principals = append(w.principals, *role.Arn, *role.Arn, sessionARN("job"))
	w.ids = append(w.ids, *role.RoleId, *role.RoleId+":*", *role.RoleId+":job")

	return func() {
		c, statements, boundary, tags := w.entity(root, account, name)
		c = c.as(*role.Arn, *role.RoleId)
		must.Value(client.PutRolePolicy(ctx, &iam.PutRolePolicyInput{
			RoleName: &name, PolicyName: new("own"), PolicyDocument: new(policyOf(statements)),
		}))(w)
		if boundary != nil {
			in := &iam.PutRolePermissionsBoundaryInput{RoleName: &name, PermissionsBoundary: boundary}
			must.Value(client.PutRolePermissionsBoundary(ctx, in))(w)
		}
		if tags != nil {
			must.Value(client.TagRole(ctx, &iam.TagRoleInput{RoleName: &name, Tags: tags}))(w)
		}

		withdraws := w.oneIn(2)
		w.openSessions(withdraws, func() {
			for n := range 4 {
				in := sts.AssumeRoleInput{RoleArn: role.Arn, RoleSessionName: &sessionNames[n%2]}
				session, note := c.as(sessionARN(*in.RoleSessionName)), ""
				if n > 0 && withTags {
					in.Tags = teamTag(w.pick(teams...))
					note = " with the tag " + *in.Tags[0].Value
				}
				if n == 3 {
					in.Policy = new(policyOf(w.identityStatements()))
					session.restricted = true
				}
				w.add(session, w.assume(launcher, in), note)
			}
		})
		if withdraws {
			w.withdrawSessionTags(root, account, name)
		}
	}
}

// addKey creates a key with ciphertexts, random grants and a random policy.
func (w *randomWorld) addKey() randomKey {
	ctx := w.Context()
	tags := []types.Tag{{TagKey: new("team"), TagValue: new(w.pick(teams...))}}
	k := randomKey{arn: *must.Value(w.owner.CreateKey(ctx, &kms.CreateKeyInput{Tags: tags}))(w).KeyMetadata.Arn}

	contexts := []map[string]string{nil, {"team": w.pick(teams...)}}
	for _, pairs := range contexts {
		in := &kms.EncryptInput{KeyId: &k.arn, Plaintext: []byte("a"), EncryptionContext: pairs}
		blob := must.Value(w.owner.Encrypt(ctx, in))(w).CiphertextBlob
		k.requests = append(k.requests, &kms.DecryptInput{CiphertextBlob: blob, EncryptionContext: pairs})
	}

	for w.oneIn(3) {
		grant := &kms.CreateGrantInput{
			KeyId: &k.arn, GranteePrincipal: new(w.pick(w.principals...)), Operations: []types.GrantOperation{"Decrypt"},
		}
		switch w.IntN(4) {
		case 0:
			grant.Constraints = &types.GrantConstraints{EncryptionContextSubset: contexts[1]}
		case 1:
			grant.Constraints = &types.GrantConstraints{EncryptionContextEquals: contexts[1]}
		}
		must.Value(w.owner.CreateGrant(ctx, grant))(w)
		k.rules += fmt.Sprintf("a grant to %s with %+v\n", *grant.GranteePrincipal, grant.Constraints)
	}

	document := w.keyPolicy()
	k.rules += "the tag " + *tags[0].TagValue + "\n" + document
	in := &kms.PutKeyPolicyInput{KeyId: &k.arn, Policy: &document, BypassPolicyLockoutSafetyCheck: true}
	if _, err := w.owner.PutKeyPolicy(ctx, in); err != nil {
		w.Fatalf("%v: %s", err, document)
	}
	return k
}

// tryAll returns how many of the key's requests each caller is allowed.
func (w *randomWorld) tryAll(t *testing.T, k randomKey) []int {
	allowed := make([]int, len(w.callers))
	failures := make([]error, len(w.callers)*len(k.requests))

	// Concurrent requests share the writes of their audit events.
	var requests sync.WaitGroup
	for n, c := range w.callers {
		requests.Go(func() {
			for i, in := range k.requests {
				_, err := c.client.Decrypt(t.Context(), in)
				if failures[n*len(k.requests)+i] = err; err == nil {
					allowed[n]++
				}
			}
		})
	}
	requests.Wait()

	for _, err := range failures {
		if err != nil && apitest.ErrorCode(t, err) != "AccessDeniedException" {
			t.Fatal(err)
		}
	}
	return allowed
}

// compare checks what a report says about a caller, and describes the case.
func (w *randomWorld) compare(k randomKey, c randomCaller, allowed int, report *operator.InventoryAccess, shared bool) string {
	listed := operator.AccessNo
	for _, p := range report.Principals {
		if slices.Contains(c.subjects, p.PrincipalArn) && p.Decrypt != operator.AccessNo && listed != operator.AccessYes {
			listed = p.Decrypt
		}
	}

	var problem string
	switch {
	case allowed > 0 && listed == operator.AccessNo:
		problem = "can decrypt, but is not listed"
	case allowed > 0 && c.account != randomAccounts[0] && !shared:
		problem = "can decrypt, but the key is not listed as shared"
	case allowed < len(k.requests) && listed == operator.AccessYes && !c.restricted:
		problem = "is listed as certain, but was denied"
	}
	if problem != "" {
		who := report.Who(func(p operator.InventoryPrincipal) string { return p.Decrypt })
		w.Fatalf("%s %s.\nIt has %s\nThe key has %s\nThe report lists\n%s",
			c.name, problem, c.policies, k.rules, strings.Join(who, "\n"))
	}

	if allowed == 0 {
		return listed + "/denied"
	}
	return listed + "/allowed"
}
