"""Real image files for attaching."""

import random
import struct
import zlib


def write_png(path, side=8):
    """Write a square of grey noise, which takes about `side` squared bytes and differs for each size."""

    def chunk(kind, data):
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    noise = random.Random(side)
    pixels = zlib.compress(b"".join(b"\0" + noise.randbytes(side) for _ in range(side)))
    header = struct.pack(">IIBBBBB", side, side, 8, 0, 0, 0, 0)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", pixels) + chunk(b"IEND", b""))
    return path
