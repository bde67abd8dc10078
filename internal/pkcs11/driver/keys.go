package driver

import (
	"cmp"
	"crypto/rsa"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"
	"sync/atomic"
	"time"

	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/device"
)

const (
	aesKeySize = 32 // bytes
	minRSABits = 2048
	// maxKeyAge is the time after which a key is looked up again. Other programs delete keys, and change their labels and attributes.
	maxKeyAge = time.Second
)

// object is an AES key or a private RSA key in the token. All sessions share it. Only its history changes.
type object struct {
	device.AESKey // Bits is zero for other types
	handle        uint64
	public        *rsa.PublicKey // nil for AES
	found         time.Time
	// Whether the device reveals the length, and CKA_EXTRACTABLE.
	sized, saysExtractable bool
	*history
}

// history is the result of a key's encryptions.
type history struct {
	scheme  atomic.Pointer[scheme] // nil until chooseScheme has found one
	ivs     recentIVs
	onlyCBC atomic.Bool // saves the call that tries ECB
}

// key is an object in one session.
type key struct {
	*object
	session Session
	format  byte // see driver.format
}

// find returns the secret and private keys with a label. Two of each class are enough to notice that a label is ambiguous. A pool uses only
// secret keys, and saves the second search if there is one.
func (d *driver) find(label string) (handles []uint64, err error) {
	for _, class := range []uint64{ck.CKO_SECRET_KEY, ck.CKO_PRIVATE_KEY} {
		found, err := d.session.Find([]ck.Attribute{{Type: ck.CKA_CLASS, Value: ck.Number(class)}, {Type: ck.CKA_LABEL, Value: []byte(label)}}, 2)
		if err != nil {
			return nil, err
		}
		if handles = append(handles, found...); d.format != 0 && len(handles) > 0 {
			break
		}
	}
	return handles, nil
}

// key returns the only key with a label, and rejects keys that are unsuitable.
func (d *driver) key(label string) (k *key, err error) {
	o := d.known(label)
	if o == nil || time.Since(o.found) > maxKeyAge {
		if o, err = d.lookUp(label); err != nil {
			return nil, err
		}
	}
	switch aes256 := o.Bits == 8*aesKeySize; {
	case d.format != 0 && !aes256:
		return nil, failure(device.BadUsage, "the key must be AES-256")
	case !aes256 && (o.public == nil || o.public.N.BitLen() < minRSABits):
		return nil, failure(device.BadKey, "the key must be AES-256, or RSA with at least %d bits", minRSABits)
	case d.format == 0 && !o.Decrypt: // a seal would never open
		return nil, failure(device.BadKey, "the key is not permitted to decrypt (CKA_DECRYPT)")
	}
	return &key{o, d.session, d.format}, nil
}

func (d *driver) known(label string) *object {
	value, _ := d.keys.Load(label)
	o, _ := value.(*object)
	return o
}

// lookUp searches the token for the only key with a label.
func (d *driver) lookUp(label string) (*object, error) {
	handles, err := d.find(label)
	switch {
	case err != nil:
		return nil, err
	case len(handles) == 0:
		d.keys.Delete(label)
		return nil, failure(device.NoKey, "token %q has no key with this label", d.token.Label)
	case len(handles) > 1:
		return nil, failure(device.BadKey, "token %q has several keys with this label", d.token.Label)
	}
	o, err := d.readAttributes(handles[0], label)
	if err != nil {
		return nil, err
	}
	if earlier, ok := d.keys.LoadOrStore(label, o); ok {
		if earlier := earlier.(*object); earlier.handle == o.handle {
			o.history = earlier.history
		}
		d.keys.Store(label, o)
	}
	return o, nil
}

// readAttributes reads a key's attributes, and its label if that is "". A known AES key costs one call, because each may cross a network. If
// the device does not reveal a size or a permission, a trial has to show it.
func (d *driver) readAttributes(handle uint64, label string) (*object, error) {
	a, err := d.session.Attributes(handle, ck.CKA_KEY_TYPE, ck.CKA_ENCRYPT, ck.CKA_DECRYPT, ck.CKA_EXTRACTABLE, ck.CKA_VALUE_LEN)
	if err != nil {
		return nil, err
	}
	o := &object{handle: handle, found: time.Now(), history: new(history)}
	keyType, typed := a[0].Number()
	o.Label, o.Encrypt, o.Decrypt = label, permits(a[1]), permits(a[2])
	o.Extractable, o.saysExtractable = a[3].Bool()
	size, _ := a[4].Number()
	if d.format == device.FormatDerived { // the device only encrypts, also to decrypt a message
		o.Decrypt = o.Decrypt && o.Encrypt
	}
	switch {
	case keyType == ck.CKK_AES, keyType == ck.CKK_GENERIC_SECRET && size == 0 && o.Encrypt: // NetHSM shows AES keys like this
		o.Bits, o.sized = 8*cmp.Or(int(size), aesKeySize), size != 0
	case keyType == ck.CKK_RSA && typed:
		o.public, err = d.readPublicKey(handle)
	}
	if err == nil && label == "" {
		if a, err = d.session.Attributes(handle, ck.CKA_LABEL); err == nil {
			o.Label = string(a[0].Value)
		}
	}
	return o, err
}

