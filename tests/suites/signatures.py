"""Prints random signatures, and whether OpenSSL accepts them: see src/base/crypto/signature/tests.rs"""

import random
import sys
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa, utils
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

HASHES = {"sha256": hashes.SHA256(), "sha384": hashes.SHA384(), "sha512": hashes.SHA512()}
CURVES = {"p256": (ec.SECP256R1(), 32), "p384": (ec.SECP384R1(), 48)}
# Bit lengths at a byte or 64-bit boundary, or one bit to either side.
MODULUS_BITS = [1024, 1031, 2047, 2048, 2049, 3072, 4096]
EXPONENTS = [3, 65537, 2**32 + 15, 2**64 - 59]


def filled(pad, digest):
    if pad == "pkcs1":
        return padding.PKCS1v15()
    return padding.PSS(padding.MGF1(digest), digest.digest_size)


def is_right(kind, digest, parts, message, signature):
    """What OpenSSL says."""
    try:
        if kind == "ed25519":
            ed25519.Ed25519PublicKey.from_public_bytes(parts[0]).verify(signature, message)
        elif kind in CURVES:
            curve, size = CURVES[kind]
            key = ec.EllipticCurvePublicKey.from_encoded_point(curve, parts[0])
            r, s = (int.from_bytes(half, "big") for half in (signature[:size], signature[size:]))
            key.verify(utils.encode_dss_signature(r, s), message, ec.ECDSA(HASHES[digest]))
        else:
            modulus, exponent = (int.from_bytes(part, "big") for part in parts)
            key = rsa.RSAPublicNumbers(exponent, modulus).public_key()
            key.verify(signature, message, filled(kind, HASHES[digest]), HASHES[digest])
        return True
    except Exception:  # A wrong signature, or a number that can be no key.
        return False


def changed(data):
    """One bit of the data is different."""
    at = random.randrange(8 * len(data))
    return bytes(byte ^ (1 << at % 8 if index == at // 8 else 0) for index, byte in enumerate(data))


def show(kind, digest, parts, message, signature):
    """Prints a right signature, and one with a change."""
    wrong = [parts[0], message, signature]
    at = random.choice([0, 1, 2, 2] if message else [0, 2])
    wrong[at] = changed(wrong[at])
    for first, message, signature in ([parts[0], message, signature], wrong):
        key = [first] + parts[1:]
        verdict = "yes" if is_right(kind, digest, key, message, signature) else "no"
        print(kind, digest, ",".join(map(bytes.hex, key)), message.hex() or "-", signature.hex(), verdict)


def rsa_key(bits, exponent):
    """A key of this exponent. OpenSSL makes only those of common exponents."""
    while True:
        made = rsa.generate_private_key(65537, bits).private_numbers()
        p, q = made.p, made.q
        try:
            d = pow(exponent, -1, (p - 1) * (q - 1))
        except ValueError:
            continue
        public = rsa.RSAPublicNumbers(exponent, p * q)
        crt = rsa.rsa_crt_dmp1(d, p), rsa.rsa_crt_dmq1(d, q), rsa.rsa_crt_iqmp(p, q)
        return rsa.RSAPrivateNumbers(p, q, d, *crt, public).private_key()


def number(value):
    return value.to_bytes((value.bit_length() + 7) // 8, "big")


def main(count):
    for _ in range(count):
        digest = random.choice(list(HASHES))
        message = random.randbytes(random.randrange(300))
        for kind, (curve, size) in CURVES.items():
            key = ec.generate_private_key(curve)
            r, s = utils.decode_dss_signature(key.sign(message, ec.ECDSA(HASHES[digest])))
            point = key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
            show(kind, digest, [point], message, r.to_bytes(size, "big") + s.to_bytes(size, "big"))
        key = ed25519.Ed25519PrivateKey.generate()
        public = key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        show("ed25519", "-", [public], message, key.sign(message))
    for at, bits in enumerate(MODULUS_BITS):
        key = rsa_key(bits, EXPONENTS[at % len(EXPONENTS)])
        public = key.public_key().public_numbers()
        for _ in range(count // 50):
            message = random.randbytes(random.randrange(300))
            for digest, made in HASHES.items():
                for kind in ("pkcs1", "pss"):
                    if kind == "pss" and bits < 16 * made.digest_size + 17:
                        continue
                    signature = key.sign(message, filled(kind, made), made)
                    show(kind, digest, [number(public.n), number(public.e)], message, signature)


main(int(sys.argv[1]))
