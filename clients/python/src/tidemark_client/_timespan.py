"""A duration in the form that all clients share."""

from datetime import timedelta
from typing import Any, Self

_MICROSECOND = timedelta(microseconds=1)


class Timespan(timedelta):
    """A `timedelta` that is stored as a whole number of nanoseconds, as Go stores a `time.Duration`.

    Other languages can read it, and a selection can compare it by size. A plain `timedelta` is stored as a string.
    """

    @classmethod
    def of(cls, duration: timedelta) -> Self:
        """Converts the result of arithmetic, which is a plain `timedelta`."""
        return cls(duration.days, duration.seconds, duration.microseconds)

    @property
    def nanoseconds(self) -> int:
        """The whole duration."""
        return self // _MICROSECOND * 1000

    @classmethod
    def _read(cls, value: object) -> Self:
        if isinstance(value, timedelta):
            return cls.of(value)
        if type(value) is not int:
            raise ValueError("a Timespan is stored as a whole number of nanoseconds")
        if value % 1000:
            raise ValueError(f"{value} nanoseconds would be rounded to microseconds")
        return cls(microseconds=value // 1000)

    @classmethod
    def __get_pydantic_core_schema__(cls, _source: object, _handler: object) -> Any:
        from pydantic_core import core_schema

        written = core_schema.plain_serializer_function_ser_schema(lambda value: cls.of(value).nanoseconds)
        return core_schema.no_info_plain_validator_function(
            cls._read, json_schema_input_schema=core_schema.int_schema(), serialization=written
        )
