"""A certificate authority, and the Secrets of a release with TLS and users."""
import ssl

from commands import run
from pods import Pod
from release import Release

SECURE = {"tls": {"secret": "tls"}, "users": {"secret": "users"}}
NEW_KEY = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")


class Authority:
    def __init__(self, r: Release) -> None:
        self.release, self.key, self.file = r, r.home / "ca.key", r.home / "ca.crt"
        run(*NEW_KEY, "-keyout", self.key, "-out", self.file, "-subj", "/CN=Test CA")

    def issue(self) -> dict[str, str]:
        """Returns the files of tls.secret, with a new key."""
        home, domain = self.release.home, self.release.domain
        run(*NEW_KEY, "-keyout", home / "tls.key", "-out", home / "tls.crt", "-subj", "/O=Shop, Inc./CN=quire",
            "-CA", self.file, "-CAkey", self.key,
            "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=DNS:*.quire.{domain},DNS:quire.{domain}")
        return {name: (home / name).read_text() for name in ("tls.crt", "tls.key", "ca.crt")}

    def create_secrets(self) -> dict[str, str]:
        """Creates the Secrets that SECURE names. Returns the admin's files, for a client that mounts them as the mirror does."""
        self.release.secret("tls", self.issue())
        self.release.secret("users", {"admin": "secret"})
        return {"client.properties": login_properties("admin", "secret", "/etc/quire/source/ca.pem"), "ca.pem": self.file.read_text()}


def login_properties(user: str, password: str, truststore: str) -> str:
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    return (f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={truststore}\nsasl.mechanism=SCRAM-SHA-512\n"
            f"sasl.jaas.config={module} required username='{user}' password='{password}';\n")


def served_certificate(pod: Pod) -> str:
    with pod.forward(9092) as address:
        host, _, port = address.rpartition(":")
        return ssl.get_server_certificate((host, int(port)), timeout=30)
