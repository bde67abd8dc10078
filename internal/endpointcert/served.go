package endpointcert

import (
	"crypto/tls"
	"encoding/pem"
	"log/slog"
	"sync"

	"keyward/internal/base/durable"
)

type certificateFunc = func(*tls.ClientHelloInfo) (*tls.Certificate, error)

// NoteServed returns a function like get that writes each new certificate to a file, before a client receives it. file may be empty.
func NoteServed(get certificateFunc, file string, log *slog.Logger) certificateFunc {
	if file == "" {
		return get
	}
	var mu sync.Mutex
	var noted *tls.Certificate
	return func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		c, err := get(hello)
		if err != nil || IsPlaceholder(c) {
			return c, err
		}
		mu.Lock()
		defer mu.Unlock()
		if c != noted {
			noted = c
			text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw})
			if err := durable.Update(file, text); err != nil {
				log.Warn("backups will fail when the endpoint's certificate expires", "error", err)
			}
		}
		return c, nil
	}
}
