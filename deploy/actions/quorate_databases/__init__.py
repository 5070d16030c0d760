"""What the programs `postgresql`, `mariadb` and `patroni` are made of. The guide is databases.md."""

import os
import sys

OLDEST_PYTHON = (3, 9)

# Any Python 3 must be able to read this file and the programs' own.
if sys.version_info < OLDEST_PYTHON:
    print("Quorate needs Python 3.9 or later, and this is Python " + sys.version.split()[0], file=sys.stderr)
    sys.exit(os.EX_SOFTWARE)
