//go:build long

package xks_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"sync"
	"testing"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/base/secret"
)

// More callers leave than there may be connections, each just before its answer is sent.
func TestCallersThatLeaveDisturbNoOthers(t *testing.T) {
	t.Parallel()
	proxy := xkstest.Start(t)
	var leaving sync.Map // context.CancelFunc by key ID
	proxy.Misbehave(func(w http.ResponseWriter, r *http.Request) {
		id := path.Base(path.Dir(r.URL.Path))
		if leave, ok := leaving.Load(id); ok {
			leave.(context.CancelFunc)()
		}
		_ = json.NewEncoder(w).Encode(xks.KeyMetadata{Spec: id, Status: "ENABLED", Usage: []string{}})
	})
	network := proxy.Network()
	endpoint := network.Endpoint("https://" + xkstest.Host)
	t.Cleanup(endpoint.Close)
	client := endpoint.Client(xks.PathSuffix, "us-east-1", xkstest.AccessKeyID, secret.FromString(xkstest.Secret))
	var callers sync.WaitGroup
	for caller := range 8 {
		callers.Go(func() {
			for n := range 80 {
				id := fmt.Sprint(caller, "-", n)
				ctx, leave := context.WithCancel(t.Context())
				leaving.Store("left-"+id, leave)
				_, _ = client.KeyMetadata(ctx, xks.RequestMetadata{}, "left-"+id) // its answer may win
				if key, err := client.KeyMetadata(t.Context(), xks.RequestMetadata{}, id); err != nil || key.Spec != id {
					t.Errorf("the call %s has the answer %q: %v", id, key.Spec, err)
					return
				}
			}
		})
	}
	callers.Wait()
}
