"""A real Kafka broker for tests, with injected faults.

with quiretest.start(topics={"orders": 3}) as quire:
    producer = Producer({"bootstrap.servers": quire.bootstrap_servers})
"""

from ._options import Acl, Topic
from ._process import QuireError
from ._quire import Fault, Quire, QuireWarning, Record, Selection, start

__all__ = ["Acl", "Fault", "Quire", "QuireError", "QuireWarning", "Record", "Selection", "Topic", "start"]
