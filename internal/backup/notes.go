package backup

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/terminal"
)

// UndoneByRestore lists what every restore undoes.
const UndoneByRestore = `A restore undoes every change since the backup:
  - Keys that were disabled, scheduled for deletion or deleted return to their earlier state, as does deleted imported key material.
  - Keys and key material that were created or rotated since then are missing, unless you add them from a later backup with
    keyward admin restore-keys --missing.
  - Access keys, grants and permissions that were revoked are valid again.
  - HSM users, passwords and keys revert to the time of the backup.
  - Seals that were removed can still unlock the backup, and seals that were added are missing.
  - The root key reverts to the one in the backup: if it was rotated since then, rotate it again.
`

// RevokeAgain follows the list of revocations after a restore.
const RevokeAgain = "Revoke this access again before you let clients connect."

// Note is something that the operator should know about a restore. Its text is safe to print.
type Note struct {
	Text    string
	Warning bool
}

func (n Note) String() string {
	if n.Warning {
		return "warning: " + n.Text
	}
	return n.Text
}

func notef(format string, args ...any) Note { return Note{Text: fmt.Sprintf(format, args...)} }

func warningNotes(warnings []error) (notes []Note) {
	for _, err := range warnings {
		notes = append(notes, Note{Text: terminal.Visible(err.Error()), Warning: true})
	}
	return notes
}

// Notes describes how the installation differs from the original, and what it lacks. data is its
// directory, or "" for nodes. The seals, the settings and LeftBehind are left to the caller, because
// their remedies depend on the command.
func (r Restored) Notes(data string) []Note {
	notes := []Note{notef("This copy contains the original installation's root key. " +
		"It can decrypt that installation's existing backups,\n" +
		"and future ones until you rotate the root key there. " +
		"Protect it like the original. If it is only a test, delete it afterwards.")}

	return slices.Concat(
		notes,
		r.keyNotes(),
		r.keyStoreNotes(),
		r.hsmNotes(data),
		warningNotes(r.Warnings),
		warningNotes(r.Undone.Warnings),
		warningNotes(r.Borrowed.Warnings()),
		eventNotes(r.History, r.EventsSince),
		GapNotes(r.Gaps, "keep the cluster's HSM disks, which may contain the only copies"),
		OmissionNotes(r.Omitted, "an older backup may contain it"),
	)
}

// Incomplete reports whether the backup lacked keys or files of the original.
func (r Restored) Incomplete() bool { return len(r.Gaps) > 0 || len(r.Omitted) > 0 }

// Notes describes the keys, cluster backups and audit events that a restore of the file would lack.
func (r *Report) Notes() []Note {
	return slices.Concat(r.Inherited.Notes(), warningNotes(r.Borrowed.Warnings()), eventNotes(r.History, r.EventsSince))
}

// keyNotes names the keys and secrets that do not work in the restored installation.
func (r Restored) keyNotes() []Note {
	if r.Keys == nil {
		return nil
	}

	notes := faultNotes(r.Keys.Faults)
	if len(notes) > 0 {
		notes = append(notes, notef("The other keys work. Keep the older backups, and run keyward doctor --all "+
			"for the repair steps."))
	}
	return append(notes, r.Keys.Inherited.Notes()...)
}

// DescribeRevocations returns lines that are safe to print, or "" if no revoked access is known to return.
func (u Undone) DescribeRevocations() string {
	if len(u.Revocations) == 0 {
		return ""
	}

	var text strings.Builder
	text.WriteString("The restore brings back access that was revoked after the backup, according to " +
		terminal.Visible(strings.Join(u.Sources, " and ")) + ":\n")
	for _, revocation := range u.Revocations {
		text.WriteString("  " + terminal.Visible(revocation.String()) + "\n")
	}
	return text.String()
}

