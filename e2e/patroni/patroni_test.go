//go:build long

// Package patroni sets up PostgreSQL with automatic failover as docs/high-availability/database-failover.md says, and fails it over under nodes with a grace.
// Its machines also follow docs/high-availability/disaster-recovery-site.md.
package patroni

import (
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/wait"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}

// TestFailovers checks that a switchover, the death of the standby and the death of the primary fail no call, and lose no acknowledged key.
func TestFailovers(t *testing.T) {
	for _, program := range []string{"/usr/bin/patroni", "/usr/bin/etcd", "/usr/lib/postgresql/15/bin/postgres", "systemd-nspawn"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", program)
		}
	}
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	c, proxy := setUpCluster(t), xkstest.Start(t)
	flags := strings.Fields(keywardtest.Blocks(t, page, "flags", "text")[0].Text)
	flags = flags[:slices.Index(flags, "--outage-dir")] // each node gets its own
	nodes := keywardtest.Nodes(t, c.url, 3, keywardtest.Options{
		Args: append(flags, proxy.Flags(t)...), Outages: t.TempDir(), Machines: t.TempDir(),
	})
	l := startLoad(t, nodes, createKeys(t, nodes))

	var dead *machine
	for _, fault := range []struct {
		name  string
		cause func(roles map[string]*machine)
	}{
		{"switchover", func(roles map[string]*machine) { c.switchOver(roles[primary]) }},
		{"death of the standby", func(roles map[string]*machine) { dead = roles[standby]; dead.powerOff() }},
		{"death of the primary", func(roles map[string]*machine) { dead = roles[primary]; dead.powerOff() }},
	} {
		l.awaitProgress()
		roles := c.awaitRoles(primary, standby, replica)
		l.report("before the " + fault.name)
		fault.cause(roles)
		c.awaitRoles(primary, standby)
		for _, node := range nodes {
			wait.Within(t, patience, "a node to reach the database", func() bool { return fresh(node) })
		}
		l.awaitProgress()
		l.report(fault.name)
		if dead != nil {
			dead.boot()
		}
	}
	c.awaitRoles(primary, standby, replica)
	l.stop()
	l.report("afterwards")
	checkKeysExist(t, nodes[0], l.created)
}

// fresh reports whether a node is ready, and not in grace.
func fresh(node *keywardtest.Installation) bool {
	response, err := (&http.Client{Timeout: time.Minute}).Get(node.Endpoint + "/readyz?fresh")
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

// createKeys returns a key of the default store, of a CloudHSM key store and of an external key store.
func createKeys(t *testing.T, nodes []*keywardtest.Installation) (keys []string) {
	ctx, cloudHSM := t.Context(), nodes[0].CreateKeyStore(t.TempDir())
	client := kms.NewFromConfig(nodes[0].DrillConfig(), func(o *kms.Options) { o.RetryMaxAttempts = 10 })
	external, err := client.CreateCustomKeyStore(ctx, xkstest.Store("Outside"))
	check(t, err)
	_, err = client.ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: external.CustomKeyStoreId})
	check(t, err)
	for _, input := range []*kms.CreateKeyInput{
		{},
		{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &cloudHSM},
		{Origin: types.OriginTypeExternalKeyStore, CustomKeyStoreId: external.CustomKeyStoreId, XksKeyId: aws.String("payroll")},
	} {
		var created *kms.CreateKeyOutput
		wait.Within(t, patience, "a key with the origin "+string(input.Origin), func() bool {
			created, err = client.CreateKey(ctx, input)
			return err == nil
		})
		key := *created.KeyMetadata.Arn
		for _, node := range nodes {
			wait.Within(t, patience, "each node to use "+key, func() bool { return use(ctx, node.KMS(), key, func(time.Duration) {}) == nil })
		}
		keys = append(keys, key)
	}
	return keys
}

// checkKeysExist lists the keys, which reads the database and not a cache.
func checkKeysExist(t *testing.T, node *keywardtest.Installation, keys []string) {
	var listed string
	wait.Within(t, patience, "the list of keys", func() bool {
		listed = ""
		for pages := kms.NewListKeysPaginator(node.KMS(), &kms.ListKeysInput{}); pages.HasMorePages(); {
			page, err := pages.NextPage(t.Context())
			if err != nil {
				return false
			}
			for _, key := range page.Keys {
				listed += *key.KeyArn + "\n"
			}
		}
		return true
	})
	for _, key := range keys {
		if !strings.Contains(listed, key) {
			t.Errorf("the failovers lost %s", key)
		}
	}
}
