package driver

import (
	"errors"
	"slices"

	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/device"
)

// outages mean that the session or the device is unavailable, whatever the key and the ciphertext.
var outages = []ck.Error{
	ck.CKR_SESSION_HANDLE_INVALID, ck.CKR_SESSION_CLOSED, ck.CKR_SESSION_COUNT, ck.CKR_USER_NOT_LOGGED_IN, ck.CKR_OPERATION_ACTIVE,
	ck.CKR_CRYPTOKI_NOT_INITIALIZED, ck.CKR_DEVICE_REMOVED, ck.CKR_DEVICE_MEMORY, ck.CKR_HOST_MEMORY, ck.CKR_TOKEN_NOT_PRESENT,
}

func isOutage(err error) bool {
	code, _ := errors.AsType[ck.Error](err)
	return slices.Contains(outages, code)
}

// isDeviceError reports whether a new process may help. Devices also use the three general codes for a wrong tag.
func isDeviceError(err error) bool {
	return isOutage(err) || device.CauseOf(err) == device.Failed ||
		errors.Is(err, ck.CKR_DEVICE_ERROR) || errors.Is(err, ck.CKR_GENERAL_ERROR) || errors.Is(err, ck.CKR_FUNCTION_FAILED)
}

func (d *driver) encrypt(q device.CryptRequest) ([]byte, error) {
	return d.withKey(q.Label, func(k *key) ([]byte, error) {
		if k.public == nil && !k.Encrypt {
			return nil, failure(device.BadUsage, "the key is not permitted to encrypt (CKA_ENCRYPT)")
		}
		s, err := k.chooseScheme()
		if err != nil {
			return nil, err
		}
		return k.encrypt(s, q.Data, q.AAD)
	})
}

func (d *driver) decrypt(q device.CryptRequest) ([]byte, error) {
	return d.withKey(q.Label, func(k *key) ([]byte, error) {
		if !k.Decrypt { // the device cannot enforce this for the derived scheme
			return nil, failure(device.BadUsage, "the key is not permitted to decrypt (CKA_DECRYPT)")
		}
		plaintext, err := k.decrypt(q.Data, q.AAD)
		if err != nil && !errors.Is(err, errMalformed) && d.works(k) {
			plaintext, err = k.decrypt(q.Data, q.AAD) // the first error may have been a passing one
			if err != nil && !isOutage(err) {
				err = errMalformed
			}
		}
		if errors.Is(err, errMalformed) {
			err = failure(device.BadCiphertext, "the ciphertext is corrupted, or belongs to another key")
		}
		return plaintext, err
	})
}

// works reports whether a key still works after a failed decryption. Devices report a wrong tag with any code, SoftHSM2 with
// CKR_GENERAL_ERROR. A key that may only decrypt permits no trial, so it is only looked up.
func (d *driver) works(k *key) bool {
	if k.public == nil && !k.Encrypt {
		o, err := d.lookUp(k.Label)
		return err == nil && o.handle == k.handle
	}
	s, err := k.chooseScheme()
	return err == nil && k.try(s) == nil
}

// withKey calls use with the key that has a label. After an error of the library it looks the key up again, which may have been deleted
// or changed. Only errors of the session or the device remain device.Failed, because a Pool starts a new process for them.
func (d *driver) withKey(label string, use func(*key) ([]byte, error)) (result []byte, err error) {
	for attempt := range 2 {
		var k *key
		if k, err = d.key(label); err != nil {
			return nil, err
		}
		result, err = use(k)
		if _, ofLibrary := errors.AsType[ck.Error](err); !ofLibrary || attempt > 0 {
			break
		}
		if _, err := d.lookUp(label); err != nil {
			return nil, err
		}
	}
	if err != nil && device.CauseOf(err) == "" && !isDeviceError(err) {
		err = failure(device.BadKey, "%v", err)
	}
	return result, err
}
