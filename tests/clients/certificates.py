"""A certificate authority and certificates for tests, made with the openssl command.

    ca = Authority(directory)                      ca.certificate is the PEM file to trust
    server = ca.issue("server")                    valid for localhost and 127.0.0.1, as a server and as a client
    alice = ca.issue("alice", subject="/O=Shop/CN=alice")

    server.certificate, server.key                 PEM files
    server.pem                                     one PEM file with the key and the chain
    server.pkcs12(), ca.pkcs12()                   PKCS12 files with PASSWORD
    broker_settings(server)                        the ssl.* settings of a broker
    ca.context(alice)                              an ssl.SSLContext for a Python client
"""
import itertools
import os
import shutil
import ssl
import subprocess

PASSWORD = "store-secret"
LOOPBACK = "DNS:localhost,IP:127.0.0.1"
SERIALS = itertools.count(2)


def available():
    return shutil.which("openssl") is not None


def openssl(*arguments):
    done = subprocess.run(["openssl", *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr


def read(path):
    with open(path, encoding="ascii") as file:
        return file.read()


def write(path, text):
    """Replaces the file atomically, as a certificate manager does."""
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write(text)
    os.replace(path + ".new", path)
    return path


def key_options(rsa):
    return ["-nodes", "-newkey"] + (["rsa:2048"] if rsa else ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"])


class Identity:
    """A key and its certificate."""

    def __init__(self, authority, base):
        self.authority, self.base = authority, base
        self.key, self.certificate, self.pem = base + ".key", base + ".crt", base + ".pem"

    def pkcs12(self, *options):
        openssl("pkcs12", "-export", "-in", self.pem, "-passout", "pass:" + PASSWORD, "-out", self.base + ".p12", *options)
        return self.base + ".p12"

    def encrypted_key(self, password=PASSWORD):
        openssl("pkcs8", "-topk8", "-in", self.key, "-passout", "pass:" + password, "-out", self.base + ".encrypted.key")
        return self.base + ".encrypted.key"


class Authority:
    """A root authority, or an intermediate one if `parent` is given."""

    def __init__(self, directory, name="ca", parent=None):
        self.directory, self.base = str(directory), os.path.join(str(directory), name)
        self.key, self.certificate = self.base + ".key", self.base + ".crt"
        signer = ["-CA", parent.certificate, "-CAkey", parent.key] if parent else []
        openssl("req", "-x509", *key_options(False), *signer, "-subj", f"/CN=Test {name}", "-days", "30",
                "-addext", "keyUsage=critical,keyCertSign,cRLSign", "-keyout", self.key, "-out", self.certificate)
        self.chain = read(self.certificate) + parent.chain if parent else ""

    def issue(self, name, subject=None, names=LOOPBACK, rsa=False, days=30):
        """With days=-1 the certificate has already expired."""
        made = Identity(self, os.path.join(self.directory, name))
        extensions = ["-addext", "subjectAltName=" + names] if names else []
        openssl("req", "-new", "-utf8", *key_options(rsa), "-subj", subject or "/CN=" + name, *extensions,
                "-keyout", made.key, "-out", made.base + ".csr")
        openssl("x509", "-req", "-in", made.base + ".csr", "-CA", self.certificate, "-CAkey", self.key, "-days", str(days),
                "-set_serial", str(next(SERIALS)), "-copy_extensions", "copy", "-out", made.certificate)
        write(made.pem, read(made.key) + read(made.certificate) + self.chain)
        return made

    def pkcs12(self):
        """A trust store for Weir and librdkafka. Java needs an attribute that only keytool adds, so give it the PEM file."""
        openssl("pkcs12", "-export", "-nokeys", "-in", self.certificate, "-passout", "pass:" + PASSWORD, "-out", self.base + ".p12")
        return self.base + ".p12"

    def context(self, identity=None):
        context = ssl.create_default_context(cafile=self.certificate)
        if identity:
            context.load_cert_chain(identity.pem)
        return context


def broker_settings(identity, prefix=""):
    """`prefix` is such as "listener.name.internal."."""
    return {prefix + "ssl.keystore.type": "PEM", prefix + "ssl.keystore.location": identity.pem,
            prefix + "ssl.truststore.type": "PEM", prefix + "ssl.truststore.location": identity.authority.certificate}
