//go:build long

package machines

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestUpgradeBehindHAProxy upgrades three nodes from the last release, and then restarts one again.
// The documented health checks must remove each node before its drain period ends.
func TestUpgradeBehindHAProxy(t *testing.T) {
	current := keywardtest.Binary(t)
	balancer := keywardtest.NewBalancer(t)
	nodes := startBalancedNodes(t, balancer, keywardtest.LastReleaseBinary(t))

	key := must.Get(nodes[0].KMS().CreateKey(t.Context(), &kms.CreateKeyInput{
		Origin:           types.OriginTypeAwsCloudhsm,
		CustomKeyStoreId: aws.String(nodes[0].CreateKeyStore(t.TempDir())),
	})).KeyMetadata.KeyId

	config := nodes[0].Config() // without retries
	config.BaseEndpoint = aws.String("http://" + balancer.Address)
	stop := keepEncrypting(t, config, key)
	defer stop()

	for _, n := range []int{0, 1, 2, 0} {
		restarted := nodes[n]
		restarted.Stop()
		logged := len(balancer.Log())

		restarted.Binary = current
		restarted.Up()
		restarted.AwaitHSMs()
		restarted.Await("HAProxy to use the node again", func() bool {
			return strings.Contains(balancer.Log()[logged:], fmt.Sprintf("keyward/node%d is UP", n+1))
		})
	}
}

// startBalancedNodes starts three HSM hosts behind the manual's HAProxy configuration, without TLS.
func startBalancedNodes(t *testing.T, balancer *keywardtest.Balancer, binary string) []*keywardtest.Installation {
	// The balancer's port on another IP address stays free while a node restarts.
	options := func(ip, zone string) keywardtest.Options {
		return keywardtest.Options{Binary: binary, Args: []string{
			"--listen", strings.Replace(balancer.Address, "127.0.0.1", ip, 1),
			"--drain", "5s", // the default, which keywardtest overrides
			"--hsms", t.TempDir(), "--hsm-zone", zone,
			"--trusted-proxies", keywardtest.BalancerIP, "--proxy-headers", "proxy-protocol",
		}}
	}

	database := postgrestest.Database(t, "")
	first := keywardtest.Nodes(t, database, 1, options("127.88.0.1", "a"))[0]
	nodes := []*keywardtest.Installation{
		first,
		first.Join(database, options("127.88.0.2", "b")),
		first.Join(database, options("127.88.0.3", "c")),
	}

	config := keywardtest.Blocks(t, "../../docs/operations/tls.md", "balancer-tcp", "haproxy")[0].Text
	config = regexp.MustCompile(` check-ssl| ca-file \S+`).ReplaceAllString(config, "")
	config = regexp.MustCompile(`.*server node2.*`).ReplaceAllStringFunc(config, func(line string) string {
		return line + "\n" + strings.ReplaceAll(line, "node2", "node3")
	})

	balancer.ExactChecks = true
	balancer.HAProxy(config, nodes...)
	return nodes
}

// keepEncrypting runs one client that reuses its connection and one that does not, until stop is called.
func keepEncrypting(t *testing.T, config aws.Config, key *string) (stop func()) {
	running, cancel := context.WithCancel(t.Context())
	input := &kms.EncryptInput{KeyId: key, Plaintext: []byte("message")}

	var clients sync.WaitGroup
	for _, reuse := range []bool{true, false} {
		config.HTTPClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: !reuse}}
		client := kms.NewFromConfig(config)

		clients.Go(func() {
			calls := 0
			for tick := time.Tick(pace); running.Err() == nil; <-tick {
				if _, err := client.Encrypt(t.Context(), input); err != nil {
					t.Errorf("connection reuse %t: %v", reuse, err)
					return
				}
				calls++
			}
			t.Logf("connection reuse %t: %d calls succeeded", reuse, calls)
		})
	}

	return func() {
		cancel()
		clients.Wait()
	}
}
