package server

import (
	"cmp"
	"fmt"
	"strings"

	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/access"
)

// quotas are the configured limits.
type quotas struct {
	limits    kms.Limits
	stores    int // custom key stores per account and Region; zero means AWS's value
	hsms      cloudhsm.Quotas
	requests  *access.RequestQuotas
	storeRate float64 // cryptographic operations per second of each key store; zero means no limit
}

// resource returns the field of a resource quota, by its name on the command line, or nil.
func (q *quotas) resource(name string) *int {
	return map[string]*int{
		"keys":                &q.limits.Keys,
		"aliases-per-key":     &q.limits.AliasesPerKey,
		"grants-per-key":      &q.limits.GrantsPerKey,
		"tags-per-key":        &q.limits.TagsPerKey,
		"policy-bytes":        &q.limits.PolicyBytes,
		"on-demand-rotations": &q.limits.OnDemandRotations,
		"custom-key-stores":   &q.stores,
		"clusters":            &q.hsms.Clusters,
		"hsms":                &q.hsms.Hsms,
		"hsm-regions":         &q.hsms.HsmRegions,
	}[name]
}

var resourceQuotas = []string{
	"keys", "aliases-per-key", "grants-per-key", "tags-per-key", "policy-bytes", "on-demand-rotations", "custom-key-stores", "clusters",
	"hsms", "hsm-regions",
}

func (c *Common) quotas() (q quotas, err error) {
	for name, value := range c.Quotas {
		kept := q.resource(name)
		if kept == nil {
			return q, fmt.Errorf("unknown quota %q; the quotas are: %s", name, strings.Join(resourceQuotas, ", "))
		}
		if value < 1 {
			return q, fmt.Errorf("quota %s is %d; the minimum is 1", name, value)
		}
		*kept = value
	}
	if c.KeyStoreRate < 0 {
		return q, fmt.Errorf("the request quota of key stores is negative: %d", c.KeyStoreRate)
	}
	if q.requests, err = access.NewRequestQuotas(c.AWSRequestQuotas, c.RequestQuotas); err != nil {
		return q, err
	}
	q.storeRate = cmp.Or(float64(c.KeyStoreRate), q.requests.KeyStore())
	return q, nil
}
