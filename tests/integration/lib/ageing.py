"""Ages a store, while its present tree keeps its size."""

import json
import os
import time
from pathlib import Path

USER = 65534
WAITING = 50  # The jobs in the queue, and the keys in one transaction.


class Store:
    def __init__(self, mount):
        self.mount = Path(mount)
        self.jobs = self.age = 0
        self.put(["app/key", "app/busy", "app/web/one"])
        self.pass_jobs(WAITING)
        for path in ("app", "app/key", "app/busy", "app/queue"):
            os.chown(self.mount / path, USER, USER)
        self.put(["app/key"], value="edited")
        self.edit = self.revision()

    def revision(self):
        return int((self.mount / ".revision").read_text())

    def put(self, paths, delete=(), **fields):
        puts = [{"path": path, "value": "v" * 100, **fields} for path in paths]
        (self.mount / ".txn").write_text(json.dumps({"put": puts, "delete": delete}))

    def pass_jobs(self, count):
        """Adds jobs to the queue, and removes as many of the oldest."""
        new = range(self.jobs, self.jobs + count)
        self.put([f"app/queue/{n:08}" for n in new], [f"app/queue/{n - WAITING:08}" for n in new])
        self.jobs += count

    def age_to(self, age):
        """Goes on to that many versions of one key, expired keys and jobs."""
        batches = range(self.age, age, WAITING)
        # A transaction would make only one version too, and costs more.
        with open(self.mount / "app/busy", "r+b") as busy:
            for n in range(self.age, age):
                os.pwrite(busy.fileno(), b"%0100d" % n, 0)
        for first in batches:
            self.put([f"app/web/{first + n:08}" for n in range(WAITING)], ttl="1s")
        while len(os.listdir(self.mount / "app/web")) > 1:
            time.sleep(0.2)
        for _ in batches:
            self.pass_jobs(WAITING)
        self.age = age