// DescribeUncompared returns a warning that is safe to print, or "" if all newer data was compared.
func (u Undone) DescribeUncompared() string {
	if len(u.Uncompared) == 0 {
		return ""
	}

	names := terminal.Visible(u.Uncompared[0])
	if more := len(u.Uncompared) - 1; more > 0 {
		names += " and " + terminal.Thousands(more) + " more"
	}
	return "the backup could not be compared with " + names + ", so revoked access may return unnoticed"
}

func (r Restored) keyStoreNotes() (notes []Note) {
	for _, s := range r.Unusable {
		text := fmt.Sprintf("the key store %s with %d KMS keys is disconnected, because its cluster needs new HSMs. "+
			"Start nodes with --hsms DIR, then run\n"+
			"  aws cloudhsmv2 create-hsm --cluster-id %s --availability-zone ZONE # for two zones\n"+
			"  aws kms connect-custom-key-store --custom-key-store-id %s",
			terminal.Visible(s.StoreName), s.Keys, s.ClusterID, s.StoreID)
		notes = append(notes, Note{Text: text, Warning: true})
	}

	for _, s := range r.External {
		notes = append(notes, notef("the key store %s needs its proxy at %s and its external keys.\n"+
			"keyward needs the original installation's --xks-route and --xks-ca settings, if any.\n"+
			"If the proxy's access key ID is no longer %s, update it with aws kms update-custom-key-store",
			terminal.Visible(s.Name), terminal.Visible(s.Proxy.Endpoint), terminal.Visible(s.Proxy.AccessKeyID)))
	}
	return notes
}

// hsmNotes says how the new HSMs differ from the original's.
func (r Restored) hsmNotes(data string) (notes []Note) {
	if r.HasClusters {
		notes = append(notes, notef("the restore unlocked any HSM users that were locked out by failed logins: "+
			"change their passwords if they were under attack"))
	}

	if r.HasHsmLogs {
		where := filepath.Join(data, HsmLogsDir)
		if data == "" {
			where = "the backup file: keep a renamed copy, and restore it with --data DIR to read the logs"
		}
		notes = append(notes,
			notef("the new HSMs start with empty audit logs; the earlier logs are in %s", terminal.Visible(where)))
	}
	return notes
}

// eventNotes says which audit events a continuous backup has been given, or a full one lacks.
func eventNotes(history *History, since time.Time) (notes []Note) {
	if !since.IsZero() {
		notes = append(notes, notef("This backup lacks the audit events before %s, because of its size limit "+
			"or --event-days. Look for them in the original's log files or in an older backup.", terminal.Minute(since)))
	}

	if history != nil {
		notes = append(notes, warningNotes(history.Warnings)...)
		notes = append(notes, Note{Text: terminal.Visible(history.String())})
	}
	return notes
}

// GapNotes returns a warning with the advice for each gap of a file.
func GapNotes(gaps []Gap, advice string) (notes []Note) {
	for _, g := range gaps {
		what := "the cluster's keys are not in the file"
		if g.Since != nil {
			what = "keys that were created after " + terminal.Minute(*g.Since) + " are not in the file"
		}

		text := fmt.Sprintf("no HSM in %s could create a cluster backup, so %s; %s",
			terminal.Visible(g.ClusterID), what, advice)
		notes = append(notes, Note{Text: text, Warning: true})
	}
	return notes
}

// OmissionNotes is like GapNotes, for the files that a backup could not read.
func OmissionNotes(omitted []Omission, advice string) (notes []Note) {
	for _, o := range omitted {
		notes = append(notes, Note{Text: terminal.Visible(o.String()) + "; " + advice, Warning: true})
	}
	return notes
}

// RestoreHint returns what to do if a file could not be restored or checked, or "".
func RestoreHint(file string, err error) string {
	switch {
	case errors.Is(err, ErrEventsDamaged):
		return "use another copy of the file, or skip the audit events by rerunning the command with --without-events"
	case mayHaveEarlierVersion(file, err):
		return EarlierVersionHint
	case errors.Is(err, backupfile.ErrDamaged):
		return "look for another copy of this file; an older backup is the last resort, because it lacks newer keys"
	default:
		return ""
	}
}
