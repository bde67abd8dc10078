//go:build long

package outage

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
)

// TestBalancerPrefersFreshNodes runs HAProxy with the configuration of docs/operations/tls.md, without TLS.
func TestBalancerPrefersFreshNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{nodes: 2, grace: longGrace, shared: true, options: keywardtest.Options{
		Args: []string{"--trusted-proxies", keywardtest.BalancerIP, "--proxy-headers", "proxy-protocol"},
	}})
	first, second := w.nodes[0], w.nodes[1]
	key := first.createKey()
	for _, n := range w.nodes {
		n.awaitKeys() // a later poll would drop the new key and access key from memory
		n.Await("the node to use the key", func() bool { return n.encrypt(key) == nil })
	}

	config := keywardtest.Blocks(t, "../../docs/operations/tls.md", "balancer-tcp", "haproxy")[0].Text
	config = regexp.MustCompile(` check-ssl| ca-file \S+`).ReplaceAllString(config, "")
	balancer := keywardtest.NewBalancer(t)
	balancer.HAProxy(strings.ReplaceAll(config, "fall 3", "fall 2"), first.Installation, second.Installation)
	client := kms.NewFromConfig(first.Config(), func(o *kms.Options) {
		o.BaseEndpoint, o.HTTPClient = aws.String("http://"+balancer.Address), &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	})
	// awaitAnswers waits until a call succeeds often enough in a row to have reached each node in use.
	awaitAnswers := func(what string, call func() error) {
		t.Helper()
		answers := 0
		first.Await(what, func() bool {
			if answers++; call() != nil {
				answers = 0
			}
			return answers == 6
		})
	}

	first.cutOff()
	first.Await("HAProxy to avoid the node", func() bool { return strings.Contains(balancer.Log(), "Server keyward/node1 is DOWN") })
	awaitAnswers("only the node with a database to get calls", func() error {
		_, err := client.ListKeys(t.Context(), &kms.ListKeysInput{})
		return err
	})

	second.cutOff()
	first.Await("HAProxy to use the backups", func() bool { return strings.Contains(balancer.Log(), "Running on backup") })
	awaitAnswers("nodes in grace to get calls", func() error {
		_, err := client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("message")})
		return err
	})
	for _, n := range w.nodes {
		n.reconnect() // a node fails if it must stop with events in its journal
	}
}
