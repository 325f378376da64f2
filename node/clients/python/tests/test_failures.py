from datetime import timedelta

import pytest

from reckon._core.failures import Retry, encode_failure


@pytest.mark.parametrize(
    ("after", "expected_ms"),
    [(1.5, 1500), (0.0001, 1), (timedelta(minutes=2), 120_000), (timedelta(days=2), 86_400_000)],
)
def test_retry_delay_is_sent_in_milliseconds(after, expected_ms):
    assert encode_failure(1, Retry("busy", after=after)).after_ms == expected_ms
