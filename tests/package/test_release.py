"""The steps of the release workflow."""

import shutil

from release_files import REPOSITORY, SOURCES, VERSION, Case, packages, write_checksums

RELEASE = SOURCES / "deploy/release"


class Release(Case):
    def test_tag_address_and_changelog_must_agree(self):
        shutil.copytree(SOURCES / "deploy", self.home / "deploy", ignore=shutil.ignore_patterns("laravel"))
        for name in ("Cargo.toml", "README.md"):
            shutil.copy(SOURCES / name, self.home)
        address = "https://git.example/new/home"
        check = ("deploy/release", "check", f"v{VERSION}", address)
        self.assertIn("the tag is v9", self.call(RELEASE, "check", "v9", REPOSITORY, code=1))
        self.assertIn(f"deploy/set-repository {address}", self.call(*check, code=1))
        self.call("deploy/set-repository", address)
        self.call(*check)
        self.call("grep", "-rF", REPOSITORY, ".", SOURCES / ".github", code=1)
        (self.home / "deploy/guide/changelog.md").write_text("## 0.0.1\n\n* Old.\n")
        self.assertIn("no entry", self.call(*check, code=1))

    def test_the_packed_programs_are_tried(self):
        self.assertIn("node-1", self.call(RELEASE, "try", packages()))

    def test_only_a_whole_release_is_collected_and_published(self):
        self.assertIn("is missing", self.call(RELEASE, "collect", self.home / "partial", packages(), code=1))
        others, out = shutil.copytree(packages(), self.home / "others"), self.home / "out"
        for processor, debian in [("x86_64", "amd64"), ("aarch64", "arm64")]:
            for name in ("quorate_{0}_{2}.deb", "quorate-{0}-{1}.tar.gz", "quorate-{0}-{1}-image.tar", "quoratectl-{0}-macos-{1}.tar.gz"):
                (others / name.format(VERSION, processor, debian)).write_text(name)
        self.assertIn("damaged", self.call(RELEASE, "collect", self.home / "damaged", others, code=1))
        write_checksums(others)
        self.call(RELEASE, "collect", out, others, packages())
        self.assertEqual(self.call("sh", "-c", "cd out && sha256sum --check SHA256SUMS").count(": OK"), 10)

        self.stand_in("gh", 'echo "$@"; cat')
        said = self.call(RELEASE, "publish", out)
        for words in (f"release create v{VERSION}", f"]({REPOSITORY}/blob/v{VERSION}/deploy/guide/", *map(str, out.iterdir())):
            self.assertIn(words, said)
