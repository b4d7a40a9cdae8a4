"""The schemas of pydantic and msgspec. Neither names a draft."""
import datetime
import decimal
import uuid
from typing import Annotated, Any, Literal

import msgspec
import pydantic


class Cat(pydantic.BaseModel):
    kind: Literal["cat"]
    friend: "Pet | None" = None


class Dog(pydantic.BaseModel):
    kind: Literal["dog"]
    friend: "Pet | None" = None
    age: Annotated[int, pydantic.Field(ge=0, lt=2**63)]


Pet = Annotated[Cat | Dog, pydantic.Field(discriminator="kind")]


class Order(pydantic.BaseModel, extra="forbid"):
    id: uuid.UUID
    at: tuple[float, float]
    when: datetime.date | datetime.datetime
    total: decimal.Decimal
    step: Annotated[float, pydantic.Field(multiple_of=0.1)] = 0
    name: Annotated[str, pydantic.Field(pattern=r"^\w+( \w+)*$", max_length=20)]
    sizes: set[int] = set()
    counts: dict[Annotated[str, pydantic.Field(pattern=r"^\d+$")], int] = {}
    pet: Pet


class Point(msgspec.Struct, array_like=True, tag=True):
    x: float
    y: float = 0


class Route(msgspec.Struct, forbid_unknown_fields=True):
    start: tuple[float, float]
    points: list[Point]
    name: Annotated[str, msgspec.Meta(pattern=r"^\S+$", min_length=1)] | None
    file: bytes = b""
    next: "Route | None" = None


def schemas() -> list[dict[str, Any]]:
    return [Order.model_json_schema(), Order.model_json_schema(mode="serialization"), msgspec.json.schema(Route)]
