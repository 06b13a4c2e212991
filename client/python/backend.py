"""A PEP 517 backend that needs only the standard library. As a script: backend.py DIRECTORY."""

import base64
import hashlib
import sys
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent
VERSION = "0.10.0-dev"  # copied from internal/version/VERSION
METADATA = """\
Metadata-Version: 2.1
Name: granary-client
Version: {version}
Summary: Python client for Granary
Requires-Python: >=3.10
Provides-Extra: pandas
Requires-Dist: pandas>=2; extra == "pandas"
Description-Content-Type: text/markdown

"""
WHEEL = "Wheel-Version: 1.0\nGenerator: granary\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Write the wheel, and return its file name."""
    version = VERSION.replace("-dev", ".dev0").replace("-rc.", "rc")  # PEP 440
    info = f"granary_client-{version}.dist-info"
    sources = [*sorted(ROOT.glob("granary/*.py")), ROOT / "granary/py.typed"]
    files = {f"granary/{path.name}": path.read_bytes() for path in sources}
    files[f"{info}/METADATA"] = METADATA.format(version=version).encode() + (ROOT / "README.md").read_bytes()
    files[f"{info}/LICENSE"] = (ROOT / "LICENSE").read_bytes()
    files[f"{info}/WHEEL"] = WHEEL.encode()
    record = ""
    for path, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
        record += f"{path},sha256={digest},{len(data)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    name = f"granary_client-{version}-py3-none-any.whl"
    with zipfile.ZipFile(Path(wheel_directory, name), "w") as wheel:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)  # its fixed date makes the build reproducible
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return name


if __name__ == "__main__":
    build_wheel(sys.argv[1])
