"""Opens models with onnxruntime. No other module may import that library, because it reports its use to its
maker unless a variable is set before the import."""

import os
from pathlib import Path
from typing import Any

os.environ["ORT_DISABLE_TELEMETRY"] = "1"

import onnxruntime


def open_session(model: Path) -> Any:
    """Return a session that uses one thread. Raises the errors of onnxruntime for an unusable file."""
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = options.inter_op_num_threads = 1
    return onnxruntime.InferenceSession(str(model), options, providers=["CPUExecutionProvider"])
