package httpserver

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestLimitBody(t *testing.T) {
	const limit = 4

	readers := map[string]func(io.Reader) io.Reader{
		"whole":             func(r io.Reader) io.Reader { return r },
		"byte by byte":      iotest.OneByteReader,
		"EOF with the data": iotest.DataErrReader,
	}
	tests := []struct {
		body, want string
		wantErr    error
	}{
		{"", "", nil},
		{"abc", "abc", nil},
		{"abcd", "abcd", nil},
		{"abcde", "abcd", ErrBodyTooLarge},
		{"abcdefghij", "abcd", ErrBodyTooLarge},
	}

	for name, wrap := range readers {
		for _, test := range tests {
			body := LimitBody(wrap(strings.NewReader(test.body)), limit)

			got, err := io.ReadAll(body)
			if string(got) != test.want || !errors.Is(err, test.wantErr) {
				t.Errorf("%q, %s: got %q, %v", test.body, name, got, err)
			}

			got, err = io.ReadAll(body)
			if len(got) > 0 || !errors.Is(err, test.wantErr) {
				t.Errorf("%q, %s: a further read got %q, %v", test.body, name, got, err)
			}
		}
	}
}

func TestLimitBodyKeepsReadErrors(t *testing.T) {
	broken := io.MultiReader(strings.NewReader("abcd"), iotest.ErrReader(io.ErrUnexpectedEOF))

	if _, err := io.ReadAll(LimitBody(broken, 4)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want the body's error", err)
	}
}
