package testmark_test

import (
	"errors"
	"testing"

	"keyward/internal/installation/testmark"
)

func TestAdmit(t *testing.T) {
	tests := []struct {
		name                  string
		features              testmark.Features
		onNew, onTest, onReal error
	}{
		{"nothing", testmark.Features{}, nil, nil, nil},
		{"dev", testmark.Features{Dev: true}, nil, nil, testmark.ErrReal},
		{"both", testmark.Features{Dev: true, SecretSeed: "a"}, nil, nil, testmark.ErrReal},
		{
			"secrets", testmark.Features{SecretSeed: "a"},
			testmark.ErrNeedsDev, testmark.ErrNeedsDev, testmark.ErrReal,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for kind, want := range map[testmark.Kind]error{
				testmark.New: tt.onNew, testmark.Test: tt.onTest, testmark.Real: tt.onReal,
			} {
				if err := tt.features.Admit(kind); !errors.Is(err, want) {
					t.Errorf("kind %d: got %v, want %v", kind, err, want)
				}
			}
		})
	}
}
