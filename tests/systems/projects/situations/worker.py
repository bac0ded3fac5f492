"""Does jobs.  Without Redis it ends; with the argument ``sulk`` it runs on, and does nothing more."""

import sys
import time

from kit import redis

worked = False
while True:
    try:
        if job := redis("BRPOP", "jobs", 1):
            worked = redis("SET", f"done:{job[1]}", 1)
    except OSError:
        if worked and "sulk" not in sys.argv:
            raise
        time.sleep(3600 if worked else 0.1)
