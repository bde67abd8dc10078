//go:build long

package releases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest"
)

// results is what a release returned, in results.json.
type results struct {
	Calls   []call
	Shell   []command
	Scripts []script          `json:",omitempty"`
	Files   map[string]string `json:",omitempty"` // by name; scripts run in a directory with these files
	SignsIn bool              `json:",omitempty"` // people sign in at the provider of startProvider
	Restore restore
	Refill  restore        `json:",omitzero"` // a cluster without HSMs
	Lists   map[string]any // see readLists

	Deferred []deferredUse `json:",omitempty"`

	provider *provider
}

// call is an API call with its answer: members of the output, or an error code.
type call struct {
	Name      string
	Region    string   `json:",omitempty"` // the administrator's if empty
	AccessKey []string `json:",omitempty"` // ID and secret; the administrator's if empty
	Operation string
	Input     any
	Want      any    `json:",omitempty"`
	Error     string `json:",omitempty"`
}

// command is a command of cloudhsm-cli, and a part of its output.
type command struct {
	Cluster, Role, PIN, Command, Want string

	Data any `json:",omitempty"` // members of "data" in the output
}

// script has other commands of keyward, and a part of their output.
type script struct{ Script, Want string }

// restore is a command for a cluster that first needs an HSM. With Backup, the cluster is created from that backup of a deleted one.
type restore struct {
	Backup string
	CA     string // the certificate of the customer's CA
	command
}

// check repeats the calls and commands on the running installation, and compares the results.
func (r *results) check(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	r.checkCalls(t, i)
	for _, s := range r.Scripts {
		s.check(t, i, r)
	}
	if r.SignsIn {
		r.provider.check(t, i)
	}
	for _, c := range r.Shell {
		c.check(t, i, "")
	}
	lists, err := readLists(t.Context(), i.Config())
	if err != nil {
		t.Fatal(err)
	}
	for name, saved := range r.Lists {
		if !includes(lists[name], saved) {
			t.Errorf("%s: %v\nwas: %v", name, lists[name], saved)
		}
	}
	for _, cluster := range []restore{r.Restore, r.Refill} {
		if cluster.Command != "" {
			cluster.check(t, i)
		}
	}
}

func (r *results) checkCalls(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	for _, c := range r.Calls {
		out, err := c.do(t.Context(), i.Config())
		var refused smithy.APIError
		switch {
		case errors.As(err, &refused) && refused.ErrorCode() == c.Error:
		case err != nil || c.Error != "" || !includes(out, c.Want):
			t.Errorf("%s with %s: %v, %v", c.Operation, c.Name, out, err)
		}
	}
}

// writeFiles returns a new directory with the saved files.
func (r *results) writeFiles(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, content := range r.Files {
		write(t, filepath.Join(dir, name), []byte(content))
	}
	return dir
}

// check runs the script among the saved files.
func (s script) check(t *testing.T, i *keywardtest.Installation, saved *results) {
	t.Helper()
	if out := i.Shell(saved.writeFiles(t), s.Script, ""); !strings.Contains(out, s.Want) {
		t.Errorf("%s: %q is not in:\n%s", s.Script, s.Want, out)
	}
}

// do performs the call with the SDK's client that has the operation.
func (c call) do(ctx context.Context, config aws.Config) (out map[string]any, err error) {
	if c.Region != "" {
		config.Region = c.Region
	}
	if c.AccessKey != nil {
		config.Credentials = credentials.NewStaticCredentialsProvider(c.AccessKey[0], c.AccessKey[1], "")
	}
	clients := []any{
		kms.NewFromConfig(config), cloudhsmv2.NewFromConfig(config), iam.NewFromConfig(config), sts.NewFromConfig(config),
	}
	if service, operation, _ := strings.Cut(c.Operation, ":"); service == "organizations" { // IAM has the same names
		clients, c.Operation = []any{organizations.NewFromConfig(config)}, operation
	}
	for _, client := range clients {
		method := reflect.ValueOf(client).MethodByName(c.Operation)
		if !method.IsValid() {
			continue
		}
		in := reflect.New(method.Type().In(1).Elem())
		if err := convert(c.Input, in.Interface()); err != nil {
			return nil, err
		}
		answer := method.Call([]reflect.Value{reflect.ValueOf(ctx), in})
		if err, failed := answer[1].Interface().(error); failed {
			return nil, err
		}
		err := convert(answer[0].Interface(), &out)
		return out, err
	}
	return nil, fmt.Errorf("no client has the operation %s", c.Operation)
}

// convert copies a value into one of another type with the same members.
func convert(from, to any) error {
	text, err := json.Marshal(from)
	if err == nil {
		err = json.Unmarshal(text, to)
	}
	return err
}

// check runs the command. flags come before it.
func (c command) check(t *testing.T, i *keywardtest.Installation, flags string) {
	t.Helper()
	out := i.Shell(t.TempDir(), fmt.Sprintf("CLOUDHSM_ROLE=%s CLOUDHSM_PIN=%s keyward cloudhsm-cli --cluster-id %s %s %s 2>&1 || :",
		c.Role, c.PIN, c.Cluster, flags, c.Command), "")
	var answer struct{ Data any }
	_ = json.Unmarshal([]byte(out), &answer) // without JSON, Data does not match
	if !strings.Contains(out, c.Want) || !includes(answer.Data, c.Data) {
		t.Errorf("cloudhsm-cli %s as %s: %s", c.Command, c.PIN, out)
	}
}

// check creates the HSM and runs the command.
func (r restore) check(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	hsms := i.CloudHSM()
	all, err := hsms.DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{})
	if err != nil {
		t.Fatal(err)
	}
	var zone string
	var subnets []string
	for name, subnet := range all.Clusters[0].SubnetMapping {
		zone, subnets = name, append(subnets, subnet)
	}
	if r.Backup != "" {
		made, err := hsms.CreateCluster(t.Context(), &cloudhsmv2.CreateClusterInput{
			HsmType: aws.String("hsm2m.medium"), Mode: types.ClusterModeFips, SubnetIds: subnets, SourceBackupId: &r.Backup,
		})
		if err != nil {
			t.Fatal(err)
		}
		r.Cluster = *made.Cluster.ClusterId
	}
	cluster := func() types.Cluster {
		found, err := hsms.DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {r.Cluster}}})
		if err != nil {
			t.Fatal(err)
		}
		return found.Clusters[0]
	}
	i.Await("the cluster", func() bool { return cluster().State != types.ClusterStateCreateInProgress })
	if _, err := hsms.CreateHsm(t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: &r.Cluster, AvailabilityZone: &zone}); err != nil {
		t.Fatal(err)
	}
	i.Await("the HSM", func() bool { return cluster().Hsms[0].State != types.HsmStateCreateInProgress })
	ca := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(ca, []byte(r.CA), 0o600); err != nil {
		t.Fatal(err)
	}
	r.command.check(t, i, "--hsm-ca-cert "+ca)
}
