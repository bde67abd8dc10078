package identity

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"keyward/internal/base/fault"
)

// Credentials are cached with their principals until one of the records changes that they were made of. A record is named by its ID or ARN,
// which is the reference in Tx.Replaces. everything stands for all records.
const everything = ""

// maxNamed limits the names of one change. A longer list would take more time than to read the credentials again.
const maxNamed = 100

// recorder is a Reader that notes the records behind a principal.
type recorder struct {
	Reader
	names   []string
	failure error // of the store
}

// check notes an error that may be an outage, and returns it.
func (r *recorder) check(err error) error {
	if err != nil && !errors.Is(err, fault.ErrNotFound) && !errors.Is(err, fault.ErrNoProof) {
		r.failure = err
	}
	return err
}

func (r *recorder) Organization(ctx context.Context) (string, error) {
	path, err := r.Reader.Organization(ctx)
	return path, r.check(err)
}

func (r *recorder) Targets(ctx context.Context) ([]*Target, error) {
	all, err := r.Reader.Targets(ctx)
	return all, r.check(err)
}

func (r *recorder) ControlPolicies(ctx context.Context) ([]*ControlPolicy, error) {
	all, err := r.Reader.ControlPolicies(ctx)
	return all, r.check(err)
}

func (r *recorder) AccessKey(ctx context.Context, id string) (*AccessKey, error) {
	r.names = append(r.names, id)
	k, err := r.Reader.AccessKey(ctx, id)
	return k, r.check(err)
}

func (r *recorder) Session(ctx context.Context, id string) (*Session, error) {
	r.names = append(r.names, id)
	s, err := r.Reader.Session(ctx, id)
	return s, r.check(err)
}

func (r *recorder) EntityByID(ctx context.Context, id string) (*Entity, error) {
	r.names = append(r.names, id)
	e, err := r.Reader.EntityByID(ctx, id)
	return e, r.check(err)
}

func (r *recorder) Entity(ctx context.Context, account string, kind Kind, name string) (*Entity, error) {
	e, err := r.Reader.Entity(ctx, account, kind, name)
	if err == nil {
		r.names = append(r.names, e.ID)
	}
	return e, r.check(err)
}

func (r *recorder) Policy(ctx context.Context, account, name string) (*ManagedPolicy, error) {
	p, err := r.Reader.Policy(ctx, account, name)
	if err == nil {
		r.names = append(r.names, p.ARN())
	}
	return p, r.check(err)
}

// tracked is a Tx that notes the records that it changes. New ones belong to them, because Service.Name and UniqueID also cache that
// something does not exist. It does not embed Tx, so that no new method is forgotten here.
type tracked struct {
	Reader  // of tx
	tx      Tx
	changed map[string]bool
}

// names returns the names of the changed records.
func (t tracked) names() []string {
	if t.changed[everything] || len(t.changed) > maxNamed {
		return []string{everything}
	}
	return slices.Sorted(maps.Keys(t.changed))
}

// announce adds the records to the log that other processes follow.
func (t tracked) announce() error {
	for _, name := range t.names() {
		if err := t.tx.Replaces(CacheKind, name); err != nil {
			return err
		}
	}
	return nil
}

// changing notes a record, and returns the Tx that changes it.
func (t tracked) changing(name string) Tx {
	t.changed[name] = true
	return t.tx
}

func (t tracked) InsertAccount(a *Account) error      { return t.changing(a.ID).InsertAccount(a) }
func (t tracked) InsertEntity(e *Entity) error        { return t.changing(e.ID).InsertEntity(e) }
func (t tracked) UpdateEntity(e *Entity) error        { return t.changing(e.ID).UpdateEntity(e) }
func (t tracked) DeleteEntity(e *Entity) error        { return t.changing(e.ID).DeleteEntity(e) }
func (t tracked) InsertPolicy(p *ManagedPolicy) error { return t.changing(p.ARN()).InsertPolicy(p) }
func (t tracked) UpdatePolicy(p *ManagedPolicy) error { return t.changing(p.ARN()).UpdatePolicy(p) }
func (t tracked) DeletePolicy(p *ManagedPolicy) error { return t.changing(p.ARN()).DeletePolicy(p) }
func (t tracked) InsertProvider(p *Provider) error    { return t.changing(p.ARN()).InsertProvider(p) }
func (t tracked) UpdateProvider(p *Provider) error    { return t.changing(p.ARN()).UpdateProvider(p) }
func (t tracked) DeleteProvider(p *Provider) error    { return t.changing(p.ARN()).DeleteProvider(p) }
func (t tracked) InsertAccessKey(k *AccessKey) error {
	return t.changing(k.AccessKeyID).InsertAccessKey(k)
}
func (t tracked) UpdateAccessKey(k *AccessKey) error {
	return t.changing(k.AccessKeyID).UpdateAccessKey(k)
}
func (t tracked) DeleteAccessKey(k *AccessKey) error {
	return t.changing(k.AccessKeyID).DeleteAccessKey(k)
}
func (t tracked) InsertSession(s *Session) error { return t.changing(s.AccessKeyID).InsertSession(s) }
func (t tracked) DeleteSessions(ids []string) error {
	for _, id := range ids {
		t.changed[id] = true
	}
	return t.tx.DeleteSessions(ids)
}
func (t tracked) PutRevocation(r *Revocation) error { return t.changing(r.Account).PutRevocation(r) }
func (t tracked) SetOrganization(path string) error {
	return t.changing(everything).SetOrganization(path)
}

// Every principal has the guardrails of all accounts.

func (t tracked) PutTarget(target *Target) error { return t.changing(everything).PutTarget(target) }
func (t tracked) PutControlPolicy(p *ControlPolicy) error {
	return t.changing(everything).PutControlPolicy(p)
}
func (t tracked) DeleteControlPolicy(id string) error {
	return t.changing(everything).DeleteControlPolicy(id)
}

// No principal depends on these records, but continuous backups must notice their changes.

func (t tracked) SetAlias(account, alias string) error {
	return t.changing(account).SetAlias(account, alias)
}
func (t tracked) InsertInstanceProfile(p *InstanceProfile) error {
	return t.changing(p.ID).InsertInstanceProfile(p)
}
func (t tracked) UpdateInstanceProfile(p *InstanceProfile) error {
	return t.changing(p.ID).UpdateInstanceProfile(p)
}
func (t tracked) DeleteInstanceProfile(p *InstanceProfile) error {
	return t.changing(p.ID).DeleteInstanceProfile(p)
}

// No principal depends on these records.

func (t tracked) LockSessions() ([]*Session, error)     { return t.tx.LockSessions() }
func (t tracked) SignIns(of *Holder) ([]*SignIn, error) { return t.tx.SignIns(of) }
func (t tracked) PutSignIn(s *SignIn) error             { return t.tx.PutSignIn(s) }
func (t tracked) DeleteSignIns(ids ...string) error     { return t.tx.DeleteSignIns(ids...) }
func (t tracked) InsertDeletion(d *Deletion) error      { return t.tx.InsertDeletion(d) }
func (t tracked) NoteKnownSecret(since time.Time) error { return t.tx.NoteKnownSecret(since) }
func (t tracked) Replaces(kind, ref string) error       { return t.tx.Replaces(kind, ref) }
func (t tracked) UpgradeFinished() (bool, error)        { return t.tx.UpgradeFinished() }
