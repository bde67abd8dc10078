//go:build long

package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"golang.org/x/sync/errgroup"

	"keyward/internal/command/drill"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/services/network/ec2client"
)

// TestLongLists examines and drills an account whose lists have several pages.
func TestLongLists(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	stores, err := i.KMS().DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})
	if err != nil {
		t.Fatal(err)
	}
	store := stores.CustomKeyStores[0]
	createKeys(t, i, 2, kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: store.CustomKeyStoreId})
	others := createKeys(t, i, 1001, kms.CreateKeyInput{})
	t.Run("the doctor describes no key", func(t *testing.T) { describesNoKey(t, i) })
	t.Run("a drill sees the last key", func(t *testing.T) { seesKey(t, i, slices.Max(others)) })
	t.Run("a drill sees the last cluster", func(t *testing.T) { seesLastCluster(t, i) })
	t.Run("network interfaces", func(t *testing.T) { allInterfaces(t, i) })
}

// createKeys returns the IDs of n new keys.
func createKeys(t *testing.T, i *keywardtest.Installation, n int, in kms.CreateKeyInput) []string {
	t.Helper()
	ids, client := make([]string, n), i.KMS()
	var calls errgroup.Group
	calls.SetLimit(16)
	for at := range ids {
		calls.Go(func() error {
			made, err := client.CreateKey(t.Context(), &in)
			if err == nil {
				ids[at] = *made.KeyMetadata.KeyId
			}
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatal(err)
	}
	return ids
}

func describesNoKey(t *testing.T, i *keywardtest.Installation) {
	target, err := url.Parse(*i.Config().BaseEndpoint)
	if err != nil {
		t.Fatal(err)
	}
	var described atomic.Int64
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") == "TrentService.DescribeKey" {
			described.Add(1)
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	_, restricted := user(t, i, "restricted", fmt.Sprintf(everythingBut, "keyward:*"))
	_, blind := user(t, i, "blind", fmt.Sprintf(everythingBut, "kms:DescribeKey"))
	_, unlisted := user(t, i, "unlisted", fmt.Sprintf(everythingBut, "kms:ListKeys"))
	for want, variables := range map[string][]string{
		"2 KMS keys": restricted, "1003 of the account's KMS keys could not be described": blind, "no permission for kms:ListKeys": unlisted,
	} {
		k, _ := examine(t, i, append(variables, "AWS_ENDPOINT_URL="+proxy.URL)...)
		keys := k.Links[slices.IndexFunc(k.Links, func(l diagnosis.Link) bool { return l.Name == diagnosis.LinkKeys })]
		if got := fmt.Sprint(keys, k.Unknown); !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
	if n := described.Load(); n > 0 {
		t.Errorf("%d calls of DescribeKey", n)
	}
}

// seesKey checks that a drill does not move the clock past the deletion of a key.
func seesKey(t *testing.T, i *keywardtest.Installation, id string) {
	if _, err := i.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &id, PendingWindowInDays: aws.Int32(7)}); err != nil {
		t.Fatal(err)
	}
	if out := i.Shell(t.TempDir(), "keyward drill start orphans 2>&1 || echo refused", ""); !strings.Contains(out, id) || !strings.Contains(out, "refused") {
		t.Errorf("the drill does not refuse because of key %s: %s", id, out)
	}
}

// seesLastCluster checks that a drill records a cluster that was there before it, which it must not delete afterwards.
func seesLastCluster(t *testing.T, i *keywardtest.Installation) {
	client := i.CloudHSM()
	var backup hsmtypes.Backup
	i.Await("a backup", func() bool {
		page, err := client.DescribeBackups(t.Context(), &cloudhsmv2.DescribeBackupsInput{Filters: map[string][]string{"states": {"READY"}}})
		if err != nil {
			t.Fatal(err)
		}
		backup = append(page.Backups, hsmtypes.Backup{})[0]
		return backup.BackupId != nil
	})
	made, err := client.CreateCluster(t.Context(), &cloudhsmv2.CreateClusterInput{
		HsmType: backup.HsmType, Mode: backup.Mode, SourceBackupId: backup.BackupId, SubnetIds: []string{firstSubnet(t, i)},
	})
	if err != nil {
		t.Fatal(err)
	}
	id := *made.Cluster.ClusterId
	i.Await("the new cluster", func() bool {
		page, err := client.DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {id}}})
		return err == nil && page.Clusters[0].State == hsmtypes.ClusterStateActive
	})
	config := i.DrillConfig()
	config.APIOptions = append(config.APIOptions, keywardtest.OneClusterPerPage)
	site, err := drill.Open(drill.Config{AWS: config, Data: i.Data, Program: i.Binary})
	if err != nil {
		t.Fatal(err)
	}
	if err := site.Record(t.Context()); err != nil || !slices.Contains(site.Before.Clusters, id) {
		t.Errorf("%s is not among %v: %v", id, site.Before.Clusters, err)
	}
}

func firstSubnet(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	var found struct {
		IDs []string `xml:"subnetSet>item>subnetId"`
	}
	if err := ec2client.New(i.Config()).Call(t.Context(), "DescribeSubnets", nil, &found); err != nil {
		t.Fatal(err)
	}
	return found.IDs[0]
}

func allInterfaces(t *testing.T, i *keywardtest.Installation) {
	const count = 11
	client, subnet := ec2client.New(i.Config()), firstSubnet(t, i)
	for range count {
		if err := client.Call(t.Context(), "CreateNetworkInterface", ec2client.Parameters{"SubnetId": subnet, "Description": "many"}, nil); err != nil {
			t.Fatal(err)
		}
	}
	var found struct {
		IDs []string `xml:"networkInterfaceSet>item>networkInterfaceId"`
	}
	in := ec2client.Parameters{"Filter.1.Name": "description", "Filter.1.Value.1": "many", "MaxResults": "5"}
	if err := client.Call(t.Context(), "DescribeNetworkInterfaces", in, &found); err != nil || len(found.IDs) != count {
		t.Errorf("%v instead of %d interfaces: %v", found.IDs, count, err)
	}
}
