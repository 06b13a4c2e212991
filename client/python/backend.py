"""A PEP 517 backend that needs only the standard library. As a script: backend.py DIRECTORY GO_VERSION."""

import base64
import hashlib
import re
import sys
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent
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


def python_version(go_version: str) -> str:
    """Convert a release tag or a Go pseudo-version to PEP 440."""
    match = re.fullmatch(r"v(\d+\.\d+\.\d+)(?:-(rc|alpha|beta)\.?(\d+))?(?:[-.].*?(\d{14})-(\w+))?(\+\w+)?", go_version)
    if not match:
        raise ValueError(f"cannot convert the version {go_version} for Python; use a tag such as v1.2.3 or v1.2.3-rc.1")
    release, stage, number, time, commit, dirty = match.groups("")
    if stage:
        release += {"alpha": "a", "beta": "b", "rc": "rc"}[stage] + number + (".post0" if time else "")
    return f"{release}.dev{time}+{commit}{dirty.replace('+', '.')}" if time else release + dirty


def write_wheel(directory: str, version: str) -> str:
    """Write the wheel, and return its file name."""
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
    with zipfile.ZipFile(Path(directory, name), "w") as wheel:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)  # its fixed date makes the build reproducible
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return name


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Build a checkout for pip."""
    return write_wheel(wheel_directory, "0.0.0")


if __name__ == "__main__":
    write_wheel(sys.argv[1], python_version(sys.argv[2]))
