"""Fetching photos for imported posts."""

from structlog.testing import capture_logs

from node.features.imports.linked_photos import LinkedPhotos, TryAgain, Work


async def test_logs_have_no_secrets_of_addresses():
    async def create(owner, request):
        raise TryAgain("https://photos.example/1.jpg?token=secret", "status 503")

    with capture_logs() as logs:
        assert await LinkedPhotos(None, create)._created(Work(1, b"", b"")) is None
    (entry,) = logs
    assert "photos.example: status 503" in entry["reason"] and "secret" not in str(logs)
