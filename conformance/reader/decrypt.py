#!/usr/bin/env python3
"""Decrypt a symmetric KMS ciphertext with a keyward backup file, without running keyward.

The plaintext goes to standard output. Keys and the database stay in memory.
"""

# This is an independent implementation of docs/reference/cryptography.md. If it needs a fact
# that is only in the Go source, add that fact to the specification first.

import argparse
import base64
import codecs
import hashlib
import hmac
import io
import json
import re
import sqlite3
import sys
import tarfile
import uuid
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

import cbor2
import zstandard
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric import ec, mlkem
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.cmac import CMAC
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

KEY_SIZE = 32
NONCE_SIZE = 24
TAG_SIZE = 16


class ReaderError(Exception):
    """A failure whose message contains no secrets and is meant for the user."""


# Notation


def hmac_sha256(key: bytes, message: bytes) -> bytes:
    return hmac.digest(key, message, "sha256")


def expand(key: bytes, info: bytes, length: int = KEY_SIZE) -> bytes:
    return HKDFExpand(SHA256(), length, info).derive(key)


def hkdf(key: bytes, salt: bytes, info: bytes) -> bytes:
    return expand(hmac_sha256(salt, key), info)


def open_box(key: bytes, box: bytes, aad: bytes) -> bytes:
    """Decrypt a nonce followed by an XAES-256-GCM ciphertext."""
    if len(box) < NONCE_SIZE + TAG_SIZE:
        raise InvalidTag

    derived = b""
    for half in (1, 2):
        cmac = CMAC(AES(key))
        cmac.update(half.to_bytes(2) + b"X\0" + box[:12])
        derived += cmac.finalize()

    return AESGCM(derived).decrypt(box[12:NONCE_SIZE], box[NONCE_SIZE:], aad)


def split(data: bytes, size: int) -> list[bytes]:
    return [data[start : start + size] for start in range(0, len(data), size)]


# Root key


def derive(secret: bytes, label: str) -> bytes:
    return expand(secret, b"keyward root key v1 derive\0" + label.encode())


def unwrap(secret: bytes, label: str, wrapped: bytes) -> bytes:
    key = expand(secret, b"keyward root key v1 seal\0" + label.encode())
    return open_box(key, wrapped[1:], label.encode())


def uncover(root: list[bytes], value: bytes) -> bytes:
    """Remove the layers that root key rotations have added."""
    while value.startswith(b"\x02covered"):
        number = int.from_bytes(value[8:12])
        value = unwrap(root[number - 1], "cover", value[12:])
    return value


def decapsulate(seed: bytes, ciphertext: bytes, ephemeral: bytes) -> bytes:
    """Return the shared secret of MLKEM768-P256."""
    stream = hashlib.shake_256(seed).digest(64 + 4 * KEY_SIZE)
    post_quantum = mlkem.MLKEM768PrivateKey.from_seed_bytes(stream[:64]).decapsulate(ciphertext)

    curve = ec.SECP256R1()
    scalars = map(int.from_bytes, split(stream[64:], KEY_SIZE))
    private = ec.derive_private_key(next(x for x in scalars if 0 < x < curve.group_order), curve)
    public = private.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    peer = ec.EllipticCurvePublicKey.from_encoded_point(curve, ephemeral)
    classical = private.exchange(ec.ECDH(), peer)

    combined = post_quantum + classical + ephemeral + public + b"MLKEM768-P256"
    return hashlib.sha3_256(combined).digest()


def open_hpke(seed: bytes, message: bytes, info: bytes) -> bytes:
    """Decrypt a single message in HPKE's base mode (RFC 9180, section 5.1)."""
    stream = io.BytesIO(message)
    shared = decapsulate(seed, stream.read(1088), stream.read(65))

    suite = b"HPKE-v1" + b"HPKE" + bytes.fromhex("0050 0001 0002")
    psk_id_hash = hmac_sha256(b"", suite + b"psk_id_hash")
    info_hash = hmac_sha256(b"", suite + b"info_hash" + info)
    context = b"\0" + psk_id_hash + info_hash
    secret = hmac_sha256(shared, suite + b"secret")

    def labeled_expand(label: bytes, length: int) -> bytes:
        return expand(secret, length.to_bytes(2) + suite + label + context, length)

    cipher = AESGCM(labeled_expand(b"key", KEY_SIZE))
    return cipher.decrypt(labeled_expand(b"base_nonce", 12), stream.read(), b"")


def decode_text(saved: bytes) -> str:
    utf16 = saved.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return saved.decode("utf-16" if utf16 else "utf-8-sig")


