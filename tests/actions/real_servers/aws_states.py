"""The examples `rds` and `auto-scaling` in the states that moto lacks. usage: aws_states.py DEPLOY_DIRECTORY [TEST…]

The fake follows AWS's API references. The real CLI, which must be on the PATH, reads its answers by AWS's own models.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl
from xml.sax.saxutils import escape

EXAMPLES = Path(sys.argv.pop(1), "actions/examples")
PASSED, FAILED, UNKNOWN = 0, 1, 75
SUBJECTS = ("DBInstanceIdentifier", "AutoScalingGroupNames.member.1", "TargetGroupArn", "LoadBalancerName")
WEB, API = (f"arn:aws:elasticloadbalancing:us-east-1:123456789012:targetgroup/{name}/73e2d6bc24d8a067" for name in ("web", "api"))
STARTING = {"State": "initial", "Reason": "Elb.InitialHealthChecking", "Description": "Initial health checks in progress"}
UNUSED = {"State": "unused", "Reason": "Target.NotInUse"}
HEALTHY = {"State": "healthy"}


class Refusal(NamedTuple):
    status: int
    code: str


def xml(value: object) -> str:
    if isinstance(value, dict):
        return "".join(f"<{name}>{xml(inner)}</{name}>" for name, inner in value.items())
    if isinstance(value, list):
        return "".join(xml({"member": item}) for item in value)
    return escape(str(value))


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        action = request["Action"]
        answer = {}
        if action.startswith("Describe"):
            answer = self.server.answers[next(request[key] for key in SUBJECTS if key in request)]
        else:
            self.server.changes.append(request)
        if answer is None:
            return
        status, body = 200, {f"{action}Response": {f"{action}Result": answer}}
        if isinstance(answer, Refusal):
            status, body = answer.status, {"ErrorResponse": {"Error": {"Code": answer.code, "Message": "words of AWS"}}}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(xml(body).encode())

    def log_message(self, *_: object) -> None:
        pass


class Example(unittest.TestCase):
    command: tuple[str, ...]

    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        server = self.enterContext(HTTPServer(("127.0.0.1", 0), Handler))
        # By the name that a request asks about. `None` closes the connection.
        self.answers = server.answers = {}
        self.changes = server.changes = []
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"
        (self.home / "aws").write_text(f'#!/bin/sh\nexec {shutil.which("aws")} --endpoint-url {self.url} "$@"\n')
        (self.home / "aws").chmod(0o700)

    def expect(self, call: str, code: int, words: str = "", **variables: str) -> str:
        environment = {
            "PATH": f"{self.home}:{os.defpath}",
            "HOME": str(self.home),
            "STATE_DIRECTORY": str(self.home),
            "HTTPS_PROXY": self.url,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ACCESS_KEY_ID": "testing",
            "AWS_SECRET_ACCESS_KEY": "testing",
            "AWS_MAX_ATTEMPTS": "1",
            "QUORATE_CALL": "run" if call == "run" else "check",
            "QUORATE_PHASE": "gate" if call == "gate" else "promote",
            "QUORATE_FROM": "west",
            "QUORATE_TO": "east",
        }
        program, *arguments = self.command
        done = subprocess.run([EXAMPLES / program, *arguments], env=environment | variables, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done)
        self.assertIn(words, done.stdout)
        return done.stdout


class Rds(Example):
    command = ("rds", "west=eu-west-1/app-west", "east=us-east-1/app-east")

    def replica(self, replication: str | None, backup_days: int = 14) -> None:
        info = {"StatusType": "read replication", "Status": replication}
        info |= {"Normal": "false", "Message": "Streaming replication\nhas stopped."} if replication == "error" else {"Normal": "true"}
        instance = {
            "DBInstanceStatus": "available",
            "ReadReplicaSourceDBInstanceIdentifier": "arn:aws:rds:eu-west-1:123456789012:db:app-west",
            "BackupRetentionPeriod": backup_days,
        }
        if replication:
            instance["StatusInfos"] = {"DBInstanceStatusInfo": info}
        self.answers["app-east"] = {"DBInstances": {"DBInstance": instance}}

    def primary(self, status: str | Refusal | None) -> None:
        self.answers["app-west"] = {"DBInstances": {"DBInstance": {"DBInstanceStatus": status}}} if isinstance(status, str) else status

    def break_replication(self, status: str = "error") -> None:
        self.replica("replicating")
        self.assertNotIn("warning", self.expect("gate", PASSED))
        self.replica(status)

    def let_minutes_pass(self, minutes: int) -> None:
        for note in self.home.glob("rds-*"):
            note.write_text(f"{int(note.read_text()) - 60 * minutes}\n")

    def test_only_replicating_passes(self) -> None:
        for status in "stopped", "terminated", "replication stop point set", "replication degraded":
            self.replica(status)
            self.expect("gate", FAILED, status)
        self.replica(None)
        self.expect("gate", UNKNOWN, "says nothing")

    def test_replication_that_broke_with_the_primary_passes_throughout_the_outage(self) -> None:
        self.break_replication()
        for status in "failed", Refusal(503, "ServiceUnavailable"), None, "stopped":
            self.primary(status)
            self.let_minutes_pass(3)
            self.expect("gate", PASSED, "Streaming replication has stopped.")
        self.expect("check", FAILED, "Streaming replication has stopped.")
        self.expect("run", UNKNOWN, "is being promoted")

    def test_replication_that_broke_earlier_holds_the_failover(self) -> None:
        self.break_replication()
        self.primary("available")
        self.expect("gate", UNKNOWN, "app-west: available")
        self.let_minutes_pass(6)
        self.expect("gate", FAILED, "Streaming replication has stopped.")
        self.primary(None)
        self.expect("gate", UNKNOWN, "did not see replication work")

    def test_replication_that_a_person_stopped_does_not_pass_in_an_outage(self) -> None:
        self.break_replication("stopped")
        self.primary(None)
        self.expect("gate", FAILED)
        self.replica("error")
        self.expect("gate", UNKNOWN)

    def test_a_key_for_only_the_replica_fails_over_within_five_minutes(self) -> None:
        self.break_replication()
        self.primary(Refusal(403, "AccessDenied"))
        for code in PASSED, FAILED:
            self.let_minutes_pass(3)
            self.expect("gate", code, "words of AWS")

    def test_a_node_without_a_usable_note_does_not_guess(self) -> None:
        self.replica("error")
        self.primary(None)
        self.expect("gate", UNKNOWN)
        (self.home / "rds-us-east-1-app-east").write_text(f"{int(time.time()) + 3600}\n")
        self.expect("gate", UNKNOWN)
        self.replica("replicating")
        self.expect("check", PASSED, "warning: cannot write", STATE_DIRECTORY=f"{self.home}/missing")

    def test_a_promotion_keeps_the_backups(self) -> None:
        self.replica("replicating")
        self.expect("run", UNKNOWN)
        self.replica("replicating", backup_days=0)
        self.expect("run", UNKNOWN, BACKUP_DAYS="35")
        self.expect("run", UNKNOWN)
        self.assertEqual([change.get("BackupRetentionPeriod") for change in self.changes], ["14", "35", "1"])
        self.expect("check", PASSED, "only one day")
        self.expect("check", FAILED, "0 to 35", BACKUP_DAYS="36")


class AutoScaling(Example):
    command = ("auto-scaling", "east=us-east-1/app/2")

    def group(self, count: int = 2, **more: Any) -> None:
        instances = [{"InstanceId": f"i-{number}", "LifecycleState": "InService", "HealthStatus": "Healthy"} for number in range(count)]
        group = {"MinSize": count, "MaxSize": 8, "Instances": instances, "TargetGroupARNs": [WEB], "LoadBalancerNames": []}
        self.answers["app"] = {"AutoScalingGroups": [group | more]}

    def targets(self, group: str, *states: dict[str, str] | None) -> None:
        targets = [{"Target": {"Id": f"i-{number}"}, "TargetHealth": state} for number, state in enumerate(states) if state]
        self.answers[group] = {"TargetHealthDescriptions": targets}

    def test_the_step_waits_for_each_target_group(self) -> None:
        self.group(TargetGroupARNs=[WEB, API])
        self.targets(WEB, HEALTHY, STARTING)
        self.targets(API, HEALTHY, HEALTHY)
        self.expect("run", UNKNOWN, "Initial health checks in progress")
        self.targets(WEB, HEALTHY, HEALTHY)
        self.assertNotIn("warning", self.expect("run", PASSED))

    def test_targets_of_another_group_do_not_count(self) -> None:
        self.group()
        self.targets(WEB, HEALTHY, None, HEALTHY)
        self.expect("run", UNKNOWN, "not registered")

    def test_the_step_waits_for_a_classic_load_balancer(self) -> None:
        self.group(TargetGroupARNs=[], LoadBalancerNames=["classic"])
        for state, code in ("OutOfService", UNKNOWN), ("InService", PASSED):
            self.answers["classic"] = {"InstanceStates": [{"InstanceId": name, "State": state} for name in ("i-0", "i-1")]}
            self.expect("run", code)

    def test_a_balancer_that_does_not_answer_holds_the_step_but_not_the_growth(self) -> None:
        self.group(MinSize=1)
        self.answers[WEB] = Refusal(400, "Throttling")
        self.expect("run", UNKNOWN, "words of AWS")
        self.assertEqual([change["MinSize"] for change in self.changes], ["2"])

    def test_without_the_right_or_a_balancer_the_step_ends_with_a_warning(self) -> None:
        self.group()
        self.answers[WEB] = Refusal(403, "AccessDenied")
        for call in "check", "run":
            self.assertIn("words of AWS", self.expect(call, PASSED).partition("warning: ")[2])
        self.targets(WEB, UNUSED, UNUSED)
        self.expect("run", PASSED, "no load balancer")

    def test_the_check_finds_a_group_that_would_not_serve(self) -> None:
        self.group(1, SuspendedProcesses=[{"ProcessName": "Launch"}])
        self.expect("check", FAILED, "Launch")
        self.group(Status="Delete in progress")
        self.expect("check", FAILED, "Delete in progress")
        self.group(1)
        self.targets(WEB, {"State": "unhealthy", "Reason": "Target.Timeout", "Description": "Request timed out"})
        self.expect("check", UNKNOWN, "Request timed out")
        self.group(0, SuspendedProcesses=[{"ProcessName": "AZRebalance"}])
        self.targets(WEB)
        self.assertNotIn("warning", self.expect("check", PASSED))
        self.assertEqual(self.changes, [])


unittest.main()
