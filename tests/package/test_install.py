"""The install line, against a server on loopback that has GitHub's paths."""

import functools
import shutil
import threading
from http.server import HTTPServer, SimpleHTTPRequestHandler

from release_files import REPOSITORY, SOURCES, VERSION, Case, packages, write_checksums

LINE = f"curl -fsSL {REPOSITORY}/releases/latest/download/install.sh | sh"


class Releases(SimpleHTTPRequestHandler):
    def do_GET(self):
        if "/latest/" not in self.path:
            super().do_GET()
            return
        self.send_response(302)
        self.send_header("Location", self.path.replace("latest/download", f"download/v{VERSION}"))
        self.end_headers()

    def log_message(self, *_):
        pass


class Install(Case):
    def setUp(self):
        super().setUp()
        self.files = shutil.copytree(packages(), self.home / f"releases/download/v{VERSION}")
        [self.archive] = self.files.glob("*.tar.gz")
        server = self.enterContext(HTTPServer(("127.0.0.1", 0), functools.partial(Releases, directory=self.home)))
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.shutdown)
        self.address = f"http://127.0.0.1:{server.server_port}"
        self.prefix = self.home / "my programs"
        (self.home / "tmp").mkdir()
        self.environment |= {"QUORATE_REPOSITORY": self.address, "QUORATE_PREFIX": str(self.prefix), "TMPDIR": str(self.home / "tmp")}

    def install(self, **options):
        said = self.call("sh", "-c", LINE.replace(REPOSITORY, self.address), **options)
        self.assertEqual(list(self.home.glob("tmp/*")), [])
        return said

    def refuses(self, words, **variables):
        self.assertIn(words, self.install(code=1, **variables))
        self.assertEqual(list(self.prefix.glob("*")), [])

    def pretend(self, system, processor):
        self.stand_in("uname", f'if [ "$1" = -s ]; then echo {system}; else echo {processor}; fi')

    def test_the_guide_has_the_line_with_the_address_of_the_manifest(self):
        self.assertIn(LINE, (SOURCES / "deploy/guide/install.md").read_text())

    def test_it_installs_twice_and_leaves_directories_as_they_are(self):
        self.prefix.mkdir(mode=0o700)
        (self.home / "elsewhere").mkdir()
        (self.prefix / "bin").symlink_to(self.home / "elsewhere")
        for _ in range(2):
            self.assertIn(f"Installed Quorate {VERSION} in {self.prefix}/bin.", self.install())
        self.assertIn(VERSION, self.call(self.home / "elsewhere/quorated", "--version"))
        self.assertEqual(self.prefix.stat().st_mode & 0o777, 0o700)

    def test_each_machine_gets_its_file(self):
        self.stand_in("id", "echo 1000")
        self.stand_in("sudo", 'echo sudo "$@"')
        self.stand_in("systemd-sysusers", "")
        content = self.archive.read_bytes()
        for system, processor, debian, file, command in [
            ("Linux", "x86_64", "amd64", f"quorate_{VERSION}_amd64.deb", "apt-get install .*Lock::Timeout.*/{}"),
            ("Linux", "aarch64", "arm64", f"quorate_{VERSION}_arm64.deb", "apt-get install .*/{}"),
            ("Linux", "aarch64", "armhf", f"quorate-{VERSION}-aarch64.tar.gz", "tar .*/{} -C /usr "),
            ("Darwin", "arm64", "", f"quoratectl-{VERSION}-macos-aarch64.tar.gz", "tar .*/{} -C /usr/local "),
            ("Darwin", "x86_64", "", f"quoratectl-{VERSION}-macos-x86_64.tar.gz", "tar .*/{} -C /usr/local "),
        ]:
            (self.files / file).write_bytes(content)
            write_checksums(self.files)
            self.pretend(system, processor)
            self.stand_in("dpkg", f"echo {debian}")
            self.assertRegex(self.install(QUORATE_PREFIX=""), "sudo " + command.format(file))

    def test_a_file_that_is_changed_unlisted_or_missing_is_refused(self):
        self.archive.write_bytes(self.archive.read_bytes() + b"\0")
        self.refuses("wrong checksum")
        (self.files / "SHA256SUMS").write_text("<html>Sign in</html>")
        self.refuses("does not list")
        self.refuses(f"cannot download {self.address}/releases/download/v9.9.9/", QUORATE_VERSION="v9.9.9")
        self.refuses("must look like", QUORATE_VERSION="../1")

    def test_other_machines_are_refused(self):
        self.pretend("Linux", "riscv64")
        self.refuses("this machine is riscv64")
        self.pretend("FreeBSD", "amd64")
        self.refuses("this machine runs FreeBSD")

    def test_a_placeholder_and_plain_http_are_refused_before_any_request(self):
        self.stand_in("curl", "exit 1")
        for address, words in [("https://a.invalid", "no public address"), ("http://127.0.0.1.invalid", "must begin with https")]:
            self.assertIn(words, self.call("sh", self.files / "install.sh", code=1, QUORATE_REPOSITORY=address))
