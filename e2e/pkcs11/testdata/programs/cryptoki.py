"""Calls the functions of the PKCS #11 library. Numbers are passed as they are, and bytes as pointers."""
import ctypes, os, struct

library = ctypes.CDLL(os.environ["KEYWARD_PKCS11_MODULE"])
CLASS, VALUE, KEY_TYPE, SENSITIVE, ENCRYPT, WRAP, UNWRAP, DERIVE = 0, 0x11, 0x100, 0x103, 0x104, 0x106, 0x107, 0x10C
MODULUS_BITS, VALUE_LEN, EXTRACTABLE, UNWRAP_TEMPLATE = 0x121, 0x161, 0x162, 0x40000212
SIGN, VERIFY, PARAMETER_SET = 0x108, 0x10A, 0x61D
buffers = []  # keeps them alive


def pointer(data):
    buffers.append(ctypes.create_string_buffer(data, len(data)))
    return ctypes.addressof(buffers[-1])


def words(*numbers):
    return struct.pack(f"{len(numbers)}L", *numbers)


def value(kind, data):  # an attribute, a mechanism or a value of the KDF
    return words(kind, pointer(data), len(data))


def template(values):
    return pointer(b"".join(value(*v) for v in values.items())), len(values)


def call(name, *arguments):
    code = getattr(library, "C_" + name)(*(ctypes.c_ulong(pointer(a) if isinstance(a, bytes) else a) for a in arguments))
    assert code == 0, f"C_{name}: {code:#x}"


def word_at(address):
    return ctypes.c_ulong.from_address(address).value


def handle(name, *arguments):
    result = pointer(words(0))
    call(name, *arguments, result)
    return word_at(result)


def log_in():
    call("Initialize", 0)
    session, pin = handle("OpenSession", 0, 6, 0, 0), os.environb[b"CLOUDHSM_PIN"]
    call("Login", session, 1, pin, len(pin))
    return session
