"""A passphrase file with a byte-order mark contains the same passphrase as one without."""

import pytest

from node.operations.backups.seal import WrongPassphrase, seal, unseal


def test_a_passphrase_with_a_byte_order_mark_opens_the_secret_that_it_sealed():
    sealed = seal(b"secret", "\ufefftwo words or more")
    assert unseal(sealed, "two words or more") == b"secret"
    with pytest.raises(WrongPassphrase):
        unseal(sealed, "two words or less")
