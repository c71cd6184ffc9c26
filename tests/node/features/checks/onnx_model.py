"""Makes a tiny ONNX model: the means of red, green and blue, as shares."""

# Numbers of fields in onnx.proto, and of its types.
FLOAT, INT, INTS = 1, 2, 7
IR_VERSION, OPSET = 8, 13


def varint(value):
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    return bytes([*out, value])


def field(number, value):
    """A field of a Protocol Buffers message: a number, a text, or a message in bytes."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def tensor(name, shape):
    dimensions = b"".join(field(1, field(1, size)) for size in shape)
    return field(1, name) + field(2, field(1, field(1, FLOAT) + field(2, dimensions)))


def attribute(name, numbers):
    return field(1, name) + b"".join(field(8, number) for number in numbers) + field(20, INTS)


def colour_model(edge):
    """The model for pictures of `edge` × `edge` pixels, with the colours before rows and columns."""
    mean = field(1, "pixels") + field(2, "means") + field(4, "ReduceMean")
    mean += field(5, attribute("axes", (2, 3)))
    share = field(1, "means") + field(2, "shares") + field(4, "Softmax")
    share += field(5, field(1, "axis") + field(3, 1) + field(20, INT))
    graph = field(1, mean) + field(1, share) + field(2, "colours")
    graph += field(11, tensor("pixels", (1, 3, edge, edge))) + field(12, tensor("shares", (1, 3, 1, 1)))
    return field(1, IR_VERSION) + field(7, graph) + field(8, field(2, OPSET))
