"""`.ci/release` in a repository of its own, with parts that take no time."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

PARTS = """
good = { shows = "one", run = "echo good >> target/calls; echo 'RESULT: a | b'; echo '   EXCUSED: 7 %'" }
picky = { shows = "two", run = "echo picky >> target/calls; . target/behaviour" }
user = { shows = "three", run = "cat $QUORATE_PROGRAMS/quorated >> target/calls", packaged = true }

[build]
shows = "four"
run = "echo build >> target/calls; bin=$CANDIDATE/linux-$(uname -m)/bin; mkdir -p $bin; cp target/compiled $bin/quorated"
builds = true
"""
MAC = """
[mac]
shows = "five"
run = "echo mac >> target/calls; mkdir -p $CANDIDATE/macos/bin; echo for a Mac > $CANDIDATE/macos/bin/quoratectl"
builds = true
packaged = true
"""
ALL = ["build", "good", "picky", "program"]


class Proof(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in [".ci", "tests", "target"]:
            (self.root / name).mkdir()
        shutil.copy(Path(__file__).parents[2] / ".ci/release", self.root / ".ci")
        self.write(".ci/release.toml", PARTS)
        self.write(".gitignore", "target")
        self.write("target/behaviour", "true")
        self.write("target/compiled", "program\n")
        self.git("init")
        self.commit("code")

    def write(self, name, text):
        (self.root / name).write_text(text)

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.test", *words],
                       cwd=self.root, check=True, capture_output=True)

    def commit(self, name):
        self.write(name, "new")
        self.git("add", ".")
        self.git("commit", "-m", name)

    def release(self, *parts):
        """The exit code, and the parts that ran."""
        self.write("target/calls", "")
        ran = subprocess.run([self.root / ".ci/release", *parts], env=os.environ | {"CARGO_TARGET_DIR": "target"},
                             capture_output=True, text=True, check=False, start_new_session=True)
        self.said = ran.stderr
        return ran.returncode, (self.root / "target/calls").read_text().split()

    def page(self):
        return (self.root / "tests/PROOF.md").read_text()

    def test_it_continues_with_what_has_failed(self):
        self.write("target/behaviour", "false")
        self.assertEqual(self.release(), (1, ALL))
        self.assertIn("Not green:** 3 of 4", self.page())
        self.assertIn("**FAILED**", self.page())
        self.assertEqual(self.release("--check"), (1, []))
        self.write("target/behaviour", "true")
        self.assertEqual(self.release(), (0, ["picky"]))
        self.assertIn("Green:** 4 of 4", self.page())
        self.assertIn("| passed: a / b | 7 % |", self.page())
        self.assertIn(hashlib.sha256(b"program\n").hexdigest(), self.page())
        self.assertEqual(self.release("--check"), (0, []))

    def test_a_result_outlasts_only_changes_of_documents(self):
        self.release()
        green = self.page()
        self.commit("manual.md")
        self.assertEqual(self.release(), (0, []))
        self.assertEqual(self.release("--check"), (0, []))
        self.commit("mend")
        self.assertEqual(self.release("--check"), (1, []))
        self.assertIn("differs in mend", self.said)
        self.assertEqual(self.page(), green)
        self.assertEqual(self.release("good"), (0, ["good"]))
        self.assertIn("Not green:** 1 of 4", self.page())
        self.assertEqual(self.release(), (0, ["build", "picky", "program"]))

    def test_another_machine_goes_on_if_it_compiles_the_same_programs(self):
        self.release("user", "good")
        shutil.rmtree(self.root / "target/candidate")
        self.assertEqual(self.release("build"), (0, ["build"]))
        self.assertEqual(self.release(), (0, ["picky"]))

    def test_another_machine_need_not_compile_the_other_platforms_again(self):
        self.write(".ci/release.toml", PARTS + MAC)
        self.commit("platforms")
        checksum = hashlib.sha256(b"for a Mac\n").hexdigest()
        self.assertEqual(self.release("mac"), (0, ["build", "mac"]))
        shutil.rmtree(self.root / "target/candidate")
        self.assertEqual(self.release(), (0, ALL))
        self.assertIn(checksum, self.page())
        self.write("target/compiled", "other\n")
        self.release("build")
        self.assertNotIn(checksum, self.page())
        self.assertEqual(self.release(), (0, ["other", "mac"]))

    def test_no_result_is_carried_over_to_other_programs(self):
        self.release()
        self.write("target/compiled", "other\n")
        self.assertEqual(self.release("build"), (0, ["build"]))
        self.assertEqual(self.release("--check"), (1, []))
        self.assertEqual(self.release(), (0, ["other"]))

    def test_changed_files_are_built_again_before_a_part_gets_them(self):
        self.release()
        (program,) = self.root.glob("target/candidate/*/bin/quorated")
        program.write_text("changed")
        self.assertEqual(self.release("user"), (0, ["build", "program"]))

    def test_a_failed_build_ends_the_run(self):
        (self.root / "target/compiled").unlink()
        self.assertEqual(self.release(), (1, ["build"]))

    def test_the_seed_changes_only_with_the_candidate(self):
        self.write("target/behaviour", "echo $SEED >> target/calls; false")
        first = self.release("picky")
        self.commit("manual.md")
        self.assertEqual(self.release("picky"), first)
        self.commit("mend")
        self.assertNotEqual(self.release("picky"), first)

    def test_code_outside_the_commit_proves_nothing(self):
        self.release()
        for edit in ("code", "new-code"):
            self.write("target/behaviour", f"echo edit >> {edit}")
            self.assertEqual(self.release("picky", "good"), (1, ["picky"]))
            self.assertEqual(self.release(), (2, []))
            self.assertEqual(self.release("--check"), (1, []))
            self.git("checkout", "code")

    def test_a_part_that_outlives_the_runner_keeps_the_lock(self):
        os.mkfifo(self.root / "target/end")
        self.write("target/behaviour", "kill $PPID; cat target/end")
        self.release("picky")
        self.addCleanup(self.write, "target/end", "")
        with (self.root / "target/proof/lock").open() as lock, self.assertRaises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_an_interruption_changes_no_result(self):
        self.release()
        green = self.page()
        self.write("target/behaviour", "kill -INT 0")
        self.assertEqual(self.release("picky", "good"), (130, ["picky"]))
        self.assertEqual(self.page(), green)

    def test_a_clone_without_the_candidate_keeps_the_page(self):
        self.release()
        self.commit("manual.md")
        self.git("clone", "--depth=1", self.root.as_uri(), "target/shallow")
        self.root /= "target/shallow"
        (self.root / "target").mkdir()
        self.assertEqual(self.release(), (2, []))
        self.assertIn("--unshallow", self.said)
        self.assertIn("Green:", self.page())

    def test_an_unknown_part_runs_nothing(self):
        for word in ("god", "--keep", "--replay"):
            self.assertEqual(self.release("good", word), (2, []))
