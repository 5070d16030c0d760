"""`.ci/release` in a repository of its own, with parts that take no time."""

import fcntl
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

PARTS = """
good = { shows = "one", run = "echo good >> target/calls; echo 'RESULT: a | b'" }
picky = { shows = "two", run = "echo picky >> target/calls; . target/behaviour", replay = ". target/behaviour" }
"""


class Proof(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in [".ci", "tests", "target"]:
            (self.root / name).mkdir()
        shutil.copy(Path(__file__).parents[2] / ".ci/release", self.root / ".ci")
        self.write(".ci/release.toml", PARTS)
        self.write(".gitignore", "target")
        self.write("target/behaviour", "true")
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
                             capture_output=True, check=False)
        return ran.returncode, (self.root / "target/calls").read_text().split()

    def page(self):
        return (self.root / "tests/PROOF.md").read_text()

    def test_it_continues_with_what_has_failed(self):
        self.write("target/behaviour", "false")
        self.assertEqual(self.release(), (1, ["good", "picky"]))
        self.assertIn("incomplete:** 1 of 2", self.page())
        self.assertIn("**FAILED**", self.page())
        self.write("target/behaviour", "true")
        self.assertEqual(self.release(), (0, ["picky"]))
        self.assertIn("is complete:** 2 of 2", self.page())
        self.assertIn("| passed: a / b |", self.page())

    def test_a_result_outlasts_only_changes_of_documents(self):
        self.release()
        self.commit("manual.md")
        self.assertEqual(self.release(), (0, []))
        self.commit("mend")
        self.assertEqual(self.release("good"), (0, ["good"]))
        self.assertIn("incomplete:** 1 of 2", self.page())
        self.assertIn("Code has changed since", self.page())
        self.assertEqual(self.release(), (0, ["picky"]))

    def test_a_result_is_kept_for_one_mend_with_its_reason(self):
        self.release()
        self.commit("mend")
        self.assertEqual(self.release("--keep", "A slip.", "good"), (0, []))
        self.assertEqual(self.release("--keep", "It changes only picky.", "good"), (0, []))
        self.assertEqual(self.release(), (0, ["picky"]))
        self.assertIn("is complete:** 2 of 2", self.page())
        self.assertIn("for `good`: It changes only picky.", self.page())
        self.assertIn("1 ran with earlier code", self.page())
        self.assertNotIn("A slip.", self.page())
        self.commit("another mend")
        self.assertEqual(self.release(), (0, ["good", "picky"]))
        self.assertNotIn("Kept", self.page())
        self.assertNotIn("earlier code", self.page())

    def test_only_a_pass_can_be_kept_and_only_with_a_reason(self):
        self.write("target/behaviour", "false")
        self.release()
        self.commit("mend")
        for words in [("why", "good", "picky"), (" ", "good"), ("good",), ("picky", "good"), ()]:
            self.assertEqual(self.release("--keep", *words), (2, []))
        self.assertNotIn("Kept", self.page())

    def test_seeds_are_fresh_only_after_a_pass(self):
        seeds = []
        for ending in ["false", "false", "true", "true"]:
            self.write("target/behaviour", f"echo RESULT: seeds from $FIRST_SEED; echo $FIRST_SEED >> target/calls; {ending}")
            _, (_, seed) = self.release("picky")
            seeds.append(seed)
        self.assertEqual([seed == seeds[0] for seed in seeds], [True, True, True, False])

    def test_a_replay_needs_a_mend_and_every_failed_world(self):
        replay = ["--replay", "a judge", "picky"]
        self.write("target/behaviour", "printf 'RESULT: world %s fails\\n' 7 9; false")
        self.release("picky")
        self.assertEqual(self.release(*replay), (2, []))
        self.commit("mend")
        self.write("target/behaviour", "echo $FIRST_SEED >> target/calls; test $FIRST_SEED = 7")
        self.assertEqual(self.release(*replay), (1, ["7", "9"]))
        self.assertIn("**FAILED**", self.page())
        self.write("target/behaviour", "true")
        self.assertEqual(self.release(*replay), (0, []))
        self.assertEqual(self.release(), (0, ["good"]))
        self.assertRegex(self.page(), "(?s)passed: after a mend.*world 7 fails; world 9 fails.*`picky`: a judge")

    def test_a_replay_does_not_cover_a_mend_of_the_product(self):
        for file in ["src/mend.rs", "Cargo.toml", ".cargo/config.toml"]:
            self.write("target/behaviour", "echo RESULT: world 7 fails; false")
            self.release("picky")
            (self.root / file).parent.mkdir(exist_ok=True)
            self.commit(file)
            self.write("target/behaviour", "true")
            self.assertEqual(self.release("--replay", "a rule", "picky"), (2, []))
            self.assertIn("**FAILED**", self.page())

    def test_a_replay_mends_no_other_failure(self):
        for number, failure in enumerate(["false", "echo RESULT: world 7 fails; echo edit >> code"]):
            self.write("target/behaviour", failure)
            self.release("picky")
            self.commit(f"mend{number}")
            self.assertEqual(self.release("--replay", "a judge", "picky"), (2, []))

    def test_code_outside_the_commit_proves_nothing(self):
        self.write("target/behaviour", "echo edit >> code")
        self.assertEqual(self.release("picky"), (1, ["picky"]))
        self.assertEqual(self.release(), (2, []))

    def test_a_part_that_outlives_the_runner_keeps_the_lock(self):
        os.mkfifo(self.root / "target/end")
        self.write("target/behaviour", "kill $PPID; cat target/end")
        self.release("picky")
        self.addCleanup(self.write, "target/end", "")
        with (self.root / "target/proof/lock").open() as lock, self.assertRaises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_an_unknown_part_runs_nothing(self):
        self.assertEqual(self.release("good", "god"), (2, []))
