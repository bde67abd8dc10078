package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// maxNamedFaults limits the faults that the doctor names.
const maxNamedFaults = 10

// prove opens the key material and parses the policies in the copy of the database. It sets w.Faults, and reports them to the installation.
// Only Check tries clusters and the installation's secrets.
func (w *writer) prove(ctx context.Context, root *rootkey.Ring) (err error) {
	w.Progress("decrypting the keys", 0)
	if err := hardening.Process(); err != nil {
		return err
	}
	db, release, err := w.openCopy(ctx, root)
	if err != nil {
		return fmt.Errorf("examining the copy of the database: %w", err)
	}
	defer func() { err = errors.Join(err, release()) }()
	c := checker{Installation: &installation.Installation{DB: db, Root: root}, records: db.KMS(), material: material.NewDefaultStore(root)}
	unread := c.ApplyRootKey(ctx)
	if unread == nil {
		unchecked := sqlstore.WithoutChecks(ctx)
		unread = errors.Join(c.checkProofs(ctx), c.proveKeys(unchecked), c.proveIdentities(unchecked))
		unread = errors.Join(unread, w.noteFailedClusters(ctx, db.CloudHSM()), w.warnOfMissingKeys(ctx, db.CloudHSM(), root))
	}
	if unread == nil && len(c.Faults) == 0 {
		unread = w.takeInventory(ctx, db.CloudHSM(), root)
	}
	if unread != nil { // the file is written all the same, because it may have the only copy of other keys
		c.addFault("the installation", "some records cannot be read: "+unread.Error())
	}
	w.record.Lineage, _ = readLineage(ctx, c.Installation, w.record.ID) // without it, readers try the database
	w.record.Lineage.adoptRequest(w.RestoreRequest, root)
	if records, err := c.RecordsFingerprint(ctx); err == nil {
		w.records = records.String()
	}
	w.record.Missing, w.record.Tables = w.Damage.Missing, w.Damage.Others
	c.addDamagedTables(w.record.Tables)
	w.record.Proved = c.DB.DemandsProofs()
	if len(w.Damage.Tables) > 0 {
		w.record.Events = w.Damage.Describe()
		c.addFault("the audit trail", w.record.Events+"; run keyward admin trail repair")
	}
	w.Faults = c.Faults
	if len(w.Faults) > 0 && ctx.Err() == nil {
		if err := w.Call(ctx, "BeginBackup", w.describeFaults(ctx), nil); err != nil {
			w.Warnings = append(w.Warnings, fmt.Errorf("reporting the corruption to the doctor and the alerts: %w", err))
		}
	}
	return ctx.Err()
}

const noProof = "its record failed the integrity check"

// checkProofs adds a fault for each bad row. A bad row of a key is only noted, because the key's other faults say more.
func (c *checker) checkProofs(ctx context.Context) error {
	c.unproved = make(map[string]bool)
	return c.DB.CheckRows(ctx, func(bad sqlstore.BadRow) {
		if !c.DB.DemandsProofs() && !bad.Undecodable {
			return
		}
		if key := bad.KeyARN(); key != "" {
			c.unproved[key] = true
		} else {
			c.addFault(terminal.Visible(bad.String()), noProof)
		}
	})
}

func (c *checker) addDamagedTables(tables []string) {
	for _, table := range tables {
		c.addFault("the table "+table, "it is corrupted or inconsistent with its indexes, "+
			"so some of its records may be missing from the backup")
	}
}

// openCopy opens the copy of the database. If an earlier release runs, it migrates a second copy,
// because that release must be able to restore the file.
func (w *writer) openCopy(ctx context.Context, root *rootkey.Ring) (_ *sqlstore.DB, release func() error, err error) {
	if db, err := sqlite.OpenUnchanged(ctx, w.copyPath()); db != nil || err != nil {
		return db, func() error { return db.Close() }, err
	}
	dir := installation.Dir(w.work.Path(installation.MigratedDir))
	if err := os.Mkdir(string(dir), 0o700); err != nil {
		return nil, nil, err
	}
	if _, err := sqlite.Copy(ctx, w.copyPath(), dir.Path(installation.SQLiteFile), w.EventsSince); err != nil {
		return nil, nil, err
	}
	i, err := installation.OpenCopy(ctx, dir, root)
	if err != nil {
		return nil, nil, err
	}
	return i.DB, func() error { return errors.Join(i.Close(), os.RemoveAll(string(dir))) }, nil
}

