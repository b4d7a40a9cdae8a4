"""OAuth tokens and keys of many kinds. They are valid from 1999 to 2096, which includes the clock of testing/synctest."""
import base64
import itertools
import json
import struct
from collections.abc import Callable

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa, utils
from protocol import Connection, string

SASL_HANDSHAKE, SASL_AUTHENTICATE = 17, 36
PAST, FUTURE = 920_000_000, 4_000_000_000
RSA = rsa.generate_private_key(65537, 2048)
# The x of this key begins with a zero byte, which some providers leave out.
EC = next(key for n in itertools.count(1) if (key := ec.derive_private_key(n, ec.SECP256R1())).public_key().public_numbers().x < 1 << 248)


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def encode_padded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def number(value: int, size: int) -> str:
    return encode(value.to_bytes(size, "big"))


def sign_rsa(data: bytes) -> bytes:
    return RSA.sign(data, padding.PKCS1v15(), hashes.SHA256())


def sign_ec(data: bytes) -> bytes:
    return b"".join(n.to_bytes(32, "big") for n in utils.decode_dss_signature(EC.sign(data, ec.ECDSA(hashes.SHA256()))))


def token(header: dict | None = None, sign: Callable[[bytes], bytes] = sign_rsa, coding: Callable[[bytes], str] = encode,
          **claims: object) -> str:
    """A field whose value is ... is left out."""
    parts = [{"alg": "RS256", "kid": "RSA key", **(header or {})},
             {"sub": "ann", "iss": "i", "aud": "a", "iat": PAST, "exp": FUTURE, **claims}]
    text = ".".join(coding(json.dumps({k: v for k, v in part.items() if v is not ...}).encode()) for part in parts)
    return text + "." + coding(sign(text.encode()))


def key_cases() -> dict[str, tuple[dict, str, Callable[[bytes], bytes]]]:
    """Returns each key with the algorithm and the signer of its token."""
    modulus, point = RSA.public_key().public_numbers().n, EC.public_key().public_numbers()
    keys = {}
    for name, fields in {
        "RSA key": {},
        "modulus with a sign byte": {"n": number(modulus, 257)},
        "modulus in standard base64": {"n": encode_padded(modulus.to_bytes(256, "big"))},
        "modulus in lines": {"n": base64.encodebytes(modulus.to_bytes(256, "big")).decode()},
        "key for encryption": {"use": "enc"},
        "key for another algorithm": {"alg": "RS512"},
        "key with a thumbprint in hex": {"x5t": "ab" * 20},
        "key with a field of the wrong type": {"e": 65537},
    }.items():
        keys[name] = {"kty": "RSA", "n": number(modulus, 256), "e": "AQAB", **fields}, "RS256", sign_rsa
    for name, size in {"EC key": 32, "short coordinate": 31, "coordinate with a sign byte": 33}.items():
        keys[name] = {"kty": "EC", "crv": "P-256", "x": number(point.x, size), "y": number(point.y, 32)}, "ES256", sign_ec
    for curve, key in {"Ed25519": ed25519.Ed25519PrivateKey.generate(), "Ed448": ed448.Ed448PrivateKey.generate()}.items():
        keys[curve] = {"kty": "OKP", "crv": curve, "x": encode(key.public_key().public_bytes_raw())}, "EdDSA", key.sign
    return keys


def cases() -> tuple[str, dict[str, str]]:
    """Returns the key set, and the tokens by name."""
    keys = key_cases()
    return json.dumps({"keys": [{"kid": name, **key} for name, (key, _, _) in keys.items()]}), {
        **{name: token({"kid": name, "alg": algorithm}, sign) for name, (_, algorithm, sign) in keys.items()},
        "no key id": token({"kid": ...}),
        "unknown key id": token({"kid": "unknown"}),
        "type at+jwt": token({"typ": "at+jwt"}),
        "unreadable certificate in the header": token({"x5c": ["AAAA"]}),
        "unreadable key in the header": token({"jwk": {"kty": "new"}}),
        "unknown critical header": token({"crit": ["new"], "new": 1}),
        "padded signature": token() + "==",
        "standard base64": token(coding=encode_padded),
        "wrong signature": token(sign=lambda _: sign_rsa(b"other")),
        "unsigned": token({"alg": "none"}, lambda _: b""),
        "expired": token(exp=PAST + 1),
        "not valid yet": token(nbf=FUTURE - 1),
        "issued in the future": token(iat=FUTURE - 1),
        "fractional times": token(iat=PAST + 0.5, exp=FUTURE + 0.5),
        "expiry in milliseconds": token(exp=FUTURE * 1000),
        "expiry as text": token(exp=str(FUTURE)),
        "null nbf": token(nbf=None),
        "numeric id": token(jti=7),
        "numeric subject": token(sub=7),
        "several audiences": token(aud=["b", "a"]),
        "other audience": token(aud="b"),
        "other issuer": token(iss="j"),
        "list of scopes": token(scope=["a", "b"]),
        **{"no " + claim: token(**{claim: ...}) for claim in ("sub", "iss", "aud", "iat", "exp")},
    }


def accepted(port: int, text: str) -> bool:
    with Connection(port) as connection:
        connection.request(SASL_HANDSHAKE, 1, string("OAUTHBEARER"))
        message = f"n,,\1auth=Bearer {text}\1\1".encode()
        try:
            response = connection.request(SASL_AUTHENTICATE, 0, struct.pack(">i", len(message)) + message)
        except ConnectionError:
            return False
        code, _message, challenge_size = response.number(2), response.string(), response.number(4)
        return code == 0 and challenge_size == 0
