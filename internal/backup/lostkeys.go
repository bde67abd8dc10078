package backup

import (
	"context"
	"slices"

	"keyward/internal/backup/lastcopy"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

// Inherited are the problems that a faithful backup shares with its installation. One account can
// cause them, so they must not keep the file from counting for all others.
type Inherited struct {
	// LostKeys are the KMS keys whose clusters are gone, or lack their key material.
	LostKeys []Fault
	// Obstacles keep intact key material from being used, such as a wrong password of kmsuser.
	Obstacles []Fault
}

// Notes returns a warning for each problem, up to a limit for each kind.
func (i Inherited) Notes() (notes []Note) {
	notes = slices.Concat(faultNotes(i.LostKeys), faultNotes(i.Obstacles))
	if len(notes) > 0 {
		notes = append(notes, notef("These problems are the installation's, and not the backup's. "+
			"For the repair steps, run keyward doctor --all"))
	}
	return notes
}

func faultNotes(faults []Fault) (notes []Note) {
	const maxNamed = 20

	for _, f := range faults[:min(len(faults), maxNamed)] {
		notes = append(notes, Note{Text: terminal.Visible(f.String()), Warning: true})
	}
	if more := len(faults) - maxNamed; more > 0 {
		notes = append(notes, notef("and %s more; keyward admin restore --check --json FILE lists all",
			terminal.Thousands(more)))
	}
	return notes
}

func lostKey(name, keyARN, cluster string) Fault {
	return Fault{Name: name, What: "its key material is no longer in " + cluster, Key: keyARN}
}

// takeInventory reads the copy of a database without corrupted records.
func (w *writer) takeInventory(ctx context.Context, store cloudhsm.Store, root *rootkey.Ring) (err error) {
	w.inventory, err = lastcopy.ReadInventory(sqlstore.WithoutChecks(ctx), store, root)

	for _, k := range w.lostKeys() {
		w.LostKeys = append(w.LostKeys, lostKey(k.Name(), k.ARN, k.ClusterID))
	}
	return err
}

// lostKeys omits the keys of clusters that could not be backed up, which may still have them.
func (w *writer) lostKeys() []lastcopy.Key {
	return slices.DeleteFunc(slices.Clone(w.inventory.Keys), func(k lastcopy.Key) bool {
		return !k.Lost || hasGap(w.Gaps, k.ClusterID)
	})
}

func hasGap(gaps []Gap, cluster string) bool {
	return slices.ContainsFunc(gaps, func(g Gap) bool { return g.ClusterID == cluster })
}

// describeLosses summarizes the lost keys for the doctor and the metrics.
func (w *writer) describeLosses() (losses []operator.AccountLoss) {
	for _, k := range w.lostKeys() {
		n := slices.IndexFunc(losses, func(l operator.AccountLoss) bool { return *l.AccountId == k.Account })
		if n < 0 {
			n = len(losses)
			losses = append(losses, operator.AccountLoss{AccountId: &k.Account, Count: new(int64)})
		}

		loss := &losses[n]
		*loss.Count++
		if len(loss.KeyArns) < operator.MaxNamedLostKeys {
			loss.KeyArns = append(loss.KeyArns, k.ARN)
		}
	}
	return losses[:min(len(losses), operator.MaxAccountLosses)]
}
