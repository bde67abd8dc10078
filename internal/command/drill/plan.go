package drill

import (
	"context"
	"slices"
	"strings"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// examination has what drills need of a report of the doctor, as DiagnoseKeyStore returns it.
type examination struct {
	KeyStores []struct {
		Findings []finding
		Repair   []step // for all findings together
	}
}

type finding struct {
	Id     string
	Repair []step // for this finding alone
}

type step struct {
	Command string
	Deletes bool
	Calls   []call
}

// call is a call of a repair or a cause. See diagnosis.Call.
type call struct {
	Operation string
	Input     input
}

// input has the members of all inputs.
type input struct {
	ClusterId, AvailabilityZone, SourceBackupId, BackupId, Password, Filter string

	SubnetIds, Args []string
	EveryHsm        bool
}

func (s *Site) diagnose(ctx context.Context) (d examination, err error) {
	store, err := s.settled(ctx)
	if err != nil {
		return d, err
	}
	if err := s.settleCluster(ctx); err != nil {
		return d, err
	}
	return d, s.operator.Call(ctx, "DiagnoseKeyStore", &operator.DiagnoseKeyStoreInput{CustomKeyStoreId: store.CustomKeyStoreId}, &d)
}

// finds returns a function that reports a problem as long as the doctor has a finding.
func finds(id, problem string) func(context.Context, *Site) (string, error) {
	return func(ctx context.Context, s *Site) (string, error) {
		d, err := s.diagnose(ctx)
		if err != nil || !slices.ContainsFunc(d.KeyStores[0].Findings, func(f finding) bool { return f.Id == id }) {
			return "", err
		}
		return problem, nil
	}
}

// plan returns the next calls with which the doctor repairs the key store. It ignores findings that are older than the drill: material of
// deleted keys, unless that is part of the drill, keys that had lost their material before, trust anchors that end soon, and failed calls
// of clients. The calls delete nothing but the first, and locked HSMs that they have replaced.
func (s *Site) plan(ctx context.Context, deleteOrphans bool) (all []call, err error) {
	d, err := s.diagnose(ctx)
	if err != nil {
		return nil, err
	}
	lost, err := s.lostMaterial(ctx)
	if err != nil {
		return nil, err
	}
	found, steps := d.KeyStores[0].Findings, d.KeyStores[0].Repair
	ours := slices.DeleteFunc(slices.Clone(found), func(f finding) bool {
		return f.Id == "orphans" && !deleteOrphans || f.Id == "material-deleted" && !lost || f.Id == "expiring-anchor" || f.Id == "fork" || strings.HasPrefix(f.Id, "calls-")
	})
	if len(ours) == 0 {
		return nil, nil
	}
	if len(ours) < len(found) {
		steps = ours[0].Repair // the next plan is for the others
	}
	for _, one := range steps {
		switch args := one.procedure(); {
		case args != nil && (deleteOrphans || args[0] != diagnosis.ProcedureDeleteOrphans):
			all = append(all, call{keyStoreCommand, input{Args: args}})
		case !one.Deletes:
			all = append(all, one.Calls...)
		}
	}
	return all, nil
}
