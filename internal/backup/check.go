package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/hardening"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/installation"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/sqlstore"
)

// Report is the result of Check.
type Report struct {
	Made     time.Time
	Release  string // that made it, for example "keyward 0.1.0"
	Keys     int
	Open     int // keys that an installation could use after a restore
	Waiting  int // keys without material: it was never imported, or was deleted
	External int // keys of external key stores whose own material opens; their external keys are not in a backup
	Stores   []CheckedStore
	Clusters []CheckedCluster
	Faults   []Fault
	Inherited
	Gaps     []Gap
	Omitted  []Omission
	Events   string // describes the damage that the backup has found among the events
	Undone   Undone
	Settings *Settings // nil if the server ran a release up to 0.6.0
	Damaged  error     // wraps ErrEventsDamaged, or is nil

	ClosedAt string   // the time of the closing in a final backup, and otherwise ""
	History  *History // nil for a full backup
	Borrowed Borrowed

	EventsSince time.Time  // if not zero, this full backup lacks the earlier events
	LeftBehind  LeftBehind // see Restoration.Place
	// Unusable are the earlier full backups beside the file that turned out to be unreadable.
	Unusable []string
}

// Findings describes why the file is corrupted or incomplete. It omits the Inherited problems.
func (r *Report) Findings() []string {
	found := describeProblems(r.Gaps, r.Faults, r.Omitted)
	if r.Events != "" {
		found = append(found, "the backup "+r.Events)
	}
	return found
}

func describeProblems(gaps []Gap, faults []Fault, omitted []Omission) (found []string) {
	for _, gap := range gaps {
		found = append(found, gap.ClusterID+": the backup may lack its newest keys")
	}
	for _, fault := range faults {
		found = append(found, fault.String())
	}
	for _, omission := range omitted {
		found = append(found, omission.String())
	}
	return found
}

// CheckedStore is a key store in a backup.
type CheckedStore struct {
	Name        string
	Endpoint    string // of the proxy; empty unless it is an external key store
	Keys, Found int    // KMS keys, and those whose material is in the backup
}

// Fault is something that is missing or damaged in a backup.
type Fault struct {
	Name string // the ARN of a KMS key with an alias, or another part of the installation
	What string
	Key  string // the ARN, if a backup has found damage in a KMS key
}

func (f Fault) String() string { return f.Name + ": " + f.What }

// Check restores a backup into a temporary directory and opens every key. It restores one HSM of each cluster in memory, so nothing listens
// on any port, and it calls no proxy. It writes neither the root key nor any other secret in clear, because a killed check leaves its directory.
// Restoration.Data only names the directory with the seal.
func Check(ctx context.Context, r Restoration) (result *Report, err error) {
	if err := hardening.Process(); err != nil {
		return nil, err
	}
	file, err := r.Storage.open(ctx, r.File)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return checkFile(ctx, file, r)
}

func checkFile(ctx context.Context, file io.Reader, r Restoration) (*Report, error) {
	defer r.Progress("", 0)
	r.Progress("opening the backup", 0)
	opener, err := r.fileOpener(ctx)
	if err != nil {
		return nil, err
	}
	from, err := openArchive(file, r.File, opener)
	if err != nil {
		return nil, err
	}
	return from.check(ctx, r)
}