def passphrase_forms(saved: bytes) -> list[bytes]:
    """Return a file's passphrase, followed by the forms that old seals may have used."""
    text = saved
    with suppress(UnicodeError):
        text = decode_text(saved).encode()
    text = text.removesuffix(b"\n").removesuffix(b"\r")

    old = [saved, saved.rstrip(b"\r\n"), text + b"\n", text + b"\r\n", codecs.BOM_UTF8 + text]
    return list(dict.fromkeys([text, *old]))


def open_seal(file: dict[str, Any], entry: dict[str, Any], seal_key: bytes) -> list[bytes] | None:
    """Return the root secrets, oldest first, or None if seal_key does not match the entry."""
    salt = base64.b64decode(entry["salt"]).hex()
    version = 4 if entry.get("strict") else 1
    header = f"keyward root key file\0{version}\0{entry['seal']}\0{salt}".encode()

    sealed = base64.b64decode(entry["sealed"])
    try:
        first = open_box(expand(seal_key, b"keyward root key file v1"), sealed[1:], header)
    except InvalidTag:
        return None
    if "secrets" not in file:
        return [first]

    seed = expand(seal_key, b"keyward key pair of a seal v1\0" + salt.encode())
    newest = open_hpke(seed, base64.b64decode(entry["newest"]), header)
    earlier = unwrap(newest, "earlier secrets", base64.b64decode(file["earlier"]))
    if not hmac.compare_digest(earlier[:KEY_SIZE], first):
        raise InvalidTag

    return [*split(earlier, KEY_SIZE), newest]


def verify_root_key_file(file: dict[str, Any], newest: bytes) -> None:
    if file["version"] == 1:
        return

    def select(source: dict[str, Any], names: str) -> dict[str, Any]:
        return {name: source[name] for name in names.split() if source.get(name)}

    entry_fields = "id seal salt sealed key"
    if file["version"] > 2:
        entry_fields += " public proof newest strict"
    content = select(file, "version seals last secrets earlier provenFrom renewing adopted")
    content["seals"] = [select(entry, entry_fields) for entry in file["seals"]]

    text = json.dumps(content, separators=(",", ":"), ensure_ascii=False)
    text = re.sub("[<>&]", lambda match: f"\\u{ord(match[0]):04x}", text)
    expected = hmac_sha256(derive(newest, "list of seals"), text.encode())
    if not hmac.compare_digest(expected, base64.b64decode(file["mac"])):
        raise InvalidTag


def unlock(file: dict[str, Any], passphrase_file: bytes) -> list[bytes]:
    """Return the root secrets of a root key file, oldest first."""
    seals = [
        (entry, int(match[1]))
        for entry in file.get("seals", [file])
        if (match := re.fullmatch(r"passphrase \(PBKDF2-SHA512, (\d+)\)", entry["seal"]))
    ]
    if not seals:
        raise ReaderError("the backup has no passphrase; this reader supports no other seal")

    for passphrase in passphrase_forms(passphrase_file):
        for entry, iterations in seals:
            salt = base64.b64decode(entry["salt"])
            seal_key = hashlib.pbkdf2_hmac("sha512", passphrase, salt, iterations, KEY_SIZE)
            if root := open_seal(file, entry, seal_key):
                verify_root_key_file(file, root[-1])
                return root

    raise ReaderError("wrong passphrase: it unlocks none of the backup's seals")


# Backup files

CHUNK_SIZE = 1 << 20
END_OF_FILE = 1
TRUNCATED = "the backup file is truncated or corrupted"


def read_exactly(file: io.BufferedReader, size: int) -> bytes:
    data = file.read(size)
    if len(data) < size:
        raise ReaderError(TRUNCATED)
    return data


def read_first_section(file: io.BufferedReader, version: int, key: bytes) -> bytes:
    """Authenticate every chunk, and return the plaintext of the first section."""
    cipher = AESGCM(key)
    section = []
    in_first_section = True

    for number in count():
        if version == 1:
            chunk = file.read(CHUNK_SIZE + TAG_SIZE)
            flag = 0 if file.peek(1) else END_OF_FILE
        else:
            prefix = read_exactly(file, 4)
            flag = prefix[0]
            chunk = read_exactly(file, int.from_bytes(prefix[1:]))

        try:
            plaintext = cipher.decrypt(number.to_bytes(8) + flag.to_bytes(4), chunk, b"")
        except InvalidTag:
            raise ReaderError(TRUNCATED) from None

        if in_first_section:
            section.append(plaintext)
            in_first_section = flag == 0
        if flag == END_OF_FILE:
            break

    if file.read(1):
        raise ReaderError("the backup file is corrupted: there is data after its last chunk")
    return b"".join(section)


