"""Makes calls whose arguments only keyward's library can pass, and prints the names of those with correct results."""
import ctypes, hmac, os
from cryptoki import *


def read(key):
    out = pointer(bytes(32))
    call("GetAttributeValue", session, key, words(VALUE, out, 32), 1)
    return ctypes.string_at(out, 32)


def wrap_and_unwrap(mechanism, wrapping_key, unwrapping_key):
    out, length = pointer(bytes(512)), pointer(words(0))
    call("WrapKey", session, mechanism, wrapping_key, key, 0, length)
    call("WrapKey", session, mechanism, wrapping_key, key, out, length)
    return read(handle("UnwrapKey", session, mechanism, unwrapping_key, out, word_at(length), *template(readable)))


session = log_in()
material, readable = os.urandom(32), {CLASS: words(4), KEY_TYPE: words(0x1F), SENSITIVE: b"\0"}
key = handle("CreateObject", session, *template(readable | {VALUE: material, ENCRYPT: b"\1", WRAP: b"\1", UNWRAP: b"\1", DERIVE: b"\1"}))

call("FindObjectsInit", session, *template({WRAP: b"\1", DERIVE: b"\1"}))
found = pointer(words(0))
if handle("FindObjects", session, 0, 2) == 1 and handle("FindObjects", session, found, 1) == 1 and word_at(found) == key:
    print("counting")

values, count = template({4: words(16), 7: words(1, 32), 5: b"label", 6: b"context"})
kdf = value(0x80000001, words(0x251, count, values))
derived = handle("DeriveKey", session, kdf, key, *template(readable | {VALUE_LEN: words(32)}))
if read(derived) == hmac.digest(material, b"\0\1label\0context\0\0\1\0", "sha256"):
    print("SP 800-108")

iv = pointer(bytes(12))
if wrap_and_unwrap(value(0x1087, words(iv, 12, 0, 0, 0, 128)), key, key) == material and any(ctypes.string_at(iv, 12)):
    print("AES-GCM")

public = pointer(words(0))
private = handle("GenerateKeyPair", session, words(0, 0, 0), *template({MODULUS_BITS: words(2048), WRAP: b"\1"}), *template({UNWRAP: b"\1"}), public)
if wrap_and_unwrap(value(0x1054, words(256, pointer(words(0x250, 2, 0, 0, 0)))), word_at(public), private) == material:
    print("RSA-AES")

ml_dsa, signature = value(0x1D, words(1, pointer(b"context"), 7)), pointer(bytes(3309))
private = handle("GenerateKeyPair", session, words(0x1C, 0, 0), *template({PARAMETER_SET: words(2), VERIFY: b"\1"}), *template({SIGN: b"\1"}), public)
call("SignInit", session, ml_dsa, private)
call("Sign", session, b"text", 4, signature, words(3309))
call("VerifyInit", session, ml_dsa, word_at(public))
call("Verify", session, b"text", 4, signature, 3309)
call("GetAttributeValue", session, private, words(PARAMETER_SET, found, 8), 1)
if word_at(found) == 2:
    print("ML-DSA")
