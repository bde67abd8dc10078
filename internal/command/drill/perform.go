package drill

import (
	"context"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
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
	keyStoreCommand: func(ctx context.Context, r *repair, in input) error {
		args := slices.Clone(in.Args)
		if at := slices.Index(args, "$CLUSTER"); at >= 0 {
			args[at] = r.cluster
		}
		return r.cli.runProcedure(ctx, args...)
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
		r.cluster, err = r.create(ctx, c)
		return err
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
	"user change-password":          onKmsuser("user change-password"),
	"user delete":                   onKmsuser("user delete"),
	"user change-mfa token-sign":    changeMfa,
	"login":                         logIn,
	"key delete": func(ctx context.Context, r *repair, in input) error {
		return r.cli.mustShell(ctx, in.ClusterId, loginKmsuser(r.password), line{text: "key delete --filter " + in.Filter})
	},
}

// updateStore gives the key store the new password.
func updateStore(ctx context.Context, r *repair, _ input) error {
	c := diagnosis.AWSCall("kms", "UpdateCustomKeyStore",
		"CustomKeyStoreId", r.Before.Store, "KeyStorePassword", terminal.Shell("$PASSWORD"))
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
		return r.cli.mustShell(ctx, in.ClusterId, r.cli.loginAdmin(), l)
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
