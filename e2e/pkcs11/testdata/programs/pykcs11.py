"""Chooses a mechanism from the token's list, and signs with it."""
import os
import sys

import PyKCS11

CKM_ML_DSA = 0x1D

library = PyKCS11.PyKCS11Lib()
library.load(os.environ["KEYWARD_PKCS11_MODULE"])
slot = library.getSlotList(tokenPresent=True)[0]

numbers = PyKCS11.LowLevel.ckintlist()
assert library.lib.C_GetMechanismList(slot, numbers) == PyKCS11.CKR_OK
if CKM_ML_DSA in list(numbers):  # getMechanismList of version 1.5.12 would fail
    print("ML-DSA is listed")
    sys.exit()

for name in library.getMechanismList(slot):
    library.getMechanismInfo(slot, name)
assert "CKM_AES_CMAC" in library.getMechanismList(slot)

session = library.openSession(slot, PyKCS11.CKF_RW_SESSION)
session.login(os.environ["CLOUDHSM_PIN"])
key = session.generateKey([(PyKCS11.CKA_VALUE_LEN, 32), (PyKCS11.CKA_SIGN, True), (PyKCS11.CKA_VERIFY, True)])
cmac = PyKCS11.Mechanism(PyKCS11.CKM_AES_CMAC)
assert session.verify(key, b"text", session.sign(key, b"text", cmac), cmac)
print("signed")
