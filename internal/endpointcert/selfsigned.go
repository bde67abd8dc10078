package endpointcert

import (
	"context"
	"crypto/tls"
	"net/netip"
	"sync/atomic"

	"keyward/internal/base/durable"
)

// SelfSigned issues the certificates of --tls-self-signed with an authority that can be replaced.
type SelfSigned struct {
	Settings  SharedSettings
	Sealer    Sealer
	Names     []string
	Addresses []netip.Addr
	File      string // with the authority's certificate; may be empty
	authority atomic.Pointer[Authority]
}

// Open uses the stored authority, or a new one. The file has its certificate before any client needs it.
func (s *SelfSigned) Open(ctx context.Context) error {
	authority, err := OpenAuthority(ctx, s.Settings, s.Sealer, s.Names, s.Addresses)
	if err == nil && s.File != "" {
		err = durable.Update(s.File, authority.PEM())
	}
	if err == nil {
		s.authority.Store(authority)
	}
	return err
}

// Certificate is the GetCertificate function of a tls.Config.
func (s *SelfSigned) Certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	return s.authority.Load().Certificate(hello)
}

// Authority returns the authority of the last Open.
func (s *SelfSigned) Authority() *Authority { return s.authority.Load() }
