"""PostgreSQL 13. harness.py has the usage."""

import os

from harness import call, check, fails, play


def it_is_refused_by_name(west, east):
    west.create()
    east.create(west)
    refusal = "needs PostgreSQL 14 or later"
    assert refusal in west.order("look 0") and refusal in west.attempt("rejoin", east.address).stderr
    assert fails(call("lag", west, east, 1), refusal) and fails(check("fence", west, east), refusal)
    assert check("alive", west, west)["exit"] == os.EX_TEMPFAIL


play(it_is_refused_by_name)
