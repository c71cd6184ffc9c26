"""Writes ONNX graphs whose matrices have 8 bits.

Weights go to a file next to the graph as they are added, so memory holds only one matrix at a time.
"""

import math
from pathlib import Path
from typing import Any, BinaryIO, Final

import numpy
import onnx
from numpy.typing import ArrayLike

from node.features.picture_search.model.vectors import PEAK_MIN, Floats, quantise

INPUT: Final = "input"
RUNTIME_DOMAIN: Final = "com.microsoft"  # of the operators that only onnxruntime has
OPERATOR_SETS: Final = {"": 20, RUNTIME_DOMAIN: 1}
IR_VERSION: Final = 9
INLINE_BYTES_MAX: Final = 64  # onnxruntime needs shapes and axes in the graph itself
ROTATED_WIDTH: Final = 64  # channels that are mixed with each other
WEIGHT_MAX: Final = 63  # larger weights overflow the 16-bit sums of processors without VNNI


def _rotation() -> Floats:
    """Return an orthogonal matrix whose entries all have one magnitude: Hadamard's, with random signs."""
    indexes = numpy.arange(ROTATED_WIDTH)
    hadamard = (-1.0) ** numpy.bitwise_count(indexes[:, None] & indexes)
    signs = numpy.random.RandomState(0).choice((-1, 1), (ROTATED_WIDTH, 1))  # equal in all versions of NumPy
    return numpy.asarray(hadamard * signs / math.sqrt(ROTATED_WIDTH), numpy.float32)


ROTATION: Final = _rotation()


class Graph:
    """A graph with one input. Values are passed by name."""

    def __init__(self, weights: BinaryIO) -> None:
        self._weights = weights
        self._nodes: list[onnx.NodeProto] = []
        self._constants: list[onnx.TensorProto] = []

    def add(self, operator: str, *inputs: str | ArrayLike, **attributes: Any) -> str:
        """Add a node and return its output. Inputs other than names become constants."""
        names = [value if isinstance(value, str) else self._constant(value) for value in inputs]
        output = f"{operator}_{len(self._nodes)}"
        self._nodes.append(onnx.helper.make_node(operator, names, [output], name=output, **attributes))
        return output

    def exact_linear(self, tokens: str | Floats, weight: Floats, bias: Floats) -> str:
        """Add `tokens @ weight.T + bias`."""
        return self.add("Gemm", tokens, weight, bias, transB=1)

    def fast_linear(self, tokens: str, weight: Floats, bias: Floats) -> str:
        """Add `tokens @ weight.T + bias` in 8 bits.

        A few channels and tokens are far larger than the others, which would be rounded to zero. So both
        factors are rotated, which spreads the outliers and keeps the product, and each token is scaled."""
        rotated_weight = (weight.reshape(-1, ROTATED_WIDTH) @ ROTATION).reshape(weight.shape)
        rows = quantise(rotated_weight, value_max=WEIGHT_MAX)
        blocks = self.add("Reshape", tokens, [-1, ROTATED_WIDTH])
        rotated = self.add("Reshape", self.add("MatMul", blocks, ROTATION), [-1, weight.shape[1]])
        peaks = self.add("Max", self.add("ReduceMax", self.add("Abs", rotated), [1]), PEAK_MIN)
        scaled = self.add("Div", rotated, peaks)
        product = self.add(
            "DynamicQuantizeMatMul", scaled, rows["values"].T, rows["scale"], domain=RUNTIME_DOMAIN
        )
        return self.add("Add", self.add("Mul", product, peaks), bias)

    def encode(self, input_shape: tuple[int, ...], output: str) -> bytes:
        """Return the content of the graph's file."""
        inputs = [onnx.helper.make_tensor_value_info(INPUT, onnx.TensorProto.FLOAT, input_shape)]
        outputs = [onnx.helper.make_tensor_value_info(output, onnx.TensorProto.FLOAT, None)]
        model = onnx.helper.make_model(
            onnx.helper.make_graph(self._nodes, "tower", inputs, outputs, self._constants),
            ir_version=IR_VERSION,
            opset_imports=[onnx.helper.make_opsetid(*entry) for entry in OPERATOR_SETS.items()],
        )
        return bytes(model.SerializeToString())

    def _constant(self, value: ArrayLike) -> str:
        array, name = numpy.asarray(value), f"constant_{len(self._constants)}"
        data_type = onnx.helper.np_dtype_to_tensor_dtype(array.dtype)
        tensor = onnx.TensorProto(name=name, dims=array.shape, data_type=data_type)
        if array.nbytes <= INLINE_BYTES_MAX:
            tensor.raw_data = array.tobytes()
        else:
            tensor.data_location = onnx.TensorProto.EXTERNAL
            tensor.external_data.add(key="location", value=Path(self._weights.name).name)
            tensor.external_data.add(key="offset", value=str(self._weights.tell()))
            tensor.external_data.add(key="length", value=str(array.nbytes))
            self._weights.write(array.tobytes())
        self._constants.append(tensor)
        return name
