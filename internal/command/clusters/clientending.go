package clusters

import (
	"os"
	"slices"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/hsm/clusterconfig"
)

// ClientEndings returns the endings of the client certificates that are configured on this machine.
func ClientEndings() (all []diagnosis.Ending) {
	where, _ := FindPlaces(os.Getenv) // CloudHSM CLI reports unreadable configurations
	_, standard, _ := where.Read()
	configured, _ := Configured(where)
	files := []clusterconfig.ClientFiles{standard.ClientFiles}
	all = ClientEnding(standard.ClientFiles)
	for _, t := range configured {
		if !slices.Contains(files, t.ClientFiles) {
			files, all = append(files, t.ClientFiles), append(all, ClientEnding(t.ClientFiles)...)
		}
	}
	return all
}

// ClientEnding returns the ending of a client certificate, if there is one.
func ClientEnding(f clusterconfig.ClientFiles) (all []diagnosis.Ending) {
	for _, e := range diagnosis.CertificateEnding("client-certificate", "The client certificate "+f.Certificate, f.Chain()...) {
		all = append(all, e.At(time.Now(), 0))
	}
	return all
}
