package operator

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/diagnosis"
)

// SelfChecks are the attempts of the installation's processes to unlock the root key as their next start would.
type SelfChecks interface {
	// Own returns the last result of this process.
	Own() diagnosis.Process
	// Last returns the results of the last self-checks, and Repeat those of new ones.
	Last(ctx context.Context) (diagnosis.InstallationFacts, error)
	Repeat(ctx context.Context) (diagnosis.InstallationFacts, error)
	// Production returns the second argument of diagnosis.ExamineProduction.
	Production(ctx context.Context) (diagnosis.ProductionFacts, error)
	// NoteEventsRead is for diagnosis.Setup.
	NoteEventsRead()
	// NoteExportPaused records why an exporter has paused, or with "" that it has resumed.
	NoteExportPaused(reason string)
	// NoteExportGap records that an exporter may have missed events.
	NoteExportGap()
}

// CheckInstallationInput selects further checks.
type CheckInstallationInput struct {
	Production *bool // the points of docs/operations/production.md
}

// CheckInstallationOutput has the doctor's checks of the installation.
type CheckInstallationOutput struct {
	Checks     []diagnosis.Check
	TriedSeals []string // that have just unlocked the root key, such as "1 (key file)"
	OwnerFlags []string // with which a command on the server's host opens the installation
}

// UnmarshalJSON ignores the case of names. The API has the names of the fields, and diagnosis.Check has tags for the doctor's JSON.
func (o *CheckInstallationOutput) UnmarshalJSON(text []byte) error {
	type plain CheckInstallationOutput
	return json.Unmarshal(text, (*plain)(o))
}

func (s *DoctorService) checkInstallation(ctx context.Context, c *operation.Call, in *CheckInstallationInput) (*CheckInstallationOutput, error) {
	facts, err := s.SelfChecks.Repeat(ctx)
	if err != nil {
		return nil, err
	}
	if facts.Exposure, err = s.Exposure.Verify(ctx); err != nil {
		return nil, err
	}
	checks, err := s.checks(ctx, facts)
	if err != nil {
		return nil, err
	}
	further := diagnosis.Remarks(facts)
	if aws.ToBool(in.Production) {
		production, err := s.SelfChecks.Production(ctx)
		if err != nil {
			return nil, err
		}
		production.CallerKey = c.Caller.AccessKeyID
		further = diagnosis.ExamineProduction(facts, production)
	}
	compactKeys, err := s.Keys.Access.Store.CountCompactKeys(ctx)
	if err != nil { // a recommendation must not hide the checks
		s.Log.Warn("the keys with the compact ciphertext format cannot be counted", "error", err)
	}
	further = append(further, diagnosis.RecommendAWSFormat(facts, compactKeys)...)
	out := &CheckInstallationOutput{Checks: append(checks, further...), OwnerFlags: facts.OwnerFlags()}
	for _, seal := range facts.TriedSeals() {
		out.TriedSeals = append(out.TriedSeals, seal.Name)
	}
	return out, nil
}

// lastChecks returns the results of the last self-checks, which only the management account may see.
func (s *DoctorService) lastChecks(ctx context.Context, c *operation.Call) ([]diagnosis.Check, error) {
	if !s.inFirstAccount(c) {
		return nil, nil
	}

	facts, err := s.SelfChecks.Last(ctx)
	if err != nil {
		return nil, err
	}
	return s.checks(ctx, facts)
}

// checkWarnings returns a warning for each check that is at risk.
func checkWarnings(checks []diagnosis.Check) (all []string) {
	for _, c := range checks {
		if c.State == diagnosis.StateAtRisk {
			all = append(all, c.Warning())
		}
	}
	return all
}

func (s *DoctorService) checks(ctx context.Context, facts diagnosis.InstallationFacts) ([]diagnosis.Check, error) {
	lost, err := s.lossChecks(ctx, shownChanges)
	retention := diagnosis.ExamineRetention(s.retentionFacts(ctx), facts.Backup)
	return slices.Concat(diagnosis.ExamineInstallation(facts), retention, lost), err
}
