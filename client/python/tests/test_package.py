import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).parents[1]


class Package(unittest.TestCase):
    def test_pip_installs_a_copy_of_the_directory(self):
        with tempfile.TemporaryDirectory() as directory:
            copy, site = shutil.copytree(ROOT, Path(directory, "a/b/copy")), Path(directory, "site")
            pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-cache-dir"]
            subprocess.run([*pip, "--root-user-action=ignore", "--target", site, copy], check=True)
            subprocess.run([sys.executable, "-E", "-c", "import granary.aio"], cwd=site, check=True)
            installed = next(site.glob("*.dist-info/LICENSE")).read_text()
        self.assertEqual(installed, ROOT.parents[1].joinpath("LICENSE").read_text())

    def test_stubs_from_protoc_share_the_package(self):
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "granary/v1").mkdir(parents=True)
            Path(directory, "granary/v1/event_pb2.py").touch()
            program = "import granary.v1.event_pb2; from granary import Client"
            subprocess.run([sys.executable, "-Bc", program], cwd=directory, env={"PYTHONPATH": ROOT}, check=True)
