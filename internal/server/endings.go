package server

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"keyward/internal/diagnosis"
)

// ownEndings returns the entries of diagnosis.EndingKinds that this process knows from its files and connections.
func (i *core) ownEndings() []diagnosis.Ending {
	all := i.endpointEndings()
	add := func(account, region string, found ...diagnosis.Ending) {
		for _, e := range found {
			e.Account, e.Region = account, region
			all = append(all, e)
		}
	}
	if login := i.data.LastLogin.Load(); login != nil {
		add("", "", diagnosis.CertificateEnding("database-certificate", "The database's certificate", login.Server...)...)
		add("", "", diagnosis.CertificateEnding("database-client-certificate", "The client certificate for the database", login.Client...)...)
		if !login.PasswordEnd.IsZero() {
			add("", "", diagnosis.NewEnding("database-password", "The database password", time.Time{}, login.PasswordEnd))
		}
	}
	for _, p := range i.tokens.Cached() {
		add(p.Account, "", diagnosis.CertificateEnding("issuer-certificate", "The certificate of "+p.Issuer, p.Chain...)...)
		if p.Rejection.Client != "" {
			add(p.Account, "", diagnosis.NewEnding("client-secret", "The OIDC client ID or secret rejected by "+p.Issuer, time.Time{}, p.Rejection.Since))
		}
	}
	for store, chain := range i.stores.ProxyChains() {
		add(store.Scope.Account, store.Scope.Region, slices.Concat(
			diagnosis.CertificateEnding("proxy-certificate", "The XKS proxy certificate for "+store.ID, chain[0]),
			diagnosis.CertificateEnding("proxy-authority", "An XKS proxy CA certificate for "+store.ID, chain[1:]...))...)
	}
	return all
}

// endpointEndings returns the endings of the endpoint's TLS. The first is that of the doctor's check.
func (i *core) endpointEndings() []diagnosis.Ending {
	var served *tls.Certificate
	switch {
	case i.acme != nil:
		served = i.acme.Current()
	case i.common.tlsFiles != nil:
		served, _ = i.common.tlsFiles.Certificate(nil) // never returns an error
	case i.selfSigned.Load() != nil:
		own := i.selfSigned.Load().Authority()
		all := []diagnosis.Ending{diagnosis.NewEnding("endpoint-authority", "The endpoint's self-signed CA certificate", time.Time{}, own.End())}
		if end := own.CopyEnd(); time.Now().Before(end) {
			all = append(all, diagnosis.NewEnding("endpoint-authority-copy", "An earlier endpoint.crt", time.Time{}, end))
		}
		return all
	}
	if served == nil {
		return nil
	}
	issuers, _ := x509.ParseCertificates(slices.Concat(served.Certificate[1:]...)) // clients report a damaged chain
	return append(diagnosis.CertificateEnding("endpoint-certificate", "The endpoint's certificate", served.Leaf),
		diagnosis.CertificateEnding("endpoint-authority", "A CA certificate in the endpoint's chain", issuers...)...)
}
