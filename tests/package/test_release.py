"""The steps of the release workflow."""

import hashlib
import shutil
import tarfile

from release_files import REPOSITORY, SOURCES, VERSION, Case, packages, write_checksums

RELEASE = SOURCES / "deploy/release"


class Release(Case):
    def copy_sources(self):
        shutil.copytree(SOURCES / "deploy", self.home / "deploy", ignore=shutil.ignore_patterns("laravel"))
        for name in ("Cargo.toml", "README.md"):
            shutil.copy(SOURCES / name, self.home)
        for name in (".ci", "tests"):
            (self.home / name).mkdir()

    def test_tag_address_changelog_and_proof_must_agree(self):
        self.copy_sources()
        self.stand_in("proof", 'test "$*" = --check -a -e green')
        (self.home / ".ci/release").symlink_to("../stand-ins/proof")
        address = "https://git.example/new/home"
        check = ("deploy/release", "check", f"v{VERSION}", address)
        self.assertIn("the tag is v9", self.call(RELEASE, "check", "v9", REPOSITORY, code=1))
        self.assertIn(f"deploy/set-repository {address}", self.call(*check, code=1))
        self.call("deploy/set-repository", address)
        self.assertIn("needs a green proof", self.call(*check, code=1))
        (self.home / "green").touch()
        self.call(*check)
        self.call("grep", "-rF", REPOSITORY, ".", SOURCES / ".github", code=1)
        (self.home / "deploy/guide/changelog.md").write_text("## 0.0.1\n\n* Old.\n")
        self.assertIn("no entry", self.call(*check, code=1))

    def test_the_packed_programs_are_tried(self):
        self.assertIn("node-1", self.call(RELEASE, "try", packages()))

    def test_only_a_whole_release_with_the_proved_programs_is_collected_and_published(self):
        self.copy_sources()
        collect = ("deploy/release", "collect")
        others, out = shutil.copytree(packages(), self.home / "others"), self.home / "out"
        (archive,), (deb,), (image,) = (packages().glob(pattern) for pattern in ("*.tar.gz", "*.deb", "*-image.tar"))
        names = {"quorate_{0}_{2}.deb": deb, "quorate-{0}-{1}.tar.gz": archive, "quorate-{0}-{1}-image.tar": image,
                 "quoratectl-{0}-macos-{1}.tar.gz": archive}
        files = {others / name.format(VERSION, *processor): source for name, source in names.items()
                 for processor in [("x86_64", "amd64"), ("aarch64", "arm64")]}
        for file, source in files.items():
            shutil.copy(source, file)
        write_checksums(others)

        with tarfile.open(archive) as members:
            sums = {name: hashlib.sha256(members.extractfile(f"./bin/{name}").read()).hexdigest() for name in ("quorated", "quoratectl")}
        programs = [(f"{system}-{processor}", name) for processor in ("x86_64", "aarch64")
                    for system, name in [("linux", "quorated"), ("linux", "quoratectl"), ("macos", "quoratectl")]]
        rows = [f"| `{platform}/{name}` | SHA-256 | `{sums[name]}` | | |\n" for platform, name in programs]
        for row in rows:
            (self.home / "tests/PROOF.md").write_text("".join(rows).replace(row, row.replace("256 | `", "256 | `0")))
            self.assertIn("is not the program of", self.call(*collect, out, others, code=1))
        (self.home / "tests/PROOF.md").write_text("".join(rows))

        self.assertIn("is missing", self.call(*collect, out, packages(), code=1))
        for file, source in files.items():
            file.write_text("junk")
            self.assertIn("damaged", self.call(*collect, out, others, code=1))
            write_checksums(others)
            self.assertIn(f"{file.name} lacks quorate", self.call(*collect, out, others, code=1))
            shutil.copy(source, file)
        write_checksums(others)
        self.call(*collect, out, others, packages())
        self.assertEqual(self.call("sh", "-c", "cd out && sha256sum --check SHA256SUMS").count(": OK"), 10)

        self.stand_in("gh", 'echo "$@"; cat')
        said = self.call(RELEASE, "publish", out)
        for words in (f"release create v{VERSION}", f"]({REPOSITORY}/blob/v{VERSION}/deploy/guide/", *map(str, out.iterdir())):
            self.assertIn(words, said)
