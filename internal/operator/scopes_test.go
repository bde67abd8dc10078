package operator

import (
	"testing"

	"keyward/internal/api/xks"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
)

func TestUnusableKeyStores(t *testing.T) {
	connected := &keystore.Record{State: connection.Connected}
	external := &keystore.Record{State: connection.Connected, Proxy: &keystore.Proxy{}}
	active, unavailable := xks.KeyManager{Status: xks.Active}, xks.KeyManager{Status: xks.Unavailable}

	for name, c := range map[string]struct {
		status   storeStatus
		unusable bool
	}{
		"one HSM":         {storeStatus{Record: connected, reachableHsms: 1}, false},
		"no HSM":          {storeStatus{Record: connected}, true},
		"failed":          {storeStatus{Record: &keystore.Record{State: connection.Failed}}, true},
		"disconnecting":   {storeStatus{Record: &keystore.Record{State: connection.Disconnecting}, reachableHsms: 2}, true},
		"one key manager": {storeStatus{Record: external, managers: []xks.KeyManager{unavailable, active}}, false},
		"no key manager":  {storeStatus{Record: external, managers: []xks.KeyManager{unavailable}}, true},
		"failing proxy":   {storeStatus{Record: external}, true},
		"replaced key":    {storeStatus{Record: external, managers: []xks.KeyManager{active}, replacedKeys: 1}, true},
	} {
		if problem := c.status.problem(); (problem != "") != c.unusable {
			t.Errorf("%s: got the problem %q", name, problem)
		}
	}
}
