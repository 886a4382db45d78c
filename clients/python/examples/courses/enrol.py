from datetime import UTC, datetime, timedelta
from decimal import Decimal

from courses import EVENTS, CourseDefined, Refused, courses_of, define, free_seats, rival, subscribe

from tidemark_client import Client, Options

with Client(Options.from_environment()) as client:
    client.create_boundary("school")
    client.declare("school", *EVENTS)
    client.ensure_indexes("school", rival("", ""), free_seats(""), courses_of(""))

    starts = datetime.now(UTC) + timedelta(days=1, seconds=2)
    pottery = CourseDefined("c1", "Pottery", 2, Decimal("120.50"), starts)
    for command in [define(pottery), define(pottery), *(subscribe("c1", s) for s in ["s1", "s2", "s3"])]:
        try:
            client.execute("school", command)
            print("done")
        except Refused as why:
            print("refused:", why)
