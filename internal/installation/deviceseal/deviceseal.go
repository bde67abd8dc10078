// Package deviceseal seals the root key with a key in a PKCS #11 device, such as a hardware security module or a smart card.
package deviceseal

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strings"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/pkcs11/device"
)

// Prefix begins the name of a key in a device.
const Prefix = device.Prefix

const kind = "device key "

// IsKind reports whether a rootkey.Seal's kind is that of a key in a device.
func IsKind(k string) bool { return strings.HasPrefix(k, kind) }

// KeyOf returns the URI of a seal of this kind, with placeholders for the paths, and false for other kinds.
func KeyOf(k string) (string, bool) {
	name, ok := strings.CutPrefix(k, kind)
	return name + "?module-path=LIBRARY&pin-source=FILE", ok
}

// KeyLabel returns the label of the key of a seal of this kind, and false for other kinds.
func KeyLabel(k string) (string, bool) {
	_, escaped, _ := strings.Cut(k, ";object=")
	label, err := url.PathUnescape(escaped)
	return label, IsKind(k) && err == nil
}

// ClusterSerial returns the serial number of the URI's token if that is a cluster of keyward's HSMs, and otherwise "". The number is the end
// of the cluster's ID, through every library and under every label. ClusterSerial does not log in.
func ClusterSerial(ctx context.Context, uri string) (string, error) {
	parsed, err := device.ParseURI(uri)
	if err != nil {
		return "", err
	}
	token, err := findToken(ctx, parsed)
	switch {
	case err != nil || !token.IsKeyward():
		return "", err
	case token.Serial == "":
		return "", &device.Error{Cause: device.Failed, Text: fmt.Sprintf("the HSMs of token %q are not responding", token.Label)}
	}
	return token.Serial, nil
}

// Probe returns the errors of a seal that show without a login.
func Probe(ctx context.Context, uri device.URI) error {
	pin, err := ReadPIN(uri)
	if err != nil {
		return err
	}
	pin.Wipe()

	token, err := findToken(ctx, uri)
	if err == nil && (token.Locked || token.LastTry) {
		text := fmt.Sprintf("token %q is locked, or one wrong PIN would lock it", token.Label)
		return &device.Error{Cause: device.LoginRefused, Text: text}
	}
	return err
}

func findToken(ctx context.Context, uri device.URI) (device.Token, error) {
	d, err := device.Start(ctx, device.Program(), uri)
	if err != nil {
		return device.Token{}, err
	}
	defer d.Close()
	return d.FindToken(ctx)
}

// sealer encrypts the seal's key in the device, and stores the ciphertext.
type sealer struct {
	ctx  context.Context // ends the calls; rootkey.Sealer has none
	uri  device.URI
	pins *device.PINs
}

// New returns a sealer for the key with this URI. It is logged in to the device only while one of its methods runs, and until ctx ends.
// pins may be nil.
func New(ctx context.Context, uri string, pins *device.PINs) (rootkey.Sealer, error) {
	parsed, err := device.ParseURI(uri)
	if err != nil {
		return nil, err
	}
	return &sealer{ctx, parsed, pins}, nil
}

// ReadPIN returns the PIN in the URI's file.
func ReadPIN(uri device.URI) (secret.Bytes, error) {
	saved, err := rootkey.ReadPrivate(uri.PINFile)
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("reading the device's PIN: %v", err) // rootkey takes fs.ErrNotExist for a key file to create
	}
	pin := secret.New(usertext.Secret(saved.Expose()))
	if pin.Empty() {
		return pin, fmt.Errorf("reading the device's PIN: %s is empty", uri.PINFile)
	}
	if bytes.ContainsAny(pin.Expose(), "\r\n") { // it would cost a try
		pin.Wipe()
		return secret.Bytes{}, fmt.Errorf("reading the device's PIN: %s has several lines: leave only the line with the PIN", uri.PINFile)
	}
	return pin, nil
}

func (s *sealer) Kind() string { return kind + s.uri.KeyName() }

// For implements rootkey.Versatile. Upgrades of libraries rename tokens, so a seal belongs to the key that opens it. The PIN still goes only to
// the token that the URI names.
func (s *sealer) For(kind string) rootkey.Sealer {
	if !IsKind(kind) {
		return nil
	}
	return s
}

// NewKey decrypts the new ciphertext, because a fault would otherwise be noticed at the next start.
func (s *sealer) NewKey(_ rootkey.Key, salt []byte, _ bool) (key secret.Bytes, stored []byte, err error) {
	key = secret.New(make([]byte, 32))
	_, _ = rand.Read(key.Expose()) // never returns an error
	err = s.loggedIn(func(d *device.Device) error {
		if stored, err = d.Encrypt(s.ctx, s.uri.Object, key, additionalData(salt)); err != nil {
			return err
		}
		decrypted, err := d.Decrypt(s.ctx, s.uri.Object, stored, additionalData(salt))
		defer decrypted.Wipe()
		if err == nil && !decrypted.Equal(key) {
			return errors.New("the device decrypts to a different plaintext")
		}
		return err
	})
	return key, stored, err
}

// ExistingKey returns rootkey.ErrWrongSeal for the seal of another key, as in another node's device.
func (s *sealer) ExistingKey(salt, stored []byte) (key secret.Bytes, err error) {
	err = s.loggedIn(func(d *device.Device) error {
		key, err = d.Decrypt(s.ctx, s.uri.Object, stored, additionalData(salt))
		return err
	})
	if device.CauseOf(err) == device.BadCiphertext {
		err = rootkey.ErrWrongSeal
	}
	return key, err
}

func (s *sealer) FormerKeys([]byte) iter.Seq2[secret.Bytes, error] {
	return func(func(secret.Bytes, error) bool) {}
}

func additionalData(salt []byte) []byte { return append([]byte("keyward root key\x00"), salt...) }

// loggedIn starts keyward-device, logs in, calls use and ends the process. It never repeats a login.
func (s *sealer) loggedIn(use func(*device.Device) error) error {
	pin, err := ReadPIN(s.uri)
	if err != nil {
		return err
	}
	defer pin.Wipe()
	d, err := device.Start(s.ctx, device.Program(), s.uri)
	if err != nil {
		return err
	}
	defer d.Close()
	if _, err := d.FindToken(s.ctx); err != nil {
		return err
	}
	if err := s.pins.Login(s.ctx, d, pin); err != nil {
		return err
	}
	return use(d)
}