func permits(a ck.Attribute) bool {
	permitted, known := a.Bool()
	return permitted || !known
}

func (d *driver) readPublicKey(handle uint64) (*rsa.PublicKey, error) {
	a, err := d.session.Attributes(handle, ck.CKA_MODULUS, ck.CKA_PUBLIC_EXPONENT)
	if err != nil {
		return nil, err
	}
	public := &rsa.PublicKey{N: new(big.Int).SetBytes(a[0].Value), E: 65537}
	if e := a[1].Value; len(e) > 0 { // private keys need not have it
		public.E = int(new(big.Int).SetBytes(e).Int64())
	}
	return public, nil
}

// listKeys returns the AES keys with a label, or all of them for "".
func (d *driver) listKeys(label string) (keys []device.AESKey, err error) {
	template := []ck.Attribute{{Type: ck.CKA_CLASS, Value: ck.Number(ck.CKO_SECRET_KEY)}}
	if label != "" {
		template = append(template, ck.Attribute{Type: ck.CKA_LABEL, Value: []byte(label)})
	}
	handles, err := d.session.Find(template, math.MaxInt)
	if err != nil {
		return nil, err
	}
	for _, handle := range handles {
		o, err := d.readAttributes(handle, label)
		if err != nil {
			return nil, err
		}
		if o.Bits != 0 {
			o.Label = strings.ToValidUTF8(o.Label, "?")
			keys = append(keys, o.AESKey)
		}
	}
	return keys, nil
}

func (d *driver) describeKey(label string) (device.Key, error) {
	k, err := d.key(label)
	if err != nil {
		return device.Key{}, err
	}
	s, err := k.chooseScheme()
	if err != nil {
		return device.Key{}, err
	}
	described := device.Key{Type: "AES", Scheme: s.name, Extractable: k.Extractable, Silent: !k.saysExtractable}
	if k.public != nil {
		described.Type = fmt.Sprintf("RSA-%d", k.public.N.BitLen())
	} else if k.sized {
		described.Type = "AES-256"
	}
	return described, nil
}

func (d *driver) generateKey(label string) (none struct{}, err error) {
	existing, err := d.find(label)
	if err != nil {
		return none, err
	}
	if len(existing) > 0 { // a second one would make the first unusable
		return none, failure(device.BadKey, "token %q already has a key with this label", d.token.Label)
	}
	session, err := d.library.OpenSession(d.token.Slot, true)
	if err != nil {
		return none, err
	}
	yes, no := ck.Bool(true), ck.Bool(false)
	err = session.GenerateKey(ck.Mechanism{Type: ck.CKM_AES_KEY_GEN}, []ck.Attribute{
		{Type: ck.CKA_CLASS, Value: ck.Number(ck.CKO_SECRET_KEY)},
		{Type: ck.CKA_KEY_TYPE, Value: ck.Number(ck.CKK_AES)},
		{Type: ck.CKA_VALUE_LEN, Value: ck.Number(aesKeySize)},
		{Type: ck.CKA_LABEL, Value: []byte(label)},
		{Type: ck.CKA_TOKEN, Value: yes},
		{Type: ck.CKA_PRIVATE, Value: yes},
		{Type: ck.CKA_SENSITIVE, Value: yes},
		{Type: ck.CKA_ENCRYPT, Value: yes},
		{Type: ck.CKA_DECRYPT, Value: yes},
		{Type: ck.CKA_EXTRACTABLE, Value: no},
		{Type: ck.CKA_WRAP, Value: no},
		{Type: ck.CKA_UNWRAP, Value: no},
	})
	if errors.Is(err, ck.CKR_MECHANISM_INVALID) || errors.Is(err, ck.CKR_FUNCTION_NOT_SUPPORTED) {
		err = failure(device.BadKey, "the token does not generate AES keys (%v)", err)
	}
	return none, errors.Join(err, session.Close())
}
