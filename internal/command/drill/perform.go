package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/performer"
	"keyward/internal/operator"
)

// repair is a plan in progress.
type repair struct {
	*Site
	before   types.Cluster // the key store's
	backup   string        // the newest one of this cluster
	password secret.Bytes  // the new one of kmsuser
	cluster  string        // the one that was created
}

// performs maps the operations of plans and causes to functions that perform them and wait for the effect. They complete the
// inputs, which causes leave out, and use package performer for the calls that the doctor makes too.
var performs = map[string]func(context.Context, *repair, input) error{
	"DisconnectCustomKeyStore": func(ctx context.Context, r *repair, _ input) error { return r.disconnect(ctx) },
	"ConnectCustomKeyStore": func(ctx context.Context, r *repair, _ input) error {
		if err := r.connect(ctx); !errors.As(err, new(performer.StateError)) {
			return err
		}
		return nil // the next diagnosis sees the failure
	},
	"UpdateCustomKeyStore": updateStore,
	"CreateHsm": func(ctx context.Context, r *repair, in input) error {
		_, err := r.clusters.createHSM(ctx, in.ClusterId, in.AvailabilityZone)
		return err
	},
	"CreateCluster": func(ctx context.Context, r *repair, in input) (err error) {
		if in.SourceBackupId == "$BACKUP" {
			err = await(ctx, "a backup", stateTimeout, func() (bool, error) {
				b, err := r.clusters.newestBackup(ctx, *r.before.ClusterId)
				in.SourceBackupId = aws.ToString(b.BackupId)
				return in.SourceBackupId != "" && in.SourceBackupId != r.backup, err
			})
			if err != nil {
				return err
			}
		}
		c := diagnosis.AWSCall("cloudhsmv2", "CreateCluster", "HsmType", "hsm2m.medium", "Mode", "FIPS", "SourceBackupId", in.SourceBackupId, "SubnetIds", in.SubnetIds)
		if r.cluster, err = r.create(ctx, c); err != nil {
			return err
		}
		return r.cli.configureShell(ctx, r.cluster)
	},
	"RestoreBackup": func(ctx context.Context, r *repair, in input) error {
		return r.clusters.restoreBackup(ctx, in.BackupId)
	},
	"RestoreKeys": func(ctx context.Context, r *repair, in input) error {
		r.report("CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$ADMIN keyward admin restore-keys --cluster %s", in.ClusterId)
		login := &operator.RestoreKeysInput{ClusterId: &in.ClusterId, Username: aws.String("admin"), Password: aws.String(string(r.cli.admin.Expose()))}
		return r.operator.Call(ctx, "RestoreKeys", login, nil) // the next diagnosis sees keys that remain lost
	},
	"RevokeSecurityGroupIngress":    func(ctx context.Context, r *repair, _ input) error { return r.vpc.cutGroup(ctx, r.before) },
	"AuthorizeSecurityGroupIngress": openGroup("AuthorizeSecurityGroupIngress"),
	"AuthorizeSecurityGroupEgress":  openGroup("AuthorizeSecurityGroupEgress"),
	"user create":                   onKmsuser("user create"),
	"user change-password":          onKmsuser("user change-password"),
	"user delete":                   onKmsuser("user delete"),
	"user change-mfa token-sign":    changeMfa,
	"login":                         logIn,
	"key delete": func(ctx context.Context, r *repair, in input) error {
		return r.cli.mustShell(ctx, in.ClusterId, loginKmsuser(r.password), line{text: "key delete --filter " + in.Filter})
	},
	"DeleteOrphanedKeyMaterial": func(ctx context.Context, r *repair, in input) error {
		r.report("keyward key-store delete-orphans %s --key %s --yes", r.Before.Store, in.KeyArn)
		orphan := &operator.DeleteOrphanedKeyMaterialInput{CustomKeyStoreId: &r.Before.Store, KeyArn: &in.KeyArn}
		return r.operator.Call(ctx, "DeleteOrphanedKeyMaterial", orphan, nil)
	},
}

// updateStore gives the key store the cluster and the password that the input names.
func updateStore(ctx context.Context, r *repair, in input) error {
	members := []any{"CustomKeyStoreId", r.Before.Store}
	if in.CloudHsmClusterId != "" {
		members = append(members, "CloudHsmClusterId", strings.ReplaceAll(in.CloudHsmClusterId, "$CLUSTER", r.cluster))
	}
	if in.KeyStorePassword != "" {
		members = append(members, "KeyStorePassword", terminal.Shell("$PASSWORD"))
	}
	c := diagnosis.AWSCall("kms", "UpdateCustomKeyStore", members...)
	r.Report(c.Command())
	_, err := r.performer().Do(ctx, c, map[string]string{"$PASSWORD": string(r.password.Expose())})
	return err
}

// openGroup returns a function that adds a missing rule to the cluster's security group.
func openGroup(operation string) func(context.Context, *repair, input) error {
	return func(ctx context.Context, r *repair, _ input) error {
		return r.do(ctx, diagnosis.OpenGroup(operation, aws.ToString(r.before.SecurityGroup)))
	}
}

// onKmsuser returns a function with which an administrator changes kmsuser.
func onKmsuser(command string) func(context.Context, *repair, input) error {
	return func(ctx context.Context, r *repair, in input) error {
		l := line{text: command + " --username kmsuser --role crypto-user"}
		if command != "user delete" {
			l.typed = []secret.Bytes{r.password, r.password}
		}
		return r.cli.changeUser(ctx, in.ClusterId, l)
	}
}

// follow performs the calls of a plan or a cause.
func (s *Site) follow(ctx context.Context, plan ...call) (err error) {
	r := &repair{Site: s, password: newPassword()}
	defer r.password.Wipe()
	if r.before, err = s.storeCluster(ctx); err != nil {
		return err
	}
	newest, err := s.clusters.newestBackup(ctx, *r.before.ClusterId)
	if err != nil {
		return err
	}
	r.backup = aws.ToString(newest.BackupId)
	for _, one := range plan {
		switch one.Input.ClusterId {
		case "":
			one.Input.ClusterId = *r.before.ClusterId
		case "$CLUSTER":
			one.Input.ClusterId = r.cluster
		}
		perform := performs[one.Operation]
		if perform == nil {
			return fmt.Errorf("drills do not support the operation %s", one.Operation)
		}
		if err := perform(ctx, r, one.Input); err != nil {
			return err
		}
	}
	return nil
}