// describeFaults describes the first faults for the doctor.
func (w *writer) describeFaults(ctx context.Context) *operator.BeginBackupInput {
	var sentences, arns []string
	for _, f := range w.Faults[:min(len(w.Faults), maxNamedFaults)] {
		sentences, arns = append(sentences, f.Name+": "+f.What), append(arns, f.Key)
	}
	if more := len(w.Faults) - maxNamedFaults; more > 0 {
		sentences = append(sentences, "and "+strconv.Itoa(more)+" more")
	}
	return &operator.BeginBackupInput{Place: new(w.lastComplete(ctx)), Damage: new(strings.Join(sentences, "; ")), DamagedKeys: new(strings.Join(arns, " "))}
}

// lastComplete returns the newest complete file in the backup's place, or a placeholder.
func (w *writer) lastComplete(ctx context.Context) string {
	last := w.own.newest(ctx, w.place, func(f ownFile) bool { return f.complete })
	return cmp.Or(last, "OLDER-BACKUP")
}

// proveKeys reads the keys in one pass, and examines them on all CPUs.
func (c *checker) proveKeys(ctx context.Context) error {
	var found sync.Mutex
	add := func(k *keys.Key, what string) {
		found.Lock()
		defer found.Unlock()
		c.Faults = append(c.Faults, Fault{Name: c.keyName(ctx, k), What: what, Key: k.ARN()})
	}
	queue := make(chan *keys.Key, 256)
	var work sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		work.Go(func() {
			policies := make(soundPolicies)
			for k := range queue {
				if what := c.keyFault(k, policies); what != "" {
					add(k, what)
				}
			}
		})
	}
	err := c.DB.EachKey(ctx, "", func(k sqlstore.FoundKey) {
		if k.Readable {
			queue <- k.Key
		} else {
			add(k.Key, "its record cannot be read")
		}
	})
	close(queue)
	work.Wait()
	slices.SortFunc(c.Faults, func(a, b Fault) int { return cmp.Compare(a.Name, b.Name) })
	return err
}

// keyFault returns the first damage in a key's record, or "".
func (c *checker) keyFault(k *keys.Key, policies soundPolicies) string {
	spec, known := keyspec.Of(k.Spec)
	switch {
	case len(c.material.Damaged(k)) > 0:
		return "its key material is missing or corrupted"
	case !policies.parses(k.Policy):
		return "its policy is corrupted"
	case !known || !spec.Has(k.Usage):
		return "its key spec or key usage is corrupted"
	case c.unproved[k.ARN()]:
		return noProof
	default:
		return ""
	}
}

// soundPolicies has key policies that were parsed already. Most keys share theirs with many others.
type soundPolicies map[string]bool

func (s soundPolicies) parses(document string) bool {
	const limit = 256
	if !s[document] {
		if len(s) >= limit {
			clear(s)
		}
		s[document] = parses(policy.Resource, document)
	}
	return s[document]
}

func parses(kind policy.Kind, document string) bool {
	_, err := policy.Compile(kind, "", []byte(document), nil)
	return err == nil
}

// proveIdentities parses the IAM policies of all accounts, and opens the secrets for their identity providers.
func (c *checker) proveIdentities(ctx context.Context) error {
	store := c.DB.Identity()
	service := identity.New(identity.Config{Store: store, Sealer: c.Root, Now: time.Now})
	accounts, err := store.Accounts(ctx)
	for _, a := range accounts {
		for _, kind := range []identity.Kind{identity.User, identity.Group, identity.Role} {
			entities, unread := store.Entities(ctx, a.ID, kind)
			err = errors.Join(err, unread)
			for _, e := range entities {
				c.proveEntity(e)
			}
		}
		policies, unread := store.Policies(ctx, a.ID)
		err = errors.Join(err, unread)
		for _, p := range policies {
			for _, v := range p.Versions {
				if !parses(policy.Identity, v.Document) {
					c.addFault(p.ARN(), "its version "+v.ID+" is corrupted")
				}
			}
		}
		providers, unread := store.Providers(ctx, a.ID)
		err = errors.Join(err, unread)
		for _, p := range providers {
			plain, closed := service.ClientSecret(p)
			if plain.Wipe(); closed != nil {
				c.addFault("identity provider "+p.URL, "its client secret cannot be decrypted")
			}
		}
	}
	return err
}

func (c *checker) proveEntity(e *identity.Entity) {
	for _, p := range e.Inline {
		if !parses(policy.Identity, p.Document) {
			c.addFault(e.ARN(), "its policy "+p.Name+" is corrupted")
		}
	}
	if e.Kind == identity.Role && !parses(policy.Trust, e.Role.Trust) {
		c.addFault(e.ARN(), "its trust policy is corrupted")
	}
}
