package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

func (s *site) revokeGrants(key usedKey) {
	for _, id := range s.grantIDs(key) {
		must.Value(s.kms().RevokeGrant(s.t.Context(), &kms.RevokeGrantInput{KeyId: &key.id, GrantId: &id}))(s.t)
	}
}

func TestSearchTakesPermissionsFromOwnBackup(t *testing.T) {
	t.Parallel()
	original := startSite(t)
	key := original.createKey()
	original.grantToNewUser("leaver", key)
	earlier := original.backUp()

	rotatedThere := original.rotate(key)
	abandoned := original.backUp()

	s := original.restoreTo(earlier)
	s.revokeGrants(key)
	rotatedHere := s.rotate(key)
	own := s.backUp()

	s.rotateRootKey()
	s.deleteKeys(key)
	s.backUp()
	must.Do(t, os.WriteFile(filepath.Join(s.to, "truncated.kwb"), []byte("KWBACKUP"), 0o600))

	job := naming(key)
	s.mustReturn(job, s.to)
	s.wantReturned(key)
	must.Do(t, s.decrypt(rotatedHere), s.decrypt(rotatedThere))

	if grants := s.grantIDs(key); len(grants) > 0 {
		t.Errorf("the revoked grant has returned: %v", grants)
	}
	if c := job.Candidates[0]; c.Source.Path != own || !slices.Equal(c.OtherFiles, []string{abandoned}) {
		t.Errorf("the key is from %s and %v, want %s and %s", c.Source.Path, c.OtherFiles, own, abandoned)
	}
	if job.Searched != 4 || len(job.Notes) != 1 {
		t.Errorf("searched %d files, want 4 and a note about the truncated one: %v", job.Searched, job.Notes)
	}
}

func TestOutdatedFileReturnsWhatItHas(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createKey()
	s.grantToNewUser("leaver", key)
	outdated := s.backUp()

	granted := s.grantIDs(key)
	s.revokeGrants(key)
	policy := must.Get(s.kms().GetKeyPolicy(t.Context(), &kms.GetKeyPolicyInput{KeyId: &key.id})).Policy
	must.Get(s.kms().PutKeyPolicy(t.Context(), &kms.PutKeyPolicyInput{KeyId: &key.id, Policy: policy}))
	rotated := s.rotate(key)
	s.backUp()
	s.deleteKeys(key)

	job := naming(key)
	outcome := must.Value(s.tryReturn(job, outdated))(t)[key.id]
	s.wantReturned(key)
	if !outcome.Incomplete || outcome.Problem == "" {
		t.Errorf("the later rotation is not reported: %+v", outcome)
	}
	if revoked := job.Candidates[0].RevokedGrants(); !slices.Equal(revoked, granted) || outcome.Later.PolicyChanged == nil {
		t.Errorf("the later changes are %+v, want the policy and the grants %v", outcome.Later, granted)
	}

	if outcome.Later.Deleted == nil {
		t.Error("the key counts as in use, although the audit log shows its deletion")
	}

	// The newest backup now has the key, but only an older one has the rest of it.
	s.backUp()
	s.mustReturn(naming(key), s.to)
	must.Do(t, s.decrypt(rotated))
}

func TestSearchFindsImportedMaterial(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	ctx := t.Context()

	id := must.Get(s.kms().CreateKey(ctx, &kms.CreateKeyInput{Origin: types.OriginTypeExternal})).KeyMetadata.KeyId
	beforeImport := s.backUp()
	key := s.importMaterial(id, nil)
	s.backUp()

	erase := func() {
		must.Get(s.kms().DeleteImportedKeyMaterial(ctx, &kms.DeleteImportedKeyMaterialInput{KeyId: id}))
		s.backUp()
	}
	erase()
	s.mustReturn(naming(key), s.to)
	s.wantReturned(key)

	erase()
	s.deleteKeys(key)
	if outcome := must.Value(s.tryReturn(naming(key), beforeImport))(t)[key.id]; !outcome.Incomplete {
		t.Errorf("a key without key material counts as restored: %+v", outcome)
	}

	s.deleteKeys(key)
	s.mustReturn(naming(key), s.to)
	s.wantReturned(key)
}

