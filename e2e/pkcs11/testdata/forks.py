"""Forks while threads sign. Each child starts anew with the library, logs in and signs, as a web server's worker does.

Arguments: the library, the PIN, the label of an EC key, the number of children.
"""

import ctypes
import os
import sys
import threading

library, pin, label, children = sys.argv[1], sys.argv[2].encode(), sys.argv[3].encode(), int(sys.argv[4])

Number = ctypes.c_ulong


class Attribute(ctypes.Structure):
    _fields_ = [("type", Number), ("value", ctypes.c_void_p), ("length", Number)]


class Mechanism(ctypes.Structure):
    _fields_ = [("type", Number), ("parameter", ctypes.c_void_p), ("length", Number)]


# Places of the functions in CK_FUNCTION_LIST, after the version.
INITIALIZE, OPEN_SESSION, LOGIN, FIND_INIT, FIND, FIND_FINAL, SIGN_INIT, SIGN = 0, 12, 18, 26, 27, 28, 42, 43
CLASS, LABEL, PRIVATE_KEY, ECDSA, USER, SERIAL_SESSION = 0, 3, 3, 0x1041, 1, 4

functions = ctypes.POINTER(ctypes.c_void_p)()
ctypes.CDLL(library).C_GetFunctionList(ctypes.byref(functions))


def call(place, *arguments):
    result = ctypes.CFUNCTYPE(Number)(functions[1 + place])
    result.argtypes = None
    code = result(*arguments)
    if code != 0:
        raise RuntimeError(f"function {place} returned {code:#x}")


def begin():
    """Initialises the library, logs in, and returns the key."""
    call(INITIALIZE, None)
    session = open_session()
    call(LOGIN, session, Number(USER), pin, Number(len(pin)))
    kind, name = Number(PRIVATE_KEY), ctypes.create_string_buffer(label, len(label))
    template = (Attribute * 2)(
        Attribute(CLASS, ctypes.cast(ctypes.byref(kind), ctypes.c_void_p), 8),
        Attribute(LABEL, ctypes.cast(name, ctypes.c_void_p), len(label)),
    )
    key, found = Number(), Number()
    call(FIND_INIT, session, template, Number(2))
    call(FIND, session, ctypes.byref(key), Number(1), ctypes.byref(found))
    call(FIND_FINAL, session)
    if found.value != 1:
        raise RuntimeError("the key is missing")
    return session, key


def open_session():
    session = Number()
    call(OPEN_SESSION, Number(0), Number(SERIAL_SESSION), None, None, ctypes.byref(session))
    return session


def sign(session, key):
    signature, length = ctypes.create_string_buffer(64), Number(64)
    call(SIGN_INIT, session, ctypes.byref(Mechanism(ECDSA, None, 0)), key)
    call(SIGN, session, b"d" * 32, Number(32), signature, ctypes.byref(length))


def sign_until(done, key):
    session = open_session()
    while not done.is_set():
        sign(session, key)


_, parents_key = begin()
done = threading.Event()
threads = [threading.Thread(target=sign_until, args=(done, parents_key)) for _ in range(8)]
for thread in threads:
    thread.start()
signed = 0
for _ in range(children):
    child = os.fork()
    if child == 0:
        status = 1
        try:
            sign(*begin())
            status = 0
        finally:
            os._exit(status)
    signed += os.waitpid(child, 0)[1] == 0
done.set()
for thread in threads:
    thread.join()
print(f"{signed} of {children} children signed")
