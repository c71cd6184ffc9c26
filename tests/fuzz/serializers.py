"""Tells schemathesis how to send the bodies of resumable uploads. Only its own process imports this."""

import schemathesis

schemathesis.serializer.alias("application/offset+octet-stream", "application/octet-stream")
