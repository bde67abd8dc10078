package installation

import (
	"context"
	"crypto/x509"
	"errors"
	"sync"
	"sync/atomic"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/attestation"
	"keyward/internal/storage/sqlstore"
)

// EnclaveRoots caches the roots that the installation trusts for attestation documents.
type EnclaveRoots struct {
	data *Installation
	// testCA returns nil without --dev. The CA is never stored, so its trust ends with the process.
	testCA func() (*attestation.TestCA, error)
	// cached is replaced after each change, so that a read which began earlier cannot store its result.
	cached atomic.Pointer[cachedRoots]
}

type cachedRoots struct {
	loaded bool
	roots  []*x509.Certificate
}

// EnclaveRoots returns a new cache. With dev, it also trusts a test CA.
func (i *Installation) EnclaveRoots(dev bool) *EnclaveRoots {
	e := &EnclaveRoots{data: i, testCA: sync.OnceValues(func() (*attestation.TestCA, error) {
		if !dev {
			return nil, nil
		}
		return attestation.NewTestCA(i.Root.Derive("test enclaves"))
	})}
	e.ForgetAll()
	return e
}

// Trusted returns the stored roots and the test CA's.
func (e *EnclaveRoots) Trusted(ctx context.Context) ([]*x509.Certificate, error) {
	before := e.cached.Load()
	if before.loaded {
		return before.roots, nil
	}
	return e.load(ctx, before)
}

func (e *EnclaveRoots) load(ctx context.Context, before *cachedRoots) ([]*x509.Certificate, error) {
	roots, err := e.Roots(ctx)
	if err != nil {
		return nil, err
	}
	ca, err := e.testCA()
	if err != nil {
		return nil, err
	}
	if ca != nil {
		roots = append(roots, ca.Root)
	}
	e.cached.CompareAndSwap(before, &cachedRoots{true, roots})
	return roots, nil
}

// Roots implements operator.Enclaves.
func (e *EnclaveRoots) Roots(ctx context.Context) ([]*x509.Certificate, error) {
	der, err := e.data.DB.Setting(ctx, EnclaveRootsSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return nil, err
	}
	return x509.ParseCertificates(der)
}

// SetRoots implements operator.Enclaves.
func (e *EnclaveRoots) SetRoots(ctx context.Context, event *audit.Event, roots []*x509.Certificate) error {
	defer e.ForgetAll() // also after an error, because the change may have been committed
	if len(roots) == 0 {
		return e.data.DB.RemoveSetting(ctx, event, EnclaveRootsSetting)
	}
	var der []byte
	for _, root := range roots {
		der = append(der, root.Raw...)
	}
	return e.data.DB.ChangeSetting(ctx, event, EnclaveRootsSetting, der)
}

// TestCA implements operator.Enclaves.
func (e *EnclaveRoots) TestCA() (*attestation.TestCA, error) { return e.testCA() }

// Forget implements follow.Cache.
func (e *EnclaveRoots) Forget(kind, ref string) bool {
	if kind == sqlstore.SettingKind && ref == EnclaveRootsSetting {
		e.ForgetAll()
	}
	return kind == sqlstore.SettingKind
}

// ForgetAll implements follow.Cache.
func (e *EnclaveRoots) ForgetAll() { e.cached.Store(&cachedRoots{}) }

// Reload implements follow.Reloader. The roots stay in use until LoadAll replaces them, but reads in progress store nothing.
func (e *EnclaveRoots) Reload() {
	if before := e.cached.Load(); !e.cached.CompareAndSwap(before, new(*before)) {
		e.ForgetAll()
	}
}

// LoadAll implements preload.Source.
func (e *EnclaveRoots) LoadAll(ctx context.Context) error {
	_, err := e.load(ctx, e.cached.Load())
	return err
}

// LoadChanged implements preload.Source.
func (e *EnclaveRoots) LoadChanged(ctx context.Context) error {
	_, err := e.Trusted(ctx)
	return err
}
