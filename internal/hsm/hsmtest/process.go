package hsmtest

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// Hsm is an HSM with its process.
type Hsm struct {
	ID      string
	Address string // IP

	cluster     *Cluster
	incarnation string
	dir         string
	hardware    []byte // DER certificate under the provider root

	process *exec.Cmd // nil while the HSM is down
	stdin   io.WriteCloser
	log     io.Writer // of all its processes
}

func (c *Cluster) newHsm(address string) *Hsm {
	h := &Hsm{ID: "hsm-" + randomID(), Address: address, cluster: c, incarnation: "node-" + randomID()}
	h.dir = filepath.Join(c.t.TempDir(), h.ID)
	h.log = logs.Capture(c.t, h.ID)
	c.t.Cleanup(func() {
		if h.process != nil {
			h.Kill()
		}
	})
	return h
}

// Kill kills the process without a shutdown, like a power failure.
func (h *Hsm) Kill() {
	h.cluster.t.Helper()
	must.Do(h.cluster.t, h.process.Process.Kill())
	_ = h.process.Wait() // the error only says that the process was killed
	_ = h.stdin.Close()  // the process no longer reads it
	h.process = nil
}

// Start restarts the HSM after Kill and returns when it serves its ports.
func (h *Hsm) Start() {
	h.cluster.t.Helper()
	h.boot("")
}

// PID returns the process's ID.
func (h *Hsm) PID() int { return h.process.Process.Pid }

// Pause stops the process with SIGSTOP until Resume. It no longer answers, but its connections stay open.
func (h *Hsm) Pause() {
	h.cluster.t.Helper()
	must.Do(h.cluster.t, h.process.Process.Signal(syscall.SIGSTOP))
}

// Resume continues a paused process.
func (h *Hsm) Resume() {
	h.cluster.t.Helper()
	must.Do(h.cluster.t, h.process.Process.Signal(syscall.SIGCONT))
}

// boot starts the process and exchanges the messages that hsmproto/boot.go describes.
func (h *Hsm) boot(create hsmproto.Create) {
	t := h.cluster.t
	t.Helper()
	hashes := quickHashes
	if _, measured := t.(*testing.B); measured {
		hashes = releasedHashes
	}
	h.process = exec.Command(os.Args[0])
	h.process.Env = append(os.Environ(), hsmVariable+"="+hashes)
	h.process.ExtraFiles = []*os.File{h.cluster.network.Lock}
	h.process.Stderr = h.log
	stdin, err := h.process.StdinPipe()
	must.Do(h.cluster.t, err)
	stdout, err := h.process.StdoutPipe()
	must.Do(h.cluster.t, err)
	h.stdin = stdin
	must.Do(h.cluster.t, h.process.Start())
	encoder, decoder := json.NewEncoder(stdin), json.NewDecoder(stdout)
	must.Do(h.cluster.t, encoder.Encode(h.config(create)))
	for {
		var hello hsmproto.BootHello
		if err := decoder.Decode(&hello); err != nil {
			t.Fatalf("reading the start messages of %s: %v", h.ID, err)
		}
		switch {
		case hello.Error != "":
			t.Fatalf("%s does not start: %s", h.ID, hello.Error)
		case hello.Ready:
			return
		case hello.Reads > 0:
			continue
		}
		must.Do(h.cluster.t, encoder.Encode(h.certify(hello.HardwareKey)))
	}
}

func (h *Hsm) config(create hsmproto.Create) hsmproto.BootConfig {
	return hsmproto.BootConfig{
		HsmID: h.ID, ClusterID: h.cluster.ID, IncarnationID: h.incarnation, Address: h.Address, Dir: h.dir,
		HsmType: "hsm2m.medium", Mode: h.cluster.mode, PlatformSecret: h.cluster.platform,
		ProviderRoot: h.cluster.provider.certificate.Raw, ManufacturerRoot: h.cluster.manufacturer.certificate.Raw,
		Create: create,
	}
}

// certify issues the certificates for a new HSM's hardware key.
func (h *Hsm) certify(der []byte) hsmproto.BootCertificates {
	t := h.cluster.t
	public, err := x509.ParsePKIXPublicKey(der)
	must.Do(h.cluster.t, err)
	template := func() *x509.Certificate {
		return &x509.Certificate{
			Subject: pkix.Name{CommonName: h.incarnation}, IsCA: true, BasicConstraintsValid: true,
			KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}
	}
	h.hardware = h.cluster.provider.issue(t, template(), public).Raw
	return hsmproto.BootCertificates{Provider: h.hardware, Manufacturer: h.cluster.manufacturer.issue(t, template(), public).Raw}
}

// manage opens a management connection, like the control plane.
func (h *Hsm) manage() *hsmproto.Conn {
	t := h.cluster.t
	t.Helper()
	dialer := tls.Dialer{Config: &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{h.cluster.controlPlane},
		InsecureSkipVerify: true, // compared below
		VerifyConnection: func(state tls.ConnectionState) error {
			if string(state.PeerCertificates[0].Raw) != string(h.hardware) {
				return errors.New("the certificate belongs to another HSM")
			}
			return nil
		},
	}}
	conn, err := dialer.DialContext(t.Context(), "tcp", net.JoinHostPort(h.Address, strconv.Itoa(hsmproto.ManagementPort)))
	must.Do(h.cluster.t, err)
	return hsmproto.NewConn(conn)
}

// awaitJoined waits until the HSM reports that it has joined.
func (h *Hsm) awaitJoined() {
	h.cluster.t.Helper()
	conn := h.manage()
	defer conn.Close()
	wait.Within(h.cluster.t, joinLimit, h.ID+" to join", func() bool {
		var status hsmproto.StatusReply
		must.Do(h.cluster.t, conn.Call(h.cluster.t.Context(), hsmproto.OpStatus, hsmproto.Empty{}, &status))
		return status.Joined && status.Initialized
	})
}
