import pytest
from pydantic import BaseModel, SecretStr

from reckon import ReckonError
from reckon._core.encoding import encode_data


class Login(BaseModel):
    password: str | SecretStr


def test_masked_secret_is_refused():
    with pytest.raises(ReckonError, match=r"masks the secret model\.password"):
        encode_data("data", Login(password=SecretStr("abc")), None, "an event")
    assert encode_data("data", Login(password="*" * 10), None, "an event") == b'{"password":"**********"}'
