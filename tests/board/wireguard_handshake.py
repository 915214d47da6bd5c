"""The first message of WireGuard's handshake, with a date of the test's choice."""

import hashlib
import hmac
import socket
import struct
from base64 import b64decode

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

INITIATION, RESPONSE = 1, 2
TAI64_OF_1970 = 2**62 + 10


def digest(data):
    return hashlib.blake2s(data).digest()


def derive(chain, secret):
    """HKDF: the next chaining key, and a key to encrypt with."""
    extracted = hmac.digest(chain, secret, hashlib.blake2s)
    chain = hmac.digest(extracted, b"\1", hashlib.blake2s)
    return chain, hmac.digest(extracted, chain + b"\2", hashlib.blake2s)


def shake_hands(endpoint, hub_key, private_key, date_s):
    """Fails unless the hub answers, and has thus noted the date."""
    hub = b64decode(hub_key)
    static, ephemeral = X25519PrivateKey.from_private_bytes(b64decode(private_key)), X25519PrivateKey.generate()
    offered = ephemeral.public_key().public_bytes_raw()

    # The protocol prescribes both texts.
    transcript = chain = digest(b"Noise_IKpsk2_25519_ChaChaPoly_BLAKE2s")
    for part in (b"WireGuard v1 zx2c4 Jason@zx2c4.com", hub, offered):
        transcript = digest(transcript + part)
    chain, _ = derive(chain, offered)

    message = struct.pack("<II", INITIATION, 1) + offered
    date = struct.pack(">QI", TAI64_OF_1970 + date_s, 0)
    for own, field in ((ephemeral, static.public_key().public_bytes_raw()), (static, date)):
        chain, key = derive(chain, own.exchange(X25519PublicKey.from_public_bytes(hub)))
        sealed = ChaCha20Poly1305(key).encrypt(bytes(12), field, transcript)
        transcript = digest(transcript + sealed)
        message += sealed
    message += hashlib.blake2s(message, digest_size=16, key=digest(b"mac1----" + hub)).digest() + bytes(16)

    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(10)
        client.sendto(message, endpoint)
        assert client.recv(256)[0] == RESPONSE
