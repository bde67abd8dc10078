package hsmnode

import (
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

var errOtherDevice = errors.New("hsmnode: the folder belongs to another HSM or to an earlier incarnation of this one")

// openDevice opens the HSM's device file, or creates a new HSM with certificates from the supervisor. A new HSM exists
// once its device file does, so another attempt after a crash starts from the beginning.
func openDevice(c *hsmproto.BootConfig, r roots, boot *dialogue) (*vault, error) {
	platform := secret.New(c.PlatformSecret)
	defer platform.Wipe()
	v, err := openVault(c.Dir, platform)
	switch {
	case errors.Is(err, errNoDevice) && c.Create != "":
		d, err := newDevice(c, r, boot)
		if err != nil {
			return nil, err
		}
		return v, v.update(func(empty *device) error { *empty = *d; return nil })
	case err != nil:
		return nil, err
	}
	d := v.get()
	if d.HsmID != c.HsmID || d.ClusterID != c.ClusterID || d.IncarnationID != c.IncarnationID {
		return nil, errOtherDevice
	}
	return v, nil
}

func newDevice(c *hsmproto.BootConfig, r roots, boot *dialogue) (*device, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	certificates, err := askForCertificates(key, boot)
	if err != nil {
		return nil, err
	}
	hardware, err := r.checkBoot(certificates, c.IncarnationID, &key.PublicKey)
	if err != nil {
		return nil, err
	}
	d := &device{
		HsmID: c.HsmID, ClusterID: c.ClusterID, IncarnationID: c.IncarnationID, Serial: fmt.Sprintf("KW%012X", random(6)),
		Provider: certificates.Provider, Manufacturer: certificates.Manufacturer, RaftDir: raftDirOf(0), Start: startFresh,
	}
	if d.HardwareKey, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return nil, fmt.Errorf("hsmnode: encoding the hardware key: %w", err)
	}
	switch c.Create {
	case hsmproto.CreateJoin:
		return d, nil
	case hsmproto.CreateFirst:
		d.Start = startBootstrap
		return d, d.createSecrets(c, key, hardware)
	case hsmproto.CreateRestore:
		d.Start = startNormal // restore creates a snapshot, so this start is like one after a shutdown
		return d, d.restore(c)
	default:
		return nil, fmt.Errorf("hsmnode: cannot create an HSM as %q", c.Create)
	}
}

func askForCertificates(key *ecdsa.PrivateKey, boot *dialogue) (*hsmproto.BootCertificates, error) {
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: encoding the hardware's public key: %w", err)
	}
	boot.send(hsmproto.BootHello{HardwareKey: public})
	certificates := new(hsmproto.BootCertificates)
	return certificates, boot.receive(certificates)
}

func (d *device) createSecrets(c *hsmproto.BootConfig, hardwareKey *ecdsa.PrivateKey, hardware *x509.Certificate) error {
	key, err := newKey()
	if err != nil {
		return err
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("hsmnode: encoding the partition key: %w", err)
	}
	d.Secrets = &clusterSecrets{MaskingKey: random(masterSize), PartitionKey: encoded}
	d.Attestation, err = attest(partitionName(d.Serial, c.Mode), key, hardwareKey, hardware, time.Now())
	return err
}