// check is Check for an opened file.
func (a *archive) check(ctx context.Context, r Restoration) (result *Report, err error) {
	original, err := r.readOriginal(ctx)
	if err != nil {
		return nil, err
	}
	private, err := newScratch()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, private.remove()) }()
	r.Progress("restoring the database", 0)
	var damaged error
	err = a.extractKeys(ctx, private.dir(), true)
	if err == nil {
		if err = a.extractRest(ctx, r, private.dir(), true); errors.Is(err, ErrEventsDamaged) {
			damaged, err = err, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("restoring %s: %w", r.File, err)
	}
	a.examineNeighbours(ctx, r)
	undone, err := a.compare(ctx, r, original, private.dir())
	if err != nil {
		return nil, err
	}
	if err := a.borrowClusterBackups(ctx, r, private.dir()); err != nil {
		return nil, fmt.Errorf("restoring %s: %w", r.File, err)
	}
	if !r.WithoutEvents && damaged == nil {
		a.borrowEvents(ctx, r, private.dir(), true)
	}
	i, err := a.openDatabase(ctx, private.dir())
	if err != nil {
		return nil, fmt.Errorf("restoring %s: %w", r.File, err)
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	if err := a.requireLastingOpener(ctx, i, r.Seal); err != nil {
		return nil, err
	}

	report, err := a.checkKeys(ctx, i, r.Progress)
	if err != nil {
		return nil, err
	}
	report.Damaged = damaged
	report.Undone = undone
	return report, nil
}

// checkKeys opens every key and secret in the file's database.
func (a *archive) checkKeys(
	ctx context.Context, i *installation.Installation, progress func(string, time.Duration),
) (*Report, error) {
	c := checker{
		Report: Report{Made: a.made, Release: a.release, Gaps: a.record.Gaps, Events: a.record.Events}, Installation: i,
		records: i.DB.KMS(), material: material.NewDefaultStore(i.Root), stores: make(map[string]*storeCheck), elsewhere: make(map[string]string),
	}
	c.corrupted = a.record.Damaged
	c.Settings = a.record.Settings
	c.Omitted = a.record.Omitted
	c.Borrowed = a.borrowed
	c.History = a.history
	c.EventsSince = a.record.EventsSince
	c.LeftBehind = a.neighbours.leftBehind()
	c.Unusable = a.unusableFiles()
	c.ClosedAt = a.closedSince
	c.addDamagedTables(a.record.Tables)
	if err := c.unlessUnreadable(ctx, c.checkProofs(ctx)); err != nil {
		return nil, err
	}
	return &c.Report, c.run(sqlstore.WithoutChecks(ctx), progress)
}

// checkRestored is checkKeys for a real restore, which must continue whatever the result.
func (a *archive) checkRestored(
	ctx context.Context, i *installation.Installation, progress func(string, time.Duration),
) (report *Report, warning error) {
	err := hardening.Process()
	if err == nil {
		report, err = a.checkKeys(ctx, i, progress)
	}

	if err := errors.Join(err, os.RemoveAll(i.Dir.Path(clusterBackupFile))); err != nil {
		return nil, fmt.Errorf("the keys could not be verified: %w", err)
	}
	return report, nil
}

// clusterBackupFile is the name of a temporary copy beside the database.
const clusterBackupFile = "hsm-backup"

// checker is a check in progress, with a restored database.
type checker struct {
	Report
	*installation.Installation
	records  keys.Store // of DB
	material *material.DefaultStore
	stores   map[string]*storeCheck // by ID
	// elsewhere has a backup in the file for IDs of keys, in hex, that the restored HSMs lack.
	elsewhere map[string]string
	unproved  map[string]bool // ARNs of keys; see checkProofs
	// corrupted is set if records are corrupted. Missing key material may then be the file's fault.
	corrupted bool
}

// storeCheck is a key store with a restored HSM of its cluster, if it has one.
type storeCheck struct {
	CheckedStore
	cluster string
	hsm     *hsmnode.OpenedBackup // nil if the cluster cannot be restored
}

func (c *checker) run(ctx context.Context, progress func(string, time.Duration)) error {
	stores, err := c.DB.KeyStores().AllKeyStores(ctx)
	if errors.Is(err, fault.ErrDamaged) { // checkProofs has reported the row that cannot be decoded
		stores, err = fault.SkipCorrupted(c.DB.KeyStores().AllKeyStores(sqlstore.WithChecks(ctx)))
	}
	if err := c.unlessUnreadable(ctx, errors.Join(err, c.openSecrets(ctx, stores), c.proveIdentities(ctx))); err != nil {
		return err
	}
	c.openStores(stores)
	progress("restoring an HSM of each cluster", 0)
	if err := c.unlessUnreadable(ctx, c.openClusters(ctx, stores)); err != nil {
		return err
	}
	progress("decrypting the keys", 0)
	c.corrupted = c.corrupted || len(c.Faults) > 0
	if err := c.unlessUnreadable(ctx, c.openKeys(ctx)); err != nil {
		return err
	}
	for _, s := range stores {
		c.Stores = append(c.Stores, c.stores[s.ID].CheckedStore)
	}
	return nil
}

func (c *checker) addFault(name, what string) {
	c.Faults = append(c.Faults, Fault{Name: name, What: what})
}

// unlessUnreadable turns an error about records into a fault. The file has been authenticated, so
// they were already unreadable in the installation, and its other keys can still be restored.
func (c *checker) unlessUnreadable(ctx context.Context, err error) error {
	if _, local := errors.AsType[*os.PathError](err); err == nil || local || ctx.Err() != nil {
		return err
	}
	c.addFault("the installation", "some records cannot be read: "+err.Error())
	return nil
}

// openSecrets opens the secrets that an installation reads when it starts, and the secrets of access keys. A start creates missing ones.
func (c *checker) openSecrets(ctx context.Context, stores []*keystore.Record) error {
	// These are opened with their own packages: the first three below, and the shares when an HSM is restored.
	apart := []string{sealedsetting.HSMAuthority, sealedsetting.TrailKey, sealedsetting.RetiredTrailKeys, sealedsetting.ManufacturerShares}
	names := slices.DeleteFunc(sealedsetting.Fixed(), func(name string) bool { return slices.Contains(apart, name) })
	for _, s := range stores {
		names = append(names, sealedsetting.KeyStore(s.Name))
	}
	for _, name := range names {
		sealed, err := c.DB.Setting(ctx, name)
		if errors.Is(err, fault.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		plain, err := c.Root.Open(name, sealed)
		clear(plain)
		if err != nil {
			c.addFault("the installation", "its secret "+name+" cannot be decrypted")
		}
	}
	_, err := cloudhsm.OpenAuthority(ctx, c.DB, c.Root, time.Now)
	if err == nil {
		_, err = cloudtrail.ProvenKeys(ctx, c.DB, c.Root)
	}
	if err != nil {
		c.addFault("the installation", err.Error())
	}
	accessKeys, err := c.DB.AllAccessKeys(ctx)
	for _, k := range accessKeys {
		if k.Check(c.Root) != nil {
			c.addFault("access key "+k.AccessKeyID, "its secret cannot be decrypted")
		}
	}
	return err
}

// openStores lists the key stores, and opens the credentials of external ones.
func (c *checker) openStores(stores []*keystore.Record) {
	for _, s := range stores {
		c.stores[s.ID] = &storeCheck{CheckedStore: CheckedStore{Name: s.Name}, cluster: s.ClusterID}
		if s.Proxy == nil {
			continue
		}
		c.stores[s.ID].Endpoint = s.Proxy.Endpoint
		credential, err := keystore.OpenCredential(c.Root, s)
		credential.Wipe()
		if err != nil {
			c.addFault(s.Name, "the key store cannot call its proxy, because its credential cannot be decrypted")
		}
	}
}

// openClusters restores an HSM of each activated cluster, and logs in to it as the cluster's key store.
func (c *checker) openClusters(ctx context.Context, stores []*keystore.Record) error {
	clusters, err := c.DB.CloudHSM().AllClusters(ctx)
	if err == nil {
		_, err = c.DB.CloudHSM().AllBackups(ctx)
	}
	if errors.Is(err, fault.ErrDamaged) { // checkProofs has reported the row that cannot be decoded
		ctx = sqlstore.WithChecks(ctx)
		clusters, err = fault.SkipCorrupted(c.DB.CloudHSM().AllClusters(ctx))
	}
	if err != nil {
		return err
	}
	for _, cluster := range clusters {
		if !cluster.Serving() {
			continue
		}
		hsm, fault, err := c.restoreHsm(ctx, cluster)
		if err != nil {
			return err
		}
		if hsm == nil {
			if fault != "" {
				c.addFault(cluster.ID, fault)
			}
			continue
		}
		if err := c.countKeys(ctx, cluster, hsm); err != nil {
			return err
		}
		for _, s := range stores {
			if s.ClusterID != cluster.ID {
				continue
			}
			c.stores[s.ID].hsm = hsm
			if err := c.logIn(ctx, hsm, s); err != nil {
				return err
			}
		}
	}
	return nil
}

// restoreHsm restores an HSM in memory, or returns the reason why none can be restored. There is
// no reason if the cluster is empty, because its owner has deleted all HSMs and cluster backups.
func (c *checker) restoreHsm(ctx context.Context, cluster *cloudhsm.Cluster) (_ *hsmnode.OpenedBackup, reason string, err error) {
	path := c.Dir.Path(clusterBackupFile)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, "", err
	}
	err = errors.Join(cloudhsm.CopyLatestBackup(ctx, c.DB.CloudHSM(), cluster, file), file.Close())
	bad, isBad := errors.AsType[*cloudhsm.BadBackup](err)
	switch {
	case errors.Is(err, cloudhsm.ErrNoBackup) && len(cluster.Hsms) == 0:
		return nil, "", nil
	case errors.Is(err, cloudhsm.ErrNoBackup):
		return nil, "the file does not contain a backup of this cluster", nil
	case isBad:
		return nil, "the cluster backup cannot be restored: " + bad.Reason, nil
	case err != nil:
		return nil, "", err
	}
	hsm, err := fleet.OpenBackup(ctx, fleet.Config{Settings: c.DB, PlatformSecret: c.PlatformSecret}, cluster.Mode, path)
	if err != nil {
		return nil, "the cluster backup cannot be restored: " + err.Error(), nil
	}
	return hsm, "", nil
}

// logIn reports why KMS cannot log in as kmsuser.
func (c *checker) logIn(ctx context.Context, hsm *hsmnode.OpenedBackup, s *keystore.Record) error {
	logins, closed := keystore.Logins(c.Root, s)
	if closed != nil {
		c.addFault(s.Name, "the key store will not connect, because its secrets cannot be decrypted")
	}
	cause := "the kmsuser password stored in KMS does not match the one"
	for _, l := range logins {
		err := hsm.Login(ctx, l.User, l.Password)
		l.Password.Wipe()
		switch {
		case hsmproto.IsMFARequired(err):
			cause = "kmsuser has MFA"
		case !hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials):
			return err
		}
	}
	if closed == nil {
		c.Obstacles = append(c.Obstacles, Fault{
			Name: s.Name + " of account " + s.Scope.Account,
			What: "the key store will not connect, because " + cause + " in " + s.ClusterID,
		})
	}
	return nil
}