def load_database(section: bytes) -> sqlite3.Connection:
    stream = zstandard.ZstdDecompressor().stream_reader(section, read_across_frames=True)
    with tarfile.open(fileobj=stream, mode="r|") as archive:
        for member in archive:
            if member.name == "keyward.db" and (content := archive.extractfile(member)):
                image = bytearray(content.read())
                break
        else:
            raise ReaderError("the backup file contains no database")

    # An in-memory database cannot be in WAL mode: https://sqlite.org/c3ref/deserialize.html
    image[18:20] = b"\x01\x01"

    database = sqlite3.connect(":memory:")
    database.deserialize(image)
    database.row_factory = sqlite3.Row
    return database


def open_backup(path: Path, passphrase_file: bytes) -> tuple[list[bytes], sqlite3.Connection]:
    """Return the root secrets and the database of a backup file."""
    with path.open("rb") as file:
        head = read_exactly(file, 13)
        if not head.startswith(b"KWBACKUP"):
            raise ReaderError(f"{path} is not a keyward backup file")

        version = head[8]
        if version not in (1, 2):
            raise ReaderError(f"backup format {version} is not supported")

        root_key_file = read_exactly(file, int.from_bytes(head[9:]))
        head += root_key_file + read_exactly(file, 32)
        try:
            root = unlock(json.loads(root_key_file), passphrase_file)
        except (InvalidTag, LookupError, TypeError, ValueError):
            raise ReaderError("the root key in the backup file is corrupted") from None

        key = derive(root[-1], "backup file " + hashlib.sha256(head).hexdigest())
        return root, load_database(read_first_section(file, version, key))


# Cluster backups


def cluster_backup_keys(root: list[bytes], database: sqlite3.Connection) -> Iterator[bytes]:
    provider = derive(root[0], "hsm platform backups")
    share_key = hkdf(provider, b"", b"keyward hsm manufacturer share v1")

    query = "SELECT value FROM setting WHERE name = 'cloudhsm/manufacturer share'"
    for (shares,) in database.execute(query):
        for share in split(uncover(root, shares), NONCE_SIZE + KEY_SIZE + TAG_SIZE):
            yield hkdf(open_box(share_key, share, b""), provider, b"keyward hsm backup v1")


def cluster_backups(root: list[bytes], database: sqlite3.Connection) -> Iterator[dict[int, Any]]:
    """Yield the content of each complete cluster backup, newest first."""
    backup_keys = list(cluster_backup_keys(root, database))

    for (backup_id,) in database.execute("SELECT id FROM backup ORDER BY created_ms DESC"):
        query = "SELECT data FROM backup_part WHERE id = ? ORDER BY part"
        data = b"".join(part for (part,) in database.execute(query, [backup_id]))
        end = 12 + int.from_bytes(data[8:12])
        if not data.startswith(b"KWHSMBK\x01") or len(data) < end:
            continue

        for backup_key in backup_keys:
            # The metadata is parsed before it is authenticated, so it may have any shape.
            with suppress(InvalidTag, cbor2.CBORError, AttributeError, LookupError, TypeError):
                metadata = cbor2.loads(data[12:end])
                content_key = open_box(backup_key, metadata[6], metadata[1].encode())
                key = hkdf(content_key, b"", b"keyward hsm backup v1")
                yield cbor2.loads(open_box(key, data[end:], data[:end]))


def hsm_materials(
    root: list[bytes], database: sqlite3.Connection, backing_key_id: bytes
) -> Iterator[bytes]:
    for content in cluster_backups(root, database):
        masking_key = content[1][1]
        wrapping_key = hkdf(masking_key, b"", b"keyward hsm key wrapping v1")

        for key in cbor2.loads(content[2]).get(4) or []:
            if key.get(2) == backing_key_id and key.get(10, "secret-key") == "secret-key":
                original_id = key.get(14, backing_key_id)
                yield open_box(wrapping_key, key[9], original_id)


# Ciphertexts and key material

NOT_A_CIPHERTEXT = "the ciphertext is truncated, or is not from a symmetric keyward key"


def remove_frame(blob: bytes) -> tuple[bytes, bytes]:
    """Return the frame of a blob in the aws format, and the rest in the compact layout."""
    if not re.match(rb"\x01\x02[\x01-\x03]\x00\x78..[\x02\x03]", blob, re.DOTALL):
        return b"", blob

    if len(blob) < 57 or len(blob) != int.from_bytes(blob[5:7]):
        raise ReaderError(NOT_A_CIPHERTEXT)
    end = 57 + blob[56]
    if any(blob[57:end]):
        raise ReaderError(NOT_A_CIPHERTEXT)

    return blob[:7], blob[7:56] + blob[end:]


