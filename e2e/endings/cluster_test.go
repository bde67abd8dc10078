//go:build long

package endings

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// startExample starts an installation with only the example key store, and encrypts storeData in it.
func startExample(t *testing.T) *single {
	s := &single{life: &life{t: t, dir: t.TempDir(), born: time.Now()}}
	s.i = keywardtest.Start(t, keywardtest.Options{})
	s.storeData = s.encrypt(s.adoptStore("ExampleKeyStore", filepath.Join(s.i.Data, "ExampleKeyStore")))
	return s
}

// restartAt restarts the installation with the clocks of keyward, its HSMs and all clients ahead.
func (s *single) restartAt(age time.Duration) {
	s.i.Stop()
	s.ahead.Store(int64(age))
	s.i.Binary = keywardtest.WithWrongClock(s.t, keywardtest.Binary(s.t), age)
	s.i.Up()
}

func (s *single) awaitOldData() {
	s.t.Helper()
	wait.Success(s.t, time.Minute, "the key store to decrypt old data", s.decrypts(&s.storeData))
}

func (s *single) cloudHSM() *cloudhsmv2.Client { return cloudhsmv2.NewFromConfig(s.config()) }

// cluster describes the key store's cluster.
func (s *single) cluster() types.Cluster {
	in := &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {*s.store.CloudHsmClusterId}}}
	return must.Value(s.cloudHSM().DescribeClusters(s.t.Context(), in))(s.t).Clusters[0]
}

// addHsm adds an HSM to the key store's cluster, and waits until it is active.
func (s *single) addHsm(zone *string) {
	var created *cloudhsmv2.CreateHsmOutput
	wait.Success(s.t, time.Minute, "the cluster to accept an HSM", func() (err error) {
		in := &cloudhsmv2.CreateHsmInput{ClusterId: s.store.CloudHsmClusterId, AvailabilityZone: zone}
		created, err = s.cloudHSM().CreateHsm(s.t.Context(), in)
		return err
	})

	s.i.Await("the new HSM to be active", func() bool {
		return slices.ContainsFunc(s.cluster().Hsms, func(h types.Hsm) bool {
			return *h.HsmId == *created.Hsm.HsmId && h.State == types.HsmStateActive
		})
	})
}

// replaceHsms replaces each HSM of the key store's cluster.
func (s *single) replaceHsms() {
	for _, old := range s.cluster().Hsms {
		s.addHsm(old.AvailabilityZone)

		in := &cloudhsmv2.DeleteHsmInput{ClusterId: old.ClusterId, HsmId: old.HsmId}
		must.Value(s.cloudHSM().DeleteHsm(s.t.Context(), in))(s.t)
		s.i.Await("the old HSM to be deleted", func() bool {
			return !slices.ContainsFunc(s.cluster().Hsms, func(h types.Hsm) bool { return *h.HsmId == *old.HsmId })
		})
	}
}

// saveClusterCertificate writes the cluster certificate to a file, and returns its path.
func (s *single) saveClusterCertificate() string {
	path := filepath.Join(s.dir, "cluster.crt")
	must.Do(s.t, os.WriteFile(path, []byte(*s.cluster().Certificates.ClusterCertificate), 0o600))
	return path
}

// hsmAddress returns the address on which one of the HSMs listens.
func (s *single) hsmAddress() string {
	return must.Value(addressbook.Read(addressbook.PathIn(s.i.Data)))(s.t)[0].Listens[hsmproto.ClientPort]
}

// remote runs keyward as on an application's host, without the data directory or an access key.
func (s *single) remote(args ...string) (string, error) {
	command := exec.CommandContext(s.t.Context(), s.i.Binary, args...)
	command.Dir = s.dir
	command.Env = []string{"HOME=" + s.dir, "AWS_EC2_METADATA_DISABLED=true"}

	out, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

// wantRemote checks the exit status and the output of remote.
func (s *single) wantRemote(status int, text string, args ...string) {
	s.t.Helper()
	out, err := s.remote(args...)
	keywardtest.WantTexts(s.t, out, text)

	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	}
	if got != status {
		s.t.Errorf("keyward %q: status %d, want %d:\n%s", args, got, status, out)
	}
}
