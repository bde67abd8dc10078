package fleet

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"keyward/internal/base/hardening"
	"keyward/internal/base/memory"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Limits of an HSM process.
const (
	bootTime  = 30 * time.Second // without progress during the start
	stopTime  = 5 * time.Second  // for an orderly shutdown
	maxHello  = 64 << 10         // bytes of one BootHello line
	maxHellos = 4                // BootHellos that wait to be processed
)

// process is one run of an HSM.
type process struct {
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	log    *logFile
	hellos chan hsmproto.BootHello // from its standard output; closed at the end of the output
	exited chan struct{}           // closed when the process is dead
	status error                   // exit status; set before exited is closed
}

// origin describes how to create a new HSM. It is zero for an HSM that has its directory.
type origin struct {
	create hsmproto.Create
	backup string // path of the backup to restore
}

// start starts the HSM's process and waits until it is ready. After an error, the process is dead.
func (u *unit) start(ctx context.Context, o origin) (*process, cloudhsm.Hardware, error) {
	p, err := u.spawn()
	if err != nil {
		return nil, cloudhsm.Hardware{}, fmt.Errorf("starting HSM %s: %w", u.spec.HsmID, err)
	}
	hardware, err := u.boot(ctx, p, o)
	if err != nil {
		p.kill()
		return nil, cloudhsm.Hardware{}, fmt.Errorf("starting HSM %s: %w", u.spec.HsmID, err)
	}
	return p, hardware, nil
}

func (u *unit) spawn() (*process, error) {
	f := u.fleet
	// The id is only for the process list, in which runbooks search for "hsm ID". The HSM gets its configuration on standard input.
	args := slices.Insert(slices.Clone(f.config.Executable), min(2, len(f.config.Executable)), u.spec.HsmID)
	cmd := exec.Command(args[0], args[1:]...)
	limits, ended := memory.Lend()
	cmd.Env = append(hardening.Environment(), limits...)
	// With its own process group, the HSM does not receive Ctrl-C. This process does, and shuts the HSMs down in order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p := &process{
		cmd: cmd, log: &logFile{path: filepath.Join(f.folder(u.spec.HsmID), "hsm.log")},
		hellos: make(chan hsmproto.BootHello, maxHellos), exited: make(chan struct{}),
	}
	cmd.Stderr = p.log
	stdout, err := p.run()
	if err != nil {
		ended()
		return nil, err
	}
	go func() {
		defer ended()
		p.readOutput(stdout)
	}()
	return p, nil
}

// run starts the process and returns its standard output.
func (p *process) run() (stdout io.Reader, err error) {
	p.stdin, err = p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if stdout, err = p.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	return stdout, p.cmd.Start()
}

// readOutput reads the process's BootHellos until the process exits.
func (p *process) readOutput(stdout io.Reader) {
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, maxHello)
	for lines.Scan() {
		var hello hsmproto.BootHello
		if json.Unmarshal(lines.Bytes(), &hello) != nil {
			continue // not a BootHello
		}
		select {
		case p.hellos <- hello:
		default: // boot has returned
		}
	}
	close(p.hellos)
	_, _ = io.Copy(io.Discard, stdout) // the scanner stops at a line that is too long
	p.status = p.cmd.Wait()
	_ = p.log.Close()
	close(p.exited)
}

// kill kills the process and waits until it is dead.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // an error means that it is dead already
	<-p.exited
}

// stop asks the process to exit, and kills it if it does not exit in time.
func (p *process) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // an error means that it is dead already
	select {
	case <-p.exited:
	case <-time.After(stopTime):
		p.kill()
	}
}