@dataclass(frozen=True)
class Ciphertext:
    frame: bytes
    header: bytes
    key_id: str
    material_prefix: str
    box: bytes

    @staticmethod
    def parse(blob: bytes) -> "Ciphertext":
        """Parse a CiphertextBlob, in binary or in Base64 as the AWS CLI prints it."""
        with suppress(ValueError):
            blob = base64.b64decode("".join(decode_text(blob).split()), validate=True)

        frame, blob = remove_frame(blob)
        if len(blob) < 33 + NONCE_SIZE + TAG_SIZE or blob[0] not in (1, 2, 3):
            raise ReaderError(NOT_A_CIPHERTEXT)

        version = blob[0]
        key_id = uuid.UUID(bytes=blob[1:17])
        return Ciphertext(
            frame=frame,
            header=blob[:33],
            key_id=f"mrk-{key_id.hex}" if version == 2 else str(key_id),
            material_prefix=blob[17:33].hex(),
            box=blob[33:] if version == 1 else blob[49:],
        )

    def associated_data(self, identity: str, context: dict[str, str]) -> bytes:
        def field(text: str) -> bytes:
            return len(text.encode()).to_bytes(4) + text.encode()

        pairs = (field(name) + field(context[name]) for name in sorted(context, key=str.encode))
        start = self.frame + self.header + field(identity)
        return start + len(context).to_bytes(4) + b"".join(pairs)


def stored_materials(
    root: list[bytes], row: sqlite3.Row, identity: str, prefix: str
) -> Iterator[bytes]:
    versions = {row["material_id"]: row["wrapped"]}
    for other in json.loads(row["details"] or "{}").get("others") or []:
        versions[other["id"]] = base64.b64decode(other.get("wrapped") or "")

    for material_id, wrapped in versions.items():
        if wrapped and material_id.startswith(prefix):
            label = f"kms key material {material_id} of {identity}"
            yield unwrap(root[0], label, uncover(root, wrapped))


def decrypt(
    root: list[bytes], database: sqlite3.Connection, ciphertext: Ciphertext, context: dict[str, str]
) -> bytes:
    key_id = ciphertext.key_id
    rows = database.execute("SELECT * FROM kms_key WHERE id = ?", [key_id]).fetchall()
    if not rows:
        raise ReaderError(f"the backup does not contain the key {key_id}")

    failure = f"the backup contains the key {key_id}, but not this ciphertext's key material"
    for row in rows:
        region = "" if key_id.startswith("mrk-") else row["region"]
        identity = f"arn:aws:kms:{region}:{row['account']}:key/{key_id}"
        aad = ciphertext.associated_data(identity, context)

        if row["origin"] == "EXTERNAL_KEY_STORE":
            raise ReaderError(f"the key {key_id} is in an external key store, not in the backup")
        if row["origin"] == "AWS_CLOUDHSM":
            materials = hsm_materials(root, database, bytes.fromhex(row["backing_key_id"]))
        else:
            materials = stored_materials(root, row, identity, ciphertext.material_prefix)

        for material in materials:
            try:
                return open_box(material, ciphertext.box, aad)
            except InvalidTag:
                failure = "wrong encryption context, or the ciphertext is corrupted"

    raise ReaderError(failure)


# Command line


def parse_context(text: str) -> dict[str, str]:
    with suppress(ValueError):
        context = json.loads(text)
        if isinstance(context, dict) and all(isinstance(v, str) for v in context.values()):
            return context
    raise argparse.ArgumentTypeError('expected a JSON object of strings, such as {"app": "shop"}')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("backup", type=Path, help="a file written by `keyward admin backup`")
    parser.add_argument("ciphertext", type=Path, help="a CiphertextBlob file, binary or Base64")
    parser.add_argument("--passphrase-file", type=Path, required=True, metavar="FILE")
    parser.add_argument(
        "--context", type=parse_context, default={}, metavar="JSON", help="the encryption context"
    )
    args = parser.parse_args()

    try:
        ciphertext = Ciphertext.parse(args.ciphertext.read_bytes())
        root, database = open_backup(args.backup, args.passphrase_file.read_bytes())
        with closing(database):
            plaintext = decrypt(root, database, ciphertext, args.context)

        sys.stdout.buffer.write(plaintext)
        sys.stdout.buffer.flush()
    except InvalidTag:
        sys.exit(f"{parser.prog}: the key material in this backup is corrupted; try an older one")
    except (ReaderError, OSError, sqlite3.Error) as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