// openKeys opens all materials of all keys. Parsing private keys takes most of the time, so it uses all CPUs.
func (c *checker) openKeys(ctx context.Context) error {
	all, err := c.DB.AllKeys(ctx)
	if err != nil {
		return err
	}
	results := make([]keyCheck, len(all))
	var next atomic.Int64
	var work sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		work.Go(func() {
			for n := next.Add(1) - 1; n < int64(len(all)) && ctx.Err() == nil; n = next.Add(1) - 1 {
				results[n] = c.openKey(ctx, &all[n])
			}
		})
	}
	work.Wait()
	c.Keys = len(all)
	for n, r := range results {
		switch {
		case r.fault != "":
			c.addKeyFault(ctx, &all[n], r)
		case r.waits:
			c.Waiting++
		case r.store != nil && r.store.Endpoint != "":
			c.External++
		default:
			c.Open++
		}
		if r.store != nil {
			r.store.Keys++
			if r.fault == "" {
				r.store.Found++
			}
		}
	}
	return ctx.Err()
}

// addKeyFault blames the installation only if the file has a current and intact copy of the cluster.
func (c *checker) addKeyFault(ctx context.Context, k *keys.Key, r keyCheck) {
	f := Fault{Name: c.keyName(ctx, k), What: r.fault, Key: k.ARN()}
	list := &c.Faults

	switch {
	case r.cause == corruptedKey || c.corrupted || c.unproved[f.Key] || hasGap(c.Gaps, r.store.cluster):
	case r.cause == absentKey:
		f = lostKey(f.Name, f.Key, r.store.cluster)
		list = &c.LostKeys
	default:
		list = &c.Obstacles
	}

	if r.holder != "" {
		f.What += "; " + r.holder + " in the file has it"
	}
	*list = append(*list, f)
}

