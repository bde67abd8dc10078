package hsmnode

import (
	"context"
	"errors"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

// OpenedBackup is an HSM that was restored in memory, to check a backup. It has no ports, no files and no peers.
type OpenedBackup struct {
	machine *hsmstate.Machine
	keys    *keyring

	sealingKey secret.Bytes // see Parcel
}

// session is the ID of the only session of an OpenedBackup, and the name of its HSM.
const session = "check"

// OpenBackup opens a backup like a new HSM with hsmproto.CreateRestore. Of the configuration, it needs Backup, Mode and the shares.
func OpenBackup(c *hsmproto.BootConfig) (*OpenedBackup, error) {
	content, machine, err := openBackup(c)
	if err != nil {
		return nil, err
	}
	masking := secret.New(content.Secrets.MaskingKey)
	defer masking.Wipe()
	keys, err := newKeyring(masking)
	if err != nil {
		return nil, err
	}
	sealingKey, err := deriveKey(masking, nil, purposeRecord)
	return &OpenedBackup{machine, keys, secret.New(sealingKey)}, err
}

// Manifest returns the backup's manifest. Its Progress is zero.
func (b *OpenedBackup) Manifest() (*hsmproto.Manifest, error) { return b.machine.Manifest() }

// Login logs in as a crypto user. It returns hsmproto.CodeIncorrectCredentials for an unknown user or a wrong password, and
// hsmproto.ErrMFARequired for a user with MFA. The user's keys can be checked even after a wrong password, and with MFA.
func (b *OpenedBackup) Login(ctx context.Context, user string, password secret.Bytes) error {
	open := &hsmstate.OpenSession{Session: hsmstate.Session{
		ID: session, IncarnationID: session, User: user, Role: hsmproto.RoleCryptoUser, Client: make([]byte, hsmstate.ClientSize), Exclusive: true,
	}}
	var record hsmstate.PasswordHash
	record, open.PasswordVersion, _ = b.machine.Password(open.User, open.Role)
	if refusal := b.machine.Apply(open).Refusal; refusal != nil {
		return refusal
	}
	if refusal := b.machine.CheckMFA(user, hsmstate.Proof{}); refusal != nil {
		return refusal
	}
	right, err := newHasher().verify(ctx, password.Expose(), record)
	if err == nil && !right {
		err = &hsmproto.Error{Code: hsmproto.CodeIncorrectCredentials}
	}
	return err
}

// ErrNotForEncryption is returned by CheckKey for a key without the attribute encrypt or decrypt.
var ErrNotForEncryption = errors.New("hsmnode: the key is not made for encryption")

// CheckKey checks that the user could encrypt and decrypt with the key that has this id. It returns hsmproto.CodeKeyNotFound if the key does not
// exist.
func (b *OpenedBackup) CheckKey(id []byte) error {
	m, refusal := b.machine.Material(session, id, 0)
	switch {
	case refusal != nil:
		return refusal
	case !m.Attributes.Has(hsmstate.Encrypt | hsmstate.Decrypt):
		return ErrNotForEncryption
	}
	material, err := b.keys.wrap.open(m.Wrapped, m.ID)
	clear(material)
	return err
}
