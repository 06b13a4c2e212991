"""A channel with credentials from the environment variables that the granary CLI uses."""

from os import getenv
from pathlib import Path

import grpc


def read(path):
    return Path(path).read_bytes() if path else None


def connect(target):
    ca, cert, key = getenv("GRANARY_CA_FILE"), getenv("GRANARY_CERT_FILE"), getenv("GRANARY_KEY_FILE")
    token = getenv("GRANARY_TOKEN") or (read(getenv("GRANARY_TOKEN_FILE")) or b"").decode().strip()
    if directory := getenv("GRANARY_CERTS_DIR"):
        ca = ca or Path(directory, "ca.crt")
        if not cert and not token and Path(directory, "client.crt").exists():
            cert, key = Path(directory, "client.crt"), Path(directory, "client.key")
    if not (ca or cert or token):
        return grpc.insecure_channel(target)

    credentials = grpc.ssl_channel_credentials(read(ca), read(key), read(cert))
    if token:
        credentials = grpc.composite_channel_credentials(credentials, grpc.access_token_call_credentials(token))
    return grpc.secure_channel(target, credentials)
