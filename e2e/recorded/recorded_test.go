//go:build long

// Package recorded compares keyward's answers with answers that were recorded from AWS, and lists them in
// README.md.
package recorded

import (
	"net/http"
	"testing"

	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest"
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}

// TestAnswers has a subtest for each service. All share one installation without HSMs.
func TestAnswers(t *testing.T) {
	proxy := xkstest.Start(t)
	proxy.Misbehave(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	i := keywardtest.Start(t, keywardtest.Options{Args: append(proxy.Flags(t), "--empty")})
	for _, service := range []struct {
		name    string
		compare func(*comparison)
	}{
		{"kms", compareKMS},
		{"sts", compareSTS},
		{"iam", compareIAM},
		{"cloudhsm", compareCloudHSM},
		{"ec2", compareEC2},
		{"cloudtrail", compareCloudTrail},
	} {
		t.Run(service.name, func(t *testing.T) {
			c := newComparison(t, i)
			service.compare(c)
			c.writeTable(service.name)
		})
	}
}
