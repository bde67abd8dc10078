package hsmclient

import (
	"context"
	"errors"
	"testing"
	"time"
)

// TestExpiredCertificate connects after both the cluster certificate and its CA have expired.
func TestExpiredCertificate(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	own := leafPEM(fake)
	sibling := leafPEM(&fakeCluster{identity: fake.authority.issue(t, fake.identity.Leaf.Subject.CommonName)})
	lookUp := func(pins []byte) func(context.Context) []byte {
		return func(context.Context) []byte { return pins }
	}

	tests := []struct {
		name      string
		configure func(*Config)
		want      error
	}{
		{"required certificate", func(c *Config) { c.ClusterCertificate = own }, nil},
		{"configured pin", func(c *Config) { c.Pins = own }, nil},
		{"looked-up pin", func(c *Config) { c.LookUpPins = lookUp(own) }, nil},
		{"certificate as trust anchor", func(c *Config) { c.TrustAnchor = own }, nil},

		{"no pin", func(*Config) {}, ErrExpired},
		{"corrupted pin", func(c *Config) { c.Pins = own[:100] }, ErrExpired},
		{"pinned CA", func(c *Config) { c.Pins = fake.authority.pem() }, ErrExpired},
		{"same CA, other required certificate", func(c *Config) { c.ClusterCertificate = sibling }, ErrUntrusted},
		{"same CA, other configured pin", func(c *Config) { c.Pins = sibling }, ErrExpired},
		{"same CA, other looked-up pin", func(c *Config) { c.LookUpPins = lookUp(sibling) }, ErrExpired},
		{"pinned, but another CA", func(c *Config) {
			c.Pins = own
			c.TrustAnchor = newAuthority(t).pem()
		}, ErrUntrusted},
		{"pinned, but not valid yet", func(c *Config) {
			c.Pins = own
			c.Now = func() time.Time { return time.Now().AddDate(-1, 0, 0) }
		}, ErrUntrusted},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			client := fake.client(t, func(c *Config) {
				c.Now = func() time.Time { return time.Now().AddDate(11, 0, 0) }
				test.configure(c)
			}, hsms...)

			if err := client.Connect(t.Context()); !errors.Is(err, test.want) {
				t.Errorf("got %v, want %v", err, test.want)
			}
		})
	}
}

func TestExpiredCA(t *testing.T) {
	fake, hsms := newFakeCluster(t, 1)
	template := *fake.authority.certificate
	template.NotAfter = time.Now().Add(-time.Minute)
	key := fake.authority.key
	expired := &authority{certificate: sign(t, &template, &template, &key.PublicKey, key)}

	client := fake.client(t, func(c *Config) { c.TrustAnchor = expired.pem() }, hsms...)
	if err := client.Connect(t.Context()); !errors.Is(err, ErrExpired) {
		t.Errorf("with only the expired CA: %v", err)
	}

	client = fake.client(t, func(c *Config) { c.TrustAnchor = append(expired.pem(), c.TrustAnchor...) }, hsms...)
	if err := client.Connect(t.Context()); err != nil {
		t.Errorf("with the expired and the renewed CA: %v", err)
	}
}