// boot exchanges the messages that hsmproto/boot.go describes.
func (u *unit) boot(ctx context.Context, p *process, o origin) (hardware cloudhsm.Hardware, err error) {
	if err := u.sendConfig(p, o); err != nil {
		return hardware, err
	}
	timeout := time.NewTimer(bootTime)
	defer timeout.Stop()
	for {
		var hello hsmproto.BootHello
		var open bool
		select {
		case hello, open = <-p.hellos:
			timeout.Reset(bootTime)
		case <-timeout.C:
			return hardware, fmt.Errorf("waiting for it to be ready: no progress for %s", bootTime)
		case <-ctx.Done():
			return hardware, fmt.Errorf("waiting for it to be ready: %w", context.Cause(ctx))
		}
		switch {
		case !open:
			return hardware, errors.New("its process ended without an error message")
		case hello.BadBackup:
			return hardware, &cloudhsm.BadBackup{Reason: hello.Error}
		case hello.Loss:
			return hardware, dataLostError(u.spec.HsmID, hello.Error)
		case hello.Replaced:
			return hardware, fmt.Errorf("%w: %s", errReplaced, hello.Error)
		case hello.Error != "":
			return hardware, errors.New(hello.Error)
		case hello.Ready:
			if hello.AuditLost {
				u.fleet.config.Log.Error("an HSM has lost records of its audit log", "hsm", u.spec.HsmID)
			}
			u.enterAddresses(hello)
			return hardware, nil
		case hello.Reads > 0:
			continue
		}
		hardware, err = u.fleet.config.Authority.CertifyHardware(u.spec.IncarnationID, hello.HardwareKey)
		if err != nil {
			return hardware, err
		}
		certificates := hsmproto.BootCertificates{Provider: hardware.Provider, Manufacturer: hardware.Manufacturer}
		if err := p.send(certificates); err != nil {
			return hardware, err
		}
	}
}

func (u *unit) sendConfig(p *process, o origin) error {
	spec, f := u.spec, u.fleet
	platform, err := f.config.PlatformSecret(spec.HsmID)
	if err != nil {
		return fmt.Errorf("deriving its platform secret: %w", err)
	}
	defer clear(platform)
	share, err := f.config.PlatformSecret(providerShare)
	if err != nil {
		return fmt.Errorf("deriving its share of the key for backups: %w", err)
	}
	defer clear(share)
	var sealedShares []byte
	if o.create == hsmproto.CreateRestore {
		if sealedShares, err = storedShares(f.ctx, f.config.Settings); err != nil {
			return fmt.Errorf("reading the HSMs' share of the key for backups: %w", err)
		}
	}
	return p.send(hsmproto.BootConfig{
		HsmID: spec.HsmID, ClusterID: spec.ClusterID, IncarnationID: spec.IncarnationID, Address: spec.Address, Dir: f.folder(spec.HsmID),
		Listen: u.wantedAddresses(), AddressBook: f.addressesPath(), Supervisor: f.addresses.Supervisor(),
		HsmType: spec.HsmType, Mode: spec.Mode, PlatformSecret: platform,
		ProviderRoot: f.config.Authority.ProviderRoot(), ManufacturerRoot: f.config.Authority.ManufacturerRoot(),
		ControlPlane: f.controlPlane.Leaf.Raw, PeerKey: f.peerKey.Expose(), ClientKey: f.addresses.ClientKey(),
		ProviderShare: share, ManufacturerShares: sealedShares, Create: o.create, Backup: o.backup,
		Progress: f.ledger.get(spec), AcceptLoss: u.acceptLoss.Load(), ReadOnly: f.closed.Load(),
	})
}

// wantedAddresses returns the addresses on which the HSM should listen, by port.
func (u *unit) wantedAddresses() map[int]string {
	wanted := make(map[int]string)
	for _, port := range []int{hsmproto.ClientPort, hsmproto.ManagementPort, hsmproto.PeerPort} {
		wanted[port] = u.fleet.addresses.Wanted(u.spec.HsmID, u.spec.Address, port)
	}
	return wanted
}

// enterAddresses enters the HSM into the address book. The entry takes effect even if it cannot be stored. Only other HSMs
// depend on the file.
func (u *unit) enterAddresses(ready hsmproto.BootHello) {
	spec, listens := u.spec, ready.Listens
	for port, wanted := range u.wantedAddresses() {
		if got := listens[port]; got != wanted && !strings.HasSuffix(wanted, ":0") && u.fleet.config.Host == "" {
			u.fleet.config.Log.Warn("an HSM uses another address, because its own one is taken", "hsm", spec.HsmID, "taken", wanted, "address", got)
		}
	}
	err := u.fleet.addresses.Put(addressbook.Entry{
		HsmID: spec.HsmID, ClusterID: spec.ClusterID, VpcID: spec.VpcID, IP: spec.Address, Listens: listens, PeerKey: ready.PeerKey,
	})
	if err != nil {
		u.fleet.config.Log.Warn("storing records about HSMs failed and will be retried", "error", err)
	}
}

// send writes one message as a line of JSON.
func (p *process) send(message any) error {
	line, err := json.Marshal(message)
	if err != nil {
		return err
	}
	defer clear(line) // it may hold the platform secret
	if _, err := p.stdin.Write(append(line, '\n')); err != nil {
		return fmt.Errorf("writing to its standard input: %w", err)
	}
	return nil
}
