package kms

import (
	"cmp"
	"context"
	"crypto/x509"
	"log/slog"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/catalog"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
	"keyward/internal/services/kms/material"
	"keyward/internal/services/kms/use"
)

// Limits holds the quotas of an account in a Region (AWS KMS Developer Guide, "Resource quotas"). Zero means AWS's
// default.
type Limits struct {
	Keys, AliasesPerKey, TagsPerKey, PolicyBytes, OnDemandRotations, GrantsPerKey int
}

func (l Limits) withDefaults() Limits {
	return Limits{
		Keys:              cmp.Or(l.Keys, life.DefaultMaxKeys),
		AliasesPerKey:     cmp.Or(l.AliasesPerKey, catalog.DefaultAliasesPerKey),
		TagsPerKey:        cmp.Or(l.TagsPerKey, catalog.DefaultTagsPerKey),
		PolicyBytes:       cmp.Or(l.PolicyBytes, access.DefaultPolicyBytes),
		OnDemandRotations: cmp.Or(l.OnDemandRotations, life.DefaultOnDemandRotations),
		GrantsPerKey:      cmp.Or(l.GrantsPerKey, access.DefaultGrantsPerKey),
	}
}

// Config configures a Service.
type Config struct {
	Store keys.Store
	// Root derives the keys for grant tokens and for the marks of ciphertexts, and encrypts key IDs in events.
	Root rootkey.Key
	// Directory looks up principals. It may be nil.
	Directory access.Directory
	// AbsentAccounts lets key policies name principals of accounts that the Directory does not have.
	AbsentAccounts bool
	// LocalStackTags lets callers of CreateKey choose the ID and the material with LocalStack's tags.
	LocalStackTags bool
	// Default holds the material of keys outside custom key stores.
	Default *material.DefaultStore
	// Stores holds the keys of custom key stores. It may be nil only if no key and no request names one.
	Stores keys.KeyStores
	Now    func() time.Time
	// Horizon returns the time up to which keys and imported material may be destroyed. Nil means Now.
	Horizon func(context.Context) time.Time
	// WaitFrom returns the start of the waiting period of a key that is scheduled for deletion. Nil means Now.
	WaitFrom func(context.Context) (time.Time, error)
	Log      *slog.Logger
	Limits   Limits
	// Settle is how long keys stay Creating or Updating. With zero, the state ends immediately.
	Settle time.Duration
	// Requests limits request rates. Nil means no limit.
	Requests *access.RequestQuotas
	// EnclaveRoots returns the roots that are trusted for attestation documents. It may be nil only if no request has a Recipient.
	EnclaveRoots func(context.Context) ([]*x509.Certificate, error)
}

// Service implements the KMS API, except for the operations on custom key stores.
type Service struct {
	Access  *access.Service
	Catalog *catalog.Service
	Use     *use.Service
	Life    *life.Service

	records  *keys.Records
	standard *material.DefaultStore
	requests *access.RequestQuotas
}

// New returns a Service. Life.Run must run for its background work.
func New(c Config) *Service {
	if c.Horizon == nil {
		c.Horizon = func(context.Context) time.Time { return c.Now() }
	}
	if c.WaitFrom == nil {
		c.WaitFrom = func(context.Context) (time.Time, error) { return c.Now(), nil }
	}
	c.Requests.UseClock(c.Now)
	records, limits := keys.NewRecords(c.Store, c.Stores, c.Now), c.Limits.withDefaults()
	stores := material.Stores{Default: c.Default, Custom: c.Stores}
	a := &access.Service{
		Records: records, Store: c.Store, Directory: c.Directory, Tokens: access.Tokens{Key: c.Root.Derive("kms grant tokens")},
		Requests: c.Requests, Now: c.Now, Log: c.Log, GrantsPerKey: limits.GrantsPerKey, PolicyBytes: limits.PolicyBytes,
		Defaults: defaultConditions, AbsentAccounts: c.AbsentAccounts,
	}
	return &Service{
		Access: a,
		Catalog: &catalog.Service{
			Access: a, Records: records, Store: c.Store, Material: c.Default, Now: c.Now,
			AliasesPerKey: limits.AliasesPerKey, TagsPerKey: limits.TagsPerKey,
		},
		Use: &use.Service{
			Access: a, Records: records, Material: stores, Marks: keys.NewMarker(c.Root.Derive), Requests: c.Requests, EnclaveRoots: c.EnclaveRoots,
			Root: c.Root,
		},
		Life: &life.Service{
			Access: a, Records: records, Store: c.Store, Material: stores, Requests: c.Requests, Now: c.Now, Log: c.Log, Settle: c.Settle,
			MaxKeys: limits.Keys, TagsPerKey: limits.TagsPerKey, OnDemandRotations: limits.OnDemandRotations,
			Horizon: c.Horizon, WaitFrom: c.WaitFrom, Woken: make(chan struct{}, 1), LocalStackTags: c.LocalStackTags,
		},
		records: records, standard: c.Default, requests: c.Requests,
	}
}
