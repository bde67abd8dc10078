package aeskw

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/hex"
	"testing"
)

func cipherOf(t *testing.T, key []byte) cipher.Block {
	t.Helper()
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	return block
}

// TestRFC5649 uses the two examples in RFC 5649, section 6.
func TestRFC5649(t *testing.T) {
	bytesOf := func(s string) []byte {
		b, err := hex.DecodeString(s)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	key := bytesOf("5840df6e29b02af1ab493b705bf16ea1ae8338f4dcc176a8")
	for plain, wrapped := range map[string]string{
		"c37b7e6492584340bed12207808941155068f738": "138bdeaa9b8fa7fc61f97742e72248ee5ae6ae5360d1ae6a5f54f373fa543b6a",
		"466f7250617369": "afbeb0f07dfbf5419200f2ccb50bb24f",
	} {
		if got, err := Wrap(cipherOf(t, key), bytesOf(plain), Zeros); err != nil || !bytes.Equal(got, bytesOf(wrapped)) {
			t.Errorf("wrapping %s: %x, %v", plain, got, err)
		}
		if got, err := Unwrap(cipherOf(t, key), bytesOf(wrapped), Zeros); err != nil || !bytes.Equal(got, bytesOf(plain)) {
			t.Errorf("unwrapping %s: %x, %v", wrapped, got, err)
		}
	}
}

// Text with a wrong check value, length or padding must be rejected.
func TestUnpadChecksEverything(t *testing.T) {
	block := cipherOf(t, make([]byte, 32))
	for name, plain := range map[string][]byte{
		"another check value":      {0xA6, 0x59, 0x59, 0xA7, 0, 0, 0, 16},
		"the value of RFC 3394":    {0xA6, 0xA6, 0xA6, 0xA6, 0xA6, 0xA6, 0xA6, 0xA6},
		"a length of 0":            {0xA6, 0x59, 0x59, 0xA6, 0, 0, 0, 0},
		"a length of a block less": {0xA6, 0x59, 0x59, 0xA6, 0, 0, 0, 8},
		"a length of one more":     {0xA6, 0x59, 0x59, 0xA6, 0, 0, 0, 17},
		"a length of 4 GiB":        {0xA6, 0x59, 0x59, 0xA6, 0xff, 0xff, 0xff, 0xff},
		"padding that is not 0":    {0xA6, 0x59, 0x59, 0xA6, 0, 0, 0, 15},
	} {
		text := append(bytes.Clone(plain), bytes.Repeat([]byte{1}, 16)...)
		wrap(block, text, 2)
		if opened, err := Unwrap(block, text, Zeros); err == nil {
			t.Errorf("%s: opened to %d bytes", name, len(opened))
		}
	}
	for n := range 34 {
		if _, err := Unwrap(block, make([]byte, n), Zeros); err == nil {
			t.Errorf("%d zero bytes were accepted", n)
		}
	}
}

// TestRFC3394 uses the examples in RFC 3394, section 4.
func TestRFC3394(t *testing.T) {
	key, _ := hex.DecodeString("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f")
	plain, _ := hex.DecodeString("00112233445566778899aabbccddeeff0001020304050607")
	for _, c := range []struct {
		key, plain int
		wrapped    string
	}{
		{16, 16, "1fa68b0a8112b447aef34bd8fb5a7b829d3e862371d2cfe5"},
		{24, 24, "031d33264e15d33268f24ec260743edce1c6c7ddee725a936ba814915c6762d2"},
		{32, 24, "a8f9bc1612c68b3ff6e6f4fbe30e71e4769c8b80a32cb8958cd5d17d6b254da1"},
	} {
		block := cipherOf(t, key[:c.key])
		got, err := Wrap(block, plain[:c.plain], None)
		if err != nil || hex.EncodeToString(got) != c.wrapped {
			t.Errorf("%+v: %x, %v", c, got, err)
		}
		if back, err := Unwrap(block, got, None); err != nil || !bytes.Equal(back, plain[:c.plain]) {
			t.Errorf("%+v: back to %x, %v", c, back, err)
		}
	}
}

// Every padding must restore all lengths that it allows, and detect a changed byte.
func TestPaddings(t *testing.T) {
	block := cipherOf(t, make([]byte, 32))
	for padding, good := range map[Padding]func(n int) bool{
		None:  func(n int) bool { return n >= 16 && n%8 == 0 },
		Zeros: func(n int) bool { return n > 0 },
		PKCS5: func(n int) bool { return n >= 8 },
	} {
		for n := range 42 {
			plain := make([]byte, n)
			_, _ = rand.Read(plain)
			wrapped, err := Wrap(block, plain, padding)
			if good(n) != (err == nil) {
				t.Errorf("padding %d, %d bytes: %v", padding, n, err)
			}
			if err != nil {
				continue
			}
			if back, err := Unwrap(block, wrapped, padding); err != nil || !bytes.Equal(back, plain) {
				t.Errorf("padding %d, %d bytes: back to %x, %v", padding, n, back, err)
			}
			wrapped[len(wrapped)-1] ^= 1
			if _, err := Unwrap(block, wrapped, padding); err == nil {
				t.Errorf("padding %d, %d bytes: a changed byte was not noticed", padding, n)
			}
		}
	}
}
