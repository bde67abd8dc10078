//go:build long

package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"golang.org/x/sys/unix"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// TestStalledHsm keeps the process of a follower from writing files, and follows the doctor's advice.
func TestStalledHsm(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	exampletest.AwaitBothHSMs(t, i)

	input := &kms.CreateKeyInput{
		Origin:           types.OriginTypeAwsCloudhsm,
		CustomKeyStoreId: exampletest.Store(t, i).CustomKeyStoreId,
	}
	createKey := func() error {
		_, err := i.KMS().CreateKey(t.Context(), input)
		return err
	}

	var victim keywardtest.HSM
	var report diagnosis.KeyStore
	wait.Within(t, 2*time.Minute, "the finding", func() bool {
		// A leader that cannot write exits instead, and then it is another HSM's turn. So does
		// a follower during an election, which is over once a key can be created.
		if hsms := i.HSMs(); len(hsms) == 2 && !slices.Contains(hsms, victim) && createKey() == nil {
			victim = hsms[slices.IndexFunc(hsms, func(h keywardtest.HSM) bool { return h.ID != victim.ID })]
			must.Do(t, unix.Prlimit(victim.PID, unix.RLIMIT_FSIZE, &unix.Rlimit{}, nil))
		}

		_ = createKey() // gives the victim a change to miss
		report, _ = examine(t, i)
		return slices.Contains(ids(report), diagnosis.CodeStalledHsm)
	})

	restart := report.Repair[0].Command
	if len(report.Findings) != 1 || !strings.Contains(restart, victim.ID) {
		t.Fatalf("%s has stalled, but the doctor reports %+v", victim.ID, report)
	}

	i.Shell(t.TempDir(), "fails keyward admin ready --hsms\n"+restart, "")
	exampletest.AwaitBothHSMs(t, i)
	wait.Success(t, time.Minute, "a new key", createKey)
}
