"""Client certificates of many kinds. They are valid from 1999 to 2099, which includes the clock of testing/synctest."""
import ssl
from datetime import datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID
from protocol import Connection

KEY = rsa.generate_private_key(65537, 2048)  # of all clients
KEY_PEM = KEY.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
SHA256 = hashes.SHA256()
CA = x509.BasicConstraints(True, None)
AUTHORITY_KEYS = {cn: rsa.generate_private_key(65537, 2048) for cn in ("root", "issuing", "expired", "pinned", "constrained", "unknown")}


def name(text: str) -> x509.Name:
    return x509.Name.from_rfc4514_string(text if "=" in text else f"CN={text},O=acme")


def issue(subject: str, *critical: x509.ExtensionType, by: str = "root", until: int = 2099, salt: int = 0,
          optional: x509.ExtensionType | None = None) -> str:
    public = AUTHORITY_KEYS.get(subject, KEY).public_key()
    builder = x509.CertificateBuilder(name(by), name(subject), public, x509.random_serial_number(),
                                      datetime(1999, 1, 1), datetime(until, 2, 1))
    for extension in critical:
        builder = builder.add_extension(extension, True)
    if optional:
        builder = builder.add_extension(optional, False)
    scheme = padding.PSS(padding.MGF1(SHA256), salt) if salt else None
    return builder.sign(AUTHORITY_KEYS[by], SHA256, rsa_padding=scheme).public_bytes(Encoding.PEM).decode()


def edited(old: bytes, new: bytes, digest: hashes.HashAlgorithm = SHA256, signer: str = "root") -> str:
    """Returns a certificate that the library would not write. old and new have the same length."""
    cert = x509.load_pem_x509_certificate(issue("svc-app").encode())
    signature = AUTHORITY_KEYS[signer].sign(cert.tbs_certificate_bytes.replace(old, new), padding.PKCS1v15(), digest)
    return ssl.DER_cert_to_PEM_cert(cert.public_bytes(Encoding.DER).replace(cert.signature, signature).replace(old, new))


def below(extension: x509.ExtensionType, subject: str = "app", *own: x509.ExtensionType) -> str:
    """Returns a chain whose intermediate authority has an extension."""
    return issue(subject, *own, by="issuing") + issue("issuing", CA, extension)


def cases() -> tuple[str, dict[str, str]]:
    """Returns the truststore, and the chains by name."""
    acme, other = x509.DirectoryName(name("O=acme")), x509.DirectoryName(name("O=other"))
    only_acme, not_other = x509.NameConstraints([acme], None), x509.NameConstraints(None, [other])
    upn = x509.ObjectIdentifier("1.3.6.1.4.1.311.20.2.3")
    mixed = x509.NameConstraints([acme, x509.DNSName("acme.test"), x509.OtherName(upn, b"\x0c\x06@other")], None)
    alternative = x509.SubjectAlternativeName
    principal = alternative([x509.OtherName(upn, b"\x0c\x08app@acme")])
    for_servers = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])
    pkcs1 = bytes.fromhex("2a864886f70d0101")
    trusted = [issue("root", CA), issue("expired", CA, by="expired", until=1999), issue("pinned", for_servers, by="pinned"),
               issue("constrained", CA, only_acme, by="constrained")]
    return "".join(trusted), {
        "ordinary": issue("app"),
        "expired": issue("app", until=1999),
        "unknown authority": issue("app", by="unknown") + issue("unknown", CA, by="unknown"),
        "wrong signature": edited(b"", b"", signer="unknown"),
        "only for servers": issue("app", for_servers),
        "unknown critical extension": issue("app", x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b"\5\0")),
        "issuer is no authority": issue("app", by="issuing") + issue("issuing"),
        "expired intermediate": issue("app", by="issuing") + issue("issuing", CA, until=1999),
        "authority only for servers": below(for_servers),
        "permitted subject": below(only_acme),
        "permitted subject in capitals": below(only_acme, "CN=app,O=ACME"),
        "subject not permitted": below(only_acme, "CN=app,O=acme2"),
        "alternative name not permitted": below(only_acme, "app", alternative([other])),
        "subject not excluded": below(not_other),
        "excluded subject": below(not_other, "CN=app,O=Other"),
        "mixed constraints": below(mixed, "app", alternative([x509.DNSName("a.acme.test")])),
        "host not permitted": below(mixed, "app", alternative([x509.DNSName("a.other.test")])),
        "principal name not permitted": below(mixed, "app", principal),
        "within constraints that are not critical": issue("app", by="issuing") + issue("issuing", CA, optional=only_acme),
        "outside constraints that are not critical": issue("CN=app,O=other", by="issuing") + issue("issuing", CA, optional=only_acme),
        "common name permitted": below(mixed, "A.acme.test"),
        "common name not permitted": below(mixed, "a.other.test"),
        "common name of one label": below(mixed, "app"),
        "common name that is no host name": below(mixed, "my app"),
        "URN below constraints": below(mixed, "a.acme.test", alternative([x509.UniformResourceIdentifier("urn:acme:app")])),
        "within the root's constraints": issue("app", by="constrained"),
        "outside the root's constraints": issue("CN=app,O=other", by="constrained"),
        "critical principal name": issue("app", principal),
        "underscore in a host name": issue("app", alternative([x509.DNSName("a_b.test")])),
        "URI with an empty label": issue("app", alternative([x509.UniformResourceIdentifier("spiffe://acme..test/app")])),
        "issuer in another string type": edited(b"\x0c\x04root", b"\x13\x04root"),
        "issuer in capitals": edited(b"\x04root", b"\x04ROOT"),
        "underscore in a PrintableString": edited(b"\x0c\x07svc-app", b"\x13\x07svc_app"),
        "RSA-PSS": issue("app", salt=32),
        "RSA-PSS with the longest salt": issue("app", salt=222),
        "SHA-1": edited(pkcs1 + b"\x0b", pkcs1 + b"\x05", hashes.SHA1()),
        "SHA-224": edited(pkcs1 + b"\x0b", pkcs1 + b"\x0e", hashes.SHA224()),
        "expired root": issue("app", by="expired"),
        "root is no authority": issue("app", by="pinned"),
    }


def accepted(port: int, chain: str, work: Path) -> bool:
    (work / "client.pem").write_text(KEY_PEM + chain)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ciphers("DEFAULT:@SECLEVEL=0")  # or OpenSSL would not send the weaker certificates
    context.load_cert_chain(work / "client.pem")
    try:
        with Connection(port, context) as connection:
            connection.api_versions()
        return True
    except (ssl.SSLError, ConnectionError):
        return False