// keyName returns the ARN of a key, with an alias if one can be read.
func (c *checker) keyName(ctx context.Context, k *keys.Key) string {
	aliases, err := c.records.Aliases(ctx, k.Scope, k.ID, "", 1)
	if err != nil || len(aliases) == 0 {
		return k.ARN()
	}
	return arn.KeyWithAlias(k.ARN(), aliases[0].Name)
}

// keyCheck is the result for one key.
type keyCheck struct {
	store *storeCheck // nil for the default store
	waits bool        // for an import
	fault string
	cause keyCause
	// holder is another cluster backup in the file that has the key material, or "".
	holder string
}

// keyCause classifies keyCheck.fault.
type keyCause int

const (
	corruptedKey keyCause = iota
	absentKey             // the cluster is gone, or lacks the key material
	alteredKey            // kmsuser has made the key material unusable
)

func (c *checker) openKey(ctx context.Context, listed *keys.Key) (r keyCheck) {
	k, err := c.records.Key(ctx, listed.Scope, listed.ID)
	if err != nil {
		return keyCheck{fault: "its record cannot be read: " + err.Error()}
	}
	switch r.store = c.stores[k.StoreID]; {
	case k.StoreID != "" && r.store == nil:
		r.fault = "its key store " + k.StoreID + " is missing"
	case k.InCluster():
		r.fault, r.cause = r.store.openKey(k)
		r.holder = c.elsewhere[k.Material.BackingKeyID]
	case !k.Material.Present() && k.Imported():
		r.waits = true
	case c.material.Check(k, &k.Material) != nil:
		r.fault = "its key material is missing or corrupted"
	}
	if r.fault != "" {
		return r
	}
	for i := range k.Others {
		m := &k.Others[i]
		expected := m.Present() || !k.Imported()
		if expected && c.material.Check(k, m) != nil {
			r.fault = "its key material " + m.ID + " is missing or corrupted"
		}
	}
	if r.fault == "" && !parses(policy.Resource, k.Policy) {
		r.fault = "its policy is corrupted"
	}
	if r.fault == "" && c.unproved[k.ARN()] {
		r.fault = noProof
	}
	return r
}

// openKey returns the fault of a key of the store, or "".
func (s *storeCheck) openKey(k *keys.Key) (string, keyCause) {
	if s.hsm == nil {
		return "no HSM of " + s.cluster + ", which held its key material, can be restored", absentKey
	}

	id, err := hex.DecodeString(k.Material.BackingKeyID)
	if err == nil {
		err = s.hsm.CheckKey(id)
	}
	_, rejected := errors.AsType[*hsmproto.Error](err)

	name := "its backing key " + k.Material.BackingKeyID
	switch {
	case hsmproto.IsCode(err, hsmproto.CodeKeyNotFound), hsmproto.IsCode(err, hsmproto.CodeNotLoggedIn): // a user without keys can be deleted
		return name + " is not in the backup of " + s.cluster, absentKey
	case rejected, errors.Is(err, hsmnode.ErrNotForEncryption):
		return name + " cannot be used: " + err.Error(), alteredKey
	case err != nil:
		return name + " cannot be used: " + err.Error(), corruptedKey
	default:
		return "", corruptedKey
	}
}
