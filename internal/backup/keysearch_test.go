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
	"keyward/internal/operator"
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

func TestLastDestination(t *testing.T) {
	t.Parallel()
	old, current := t.TempDir(), t.TempDir()
	full := func(place string) operator.BackupFile { return operator.BackupFile{ID: "A", Place: place} }
	continuous := operator.BackupFile{Removed: true, Place: "s3://bucket/keyward/continuous"}

	for _, c := range []struct {
		files []operator.BackupFile
		want  string
	}{
		{nil, ""},
		{[]operator.BackupFile{full("")}, ""},
		{[]operator.BackupFile{full(old), full(current), full("/tmp/once.kwb")}, current},
		{[]operator.BackupFile{full("/tmp/once.kwb"), continuous}, "s3://bucket/keyward"},
		{[]operator.BackupFile{full("/old/a.kwb"), full("/new/a.kwb")}, "/new"},
		{[]operator.BackupFile{full(old), full("/not/mounted")}, "/not/mounted"},
	} {
		if got := lastDestination(c.files); got != c.want {
			t.Errorf("%v: got %q, want %q", c.files, got, c.want)
		}
	}
}