// The import that set the expiration date leaves the audit log before the expiration does.
func TestSearchRespectsForgottenImport(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createImportedKey(nil)
	s.backUp()

	s.importMaterial(&key.id, new(time.Now().AddDate(0, 0, 80)))
	s.advanceDays(81)
	wait.For(t, "the expiration", func() bool { return s.state(key) == types.KeyStatePendingImport })
	s.advanceDays(11)

	outcome := must.Value(s.tryReturn(naming(key), s.to))(t)[key.id]
	if outcome.Problem == "" || s.state(key) != types.KeyStatePendingImport {
		t.Errorf("expired key material has returned: %+v", outcome)
	}
}

func TestReturnFailsWhileRequestsNeedMore(t *testing.T) {
	t.Parallel()
	original := startSite(t)
	key := original.createKey()
	earlier := original.backUp()
	unsaved := original.rotate(key)

	s := original.restoreTo(earlier)
	s.mustReturn(naming(key), s.to)

	if s.decrypt(unsaved) == nil {
		t.Fatal("the backup has the later rotation")
	}
	if outcome := must.Value(s.tryReturn(naming(key), s.to))(t)[key.id]; !outcome.Incomplete {
		t.Errorf("the key counts as complete: %+v", outcome)
	}
}

func TestSearchFindsKeysInHSMs(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.hsms = true
	s.start()

	key := s.createHSMKey()
	s.backUp()
	s.deleteKeys(key)
	s.backUp()

	s.mustReturn(naming(key), s.to)
	s.wantReturned(key)
}

func TestForgottenDeletionsRequireKeys(t *testing.T) {
	t.Parallel()
	original := startSite(t)
	earlier := original.backUp()
	erased := original.createKey()
	later := original.backUp()

	s := original.restoreTo(earlier)
	s.mustReturn(naming(), later)
	s.deleteKeys(erased)
	s.advanceDays(91)

	job := naming()
	if _, err := s.tryReturn(job, later); !errors.Is(err, ErrNeedsKeys) || s.state(erased) != "" {
		t.Fatalf("the erased key is %q, and the error is %v", s.state(erased), err)
	}
	if !job.Candidates[0].Outcome.Added {
		t.Errorf("the plan does not list the key: %+v", job.Candidates[0].Outcome)
	}

	job = naming(erased)
	s.mustReturn(job, later)
	if !job.PredatesAuditLog(job.Candidates[0]) {
		t.Error("later revocations count as checked")
	}
}

func TestRank(t *testing.T) {
	t.Parallel()
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	version := func(id string, made int, own bool, ancestors ...string) *Candidate {
		file := File{id: id, Made: day(made), lineage: lineage{History: ancestors}}
		return &Candidate{Source: &Source{File: file, isOwn: own}}
	}
	with := func(c *Candidate, change func(*Candidate)) *Candidate { change(c); return c }

	for name, pair := range map[string][2]*Candidate{
		"own before newer":    {version("A", 1, true), version("B", 2, false, "A")},
		"lineage before date": {version("A", 1, true, "B"), version("B", 2, true)},
		"date":                {version("A", 2, false), version("B", 1, false)},
		"all grants": {
			version("A", 1, false), with(version("B", 2, true), func(c *Candidate) { c.isPartial = true }),
		},
		"verified": {
			version("A", 1, true), with(version("B", 2, true, "A"), func(c *Candidate) { c.Unverified = true }),
		},
		"readable": {
			with(version("A", 1, false), func(c *Candidate) { c.Unverified = true }),
			with(version("B", 2, true), func(c *Candidate) { c.Outcome.Problem = unreadableInFile }),
		},
	} {
		if best := rank([]*Candidate{pair[1], pair[0]})[0]; best != pair[0] {
			t.Errorf("%s: the best file is %s", name, best.Source.id)
		}
	}
}
