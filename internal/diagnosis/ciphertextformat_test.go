package diagnosis_test

import (
	"testing"

	"keyward/internal/diagnosis"
)

func TestRecommendAWSFormat(t *testing.T) {
	for name, test := range map[string]struct {
		rollout     *diagnosis.Rollout
		compactKeys int
		want        int
	}{
		"no compact key":           {nil, 0, 0},
		"a compact key":            {nil, 1, 1},
		"during a rolling upgrade": {new(diagnosis.Rollout), 1, 0},
	} {
		checks := diagnosis.RecommendAWSFormat(diagnosis.InstallationFacts{Rollout: test.rollout}, test.compactKeys)
		if len(checks) != test.want || len(checks) > 0 && !checks[0].Optional {
			t.Errorf("%s: got %+v", name, checks)
		}
	}
}
