package diagnosis_test

import (
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func TestAnchorsOfClustersWithoutKeyStore(t *testing.T) {
	f := diagnosistest.Healthy(t).Facts()
	endsIn := func(cluster string, days int) diagnosis.OtherCluster {
		return diagnosis.OtherCluster{ClusterID: cluster, Anchors: []diagnosis.Anchor{{Reference: "0x01", Certificate: certificate(t, f.Now.AddDate(0, 0, days))}}}
	}
	f.Others = []diagnosis.OtherCluster{endsIn("cluster-past", -1), endsIn("cluster-soon", 89), endsIn("cluster-later", 91)}
	got := diagnosis.Diagnose(f).Warnings
	if len(got) != 2 || !strings.Contains(got[0], "cluster-past expired on") || !strings.Contains(got[1], "cluster-soon expires on") {
		t.Errorf("the warnings are %q", got)
	}
}
