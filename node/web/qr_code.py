"""QR codes as paths of SVG, which pages may contain although their policy allows no inline images."""

from typing import Final, NamedTuple

QUIET: Final = 4  # modules of the white border that readers need (ISO/IEC 18004)


class QrCode(NamedTuple):
    size: int  # modules on each side, with the border
    path: str  # of the dark modules, in the same unit


def qr_code(text: str) -> QrCode:
    # Imported here because few pages need it.
    import segno

    matrix = segno.make_qr(text, error="m").matrix
    runs = []
    for y, row in enumerate(matrix, QUIET):
        start = None
        for x, dark in enumerate((*row, 0), QUIET):
            if dark and start is None:
                start = x
            elif not dark and start is not None:
                runs.append(f"M{start} {y}h{x - start}v1h-{x - start}z")
                start = None
    return QrCode(len(matrix) + 2 * QUIET, "".join(runs))
