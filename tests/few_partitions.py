"""Gives the new nodes of a process as many partitions as the variable `FEW_PARTITIONS` says.

With the default of 256, a node takes twice as long to start and a cluster four times as long to form.
"""

import os


def install():
    if partitions := int(os.environ.get("FEW_PARTITIONS", 0)):
        from node.social import blob_references
        from storage.directory import DataDirectory

        DataDirectory.open.__func__.__kwdefaults__["partition_count"] = partitions
        blob_references.BLOB_PARTITIONS = partitions
