//go:build long

package fleet

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

type discard struct{ io.Writer }

func (discard) Close() error { return nil }

// TestStartIsLimitedByProgress checks that an HSM may start slowly, for example while it reads a long log, as long as
// it reports progress.
func TestStartIsLimitedByProgress(t *testing.T) {
	w := newInstallation(t)
	u := newUnit(w.fleet, cloudhsm.HsmSpec{HsmID: "hsm-aaaaaaaaaaa"})
	for _, test := range []struct {
		name    string
		signs   int
		problem string
	}{
		{"slow", 10, ""},
		{"silent", 0, "no progress"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &process{stdin: discard{io.Discard}, hellos: make(chan hsmproto.BootHello)}
			go func() {
				for i := range test.signs {
					time.Sleep(bootTime - time.Second)
					p.hellos <- hsmproto.BootHello{Reads: uint64(i + 1)}
				}
				if test.signs > 0 {
					p.hellos <- hsmproto.BootHello{Ready: true}
				}
			}()
			_, err := u.boot(t.Context(), p, origin{})
			if test.problem == "" && err != nil || test.problem != "" && (err == nil || !strings.Contains(err.Error(), test.problem)) {
				t.Errorf("%s: %v", test.name, err)
			}
		})
	}
}

// TestHaltedStaysHalted checks that a late Run does not restart a halted incarnation.
func TestHaltedStaysHalted(t *testing.T) {
	w := newInstallation(t)
	spec := cloudhsm.HsmSpec{
		HsmID: "hsm-aaaaaaaaaaa", ClusterID: "cluster-aaaaaaaaaaa", IncarnationID: "node-1", Address: w.block.Addr().Next().Next().String(),
		HsmType: "hsm2m.medium", Mode: "FIPS",
	}
	hardware, err := w.fleet.Make(t.Context(), spec, hsmproto.CreateFirst, nil)
	if err != nil || len(hardware.Provider) == 0 || len(hardware.Manufacturer) == 0 {
		t.Fatal(err)
	}
	w.must(w.fleet.Halt(t.Context(), spec.HsmID, "another-node"))
	if w.fleet.unit(spec.HsmID) == nil {
		t.Error("halting another incarnation ended this one")
	}
	process := w.fleet.unit(spec.HsmID).running.Load()
	w.must(w.fleet.Halt(t.Context(), spec.HsmID, spec.IncarnationID))
	if process != nil {
		select {
		case <-process.exited:
		default:
			t.Error("the process is still running")
		}
	}
	w.fleet.Run(spec)
	if w.fleet.unit(spec.HsmID) != nil {
		t.Error("a halted incarnation runs again")
	}
	if !w.fleet.HasFolder(spec.HsmID) {
		t.Error("its folder is gone")
	}
	spec.IncarnationID = "node-2"
	if _, err := w.fleet.Make(t.Context(), spec, hsmproto.CreateFirst, nil); err != nil {
		t.Errorf("another incarnation: %v", err)
	}
	w.must(w.fleet.Discard(t.Context(), spec.HsmID))
}
