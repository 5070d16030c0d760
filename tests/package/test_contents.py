"""What the Debian package contains."""

import gzip
import re

from release_files import SOURCES, VERSION, Case, packages


class Contents(Case):
    def setUp(self):
        super().setUp()
        [self.package] = packages().glob("*.deb")
        self.call("dpkg-deb", "--extract", self.package, ".")
        self.manual = self.home / "usr/share/doc/quorate"

    def test_lintian_has_no_error_and_no_warning(self):
        self.call("lintian", "--allow-root", "--fail-on", "error,warning", self.package)

    def test_each_file_has_its_checksum(self):
        self.call("dpkg-deb", "--control", self.package)
        verified = self.call("md5sum", "--check", "DEBIAN/md5sums").splitlines()
        self.assertEqual(len(verified), sum(path.is_file() for path in self.home.glob("usr/**/*")))

    def test_licences_and_changes_are_named(self):
        self.assertIn("License: MIT or Apache-2.0", (self.manual / "copyright").read_text())
        self.assertIn(b"Tokio Contributors", gzip.decompress((self.manual / "libraries.txt.gz").read_bytes()))
        self.assertEqual(self.call("dpkg-parsechangelog", "-l", self.manual / "changelog.gz", "-S", "Version"), f"{VERSION}\n")

    def test_the_manual_is_whole_and_its_links_lead_to_files(self):
        wanted = [("the guide", file.name) for file in (SOURCES / "deploy/guide").iterdir()]
        for page in self.manual.glob("*.md"):
            links = re.findall(r'(?:\]\(|src=")([^)"#\s]+)', page.read_text())
            wanted += [(page.name, link) for link in links if "://" not in link]
        self.assertIn(("README.md", "install.md"), wanted)
        self.assertEqual([(page, link) for page, link in wanted if not (self.manual / link).exists()], [])
