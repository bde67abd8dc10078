package operator

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// RestoreKeysInput selects keys as cloudhsm.KeyChoice does, and has the login of an admin of the cluster's HSMs.
type RestoreKeysInput struct {
	ClusterId *string
	KeyIds    []string
	Labels    []string
	BackupId  *string
	Username  *string
	Password  *string
	DryRun    *bool // only list the keys
	NextToken *string

	AllowDuplicateLabels *bool // also restore keys that make a label ambiguous
	KeepLastAttempt      *bool // see hsmclient.Credentials
}

// RestoreKeysOutput has the keys that one call has dealt with.
type RestoreKeysOutput struct {
	Keys []RestoredKey
	// Forks are backups with keys of programs that the cluster lacks, and that were not chosen.
	Forks []string
	// Held are keys with the chosen labels that the cluster had before the call, at most 250.
	Held []RestoredKey
	// DamagedBackups could not be searched.
	DamagedBackups []string
	NextToken      *string
}

// RestoredKey is a key that the cluster lacked.
type RestoredKey struct {
	KeyId    *string // of the KMS key, if this is its material
	Alias    *string // of that KMS key
	Label    *string
	Owner    *string
	Class    *string
	BackupId *string // from which it was restored, unless there is a Problem
	Problem  *string
	// DuplicateLabel is true if the Problem is that the key would make its label ambiguous. BackupId has the key then.
	DuplicateLabel *bool
}

const (
	restoreBatch = 250 // keys per call; their names fit into its event
	restoreTime  = 2 * time.Minute
)

// restoreKeys inserts lost keys from backups into a running cluster. A token is the number of keys that earlier calls have left lost.
func (s *HSMService) restoreKeys(ctx context.Context, c *operation.Call, in *RestoreKeysInput) (_ *RestoreKeysOutput, err error) {
	left, err := strconv.Atoi(cmp.Or(aws.ToString(in.NextToken), "0"))
	if err != nil || left < 0 {
		return nil, fault.New("ValidationException", "Invalid NextToken.")
	}
	cluster, err := s.runningCluster(ctx, c, *in.ClusterId, "take keys")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, restoreTime)
	defer cancel()
	cluster = s.Clusters.AwaitStart(ctx, cluster)
	client, err := s.logInAsAdmin(ctx, cluster, *in.Username, *in.Password, aws.ToBool(in.KeepLastAttempt))
	if err != nil {
		return nil, err
	}
	defer func() {
		_ = client.Logout(ctx) // closing the connections ends the login, too
		err = errors.Join(err, client.Close())
	}()
	found, err := s.Clusters.LostKeys(ctx, cluster, cloudhsm.KeyChoice{
		KmsKeys: in.KeyIds, Labels: in.Labels, BackupID: aws.ToString(in.BackupId), DuplicateLabels: aws.ToBool(in.AllowDuplicateLabels),
	})
	if err != nil {
		return nil, err
	}
	lost := found.Lost[min(left, len(found.Lost)):]
	batch, dry := lost[:min(restoreBatch, len(lost))], aws.ToBool(in.DryRun)
	if !dry {
		var restored []string
		err := s.Clusters.InsertKeys(ctx, cluster, client, batch, func(k *cloudhsm.LostKey) { restored = append(restored, cmp.Or(k.KmsKey, k.Label)) })
		c.Event.Additional.Add("restoredKeys", restored)
		if err := errors.Join(err, s.Restored(ctx, cluster.ID)); err != nil {
			return nil, hsmFault(err, "Restoring keys in cluster %s was interrupted after %d keys. Run the command again.", cluster.ID, len(restored))
		}
	}
	out := &RestoreKeysOutput{Keys: []RestoredKey{}, Forks: found.Forks, DamagedBackups: found.Damaged}
	for _, k := range batch {
		out.Keys = append(out.Keys, renderLostKey(k))
		if k.Problem != "" || dry {
			left++
		}
	}
	for _, k := range found.Held[:min(restoreBatch, len(found.Held))] {
		out.Held = append(out.Held, RestoredKey{Label: &k.Label, Owner: &k.Owner, Class: &k.Class})
	}
	if len(batch) < len(lost) {
		out.NextToken = aws.String(strconv.Itoa(left))
	}
	return out, nil
}

func renderLostKey(k cloudhsm.LostKey) RestoredKey {
	out := RestoredKey{
		KeyId: operation.Optional(k.KmsKey), Alias: operation.Optional(k.Alias), Label: &k.Label,
		Owner: operation.Optional(k.Owner), Class: operation.Optional(k.Class), Problem: operation.Optional(k.Problem),
	}
	if k.Problem == "" || k.Duplicate {
		out.BackupId = &k.Backups[0].ID
	}
	if k.Duplicate {
		out.DuplicateLabel = &k.Duplicate
	}
	return out
}

// hsmFault returns the exception for HSMs that do not answer.
func hsmFault(cause error, format string, args ...any) error {
	f := fault.New("HsmUnavailableException", format, args...)
	f.Status = 503
	return f.Because(cause)
}

func (s *HSMService) logInAsAdmin(
	ctx context.Context, cluster *cloudhsm.Cluster, user, typed string, keepLastAttempt bool,
) (*hsmclient.Cluster, error) {
	password := secret.FromString(typed)
	defer password.Wipe()
	client, err := s.connect(ctx, cluster)
	if err == nil {
		admin := hsmclient.Credentials{
			User: user, Role: hsmproto.RoleAdmin, Password: password, KeepLastAttempt: keepLastAttempt,
		}
		if _, err = client.Login(ctx, admin); err == nil {
			return client, nil
		}
		err = errors.Join(err, client.Close())
	}
	switch {
	case hsmproto.IsMFARequired(err):
		return nil, fault.New("HsmLoginException", "Admin %s in cluster %s uses MFA, which this command does not "+
			"support. Create an admin without MFA and use it instead.",
			user, cluster.ID)
	case hsmproto.IsCode(err, hsmproto.CodeIncorrectCredentials):
		return nil, fault.New("HsmLoginException", "Cannot log in to cluster %s as %s: "+
			"incorrect admin user name or password. A user is locked out after %d consecutive failed logins.",
			cluster.ID, user, hsmproto.MaxWrongPasswords)
	case hsmproto.IsCode(err, hsmproto.CodeLastAttempt):
		return nil, fault.New("HsmLoginException", "Cannot log in to cluster %s as %s: %s. "+
			"Enter the password at a terminal, or run restore-keys with --password-file FILE.",
			cluster.ID, user, hsmclient.LastAttemptReason)
	case hsmproto.IsCode(err, hsmproto.CodeLocked):
		return nil, fault.New("HsmLoginException", "The admin %s of cluster %s is locked. Another admin can set a new password.", user, cluster.ID)
	}
	return nil, hsmFault(err, "The HSMs in cluster %s are not responding. See the cluster's StateMessage for the cause.", cluster.ID)
}
