"""Like failover.py, with the asyncio client and concurrent decisions."""

import asyncio
import sys
from pathlib import Path

import granary
import granary.aio


async def main(name: str) -> None:
    async with granary.aio.Client(timeout=120, max_attempts=1000) as client:
        app, rounds = client.app("tally"), 0
        await client.publish_messages(name, [granary.TopicMessage({"round": 0})])
        async for message in client.consume(name):
            await message.ack()
            if message.json()["round"] < rounds:
                continue
            if Path("stop").exists():
                break
            hits = [{"user": f"{name}{i}", "site": name, "n": i} for i in range(5)]
            decisions = await asyncio.gather(*(app.decide("hit", hit, wait_all=True) for hit in hits))
            assert [decision.features["user.hits"] for decision in decisions] == [rounds] * 5, decisions
            rounds += 1
            assert await app.actor("counter", name).call("add") == rounds
            await client.publish_messages(name, [granary.TopicMessage({"round": rounds})])
            print(rounds, flush=True)

        assert (await app.features("site", name))["hits"] == 5 * rounds
        assert await app.actor("counter", name).state() == {"n": rounds}
        assert len(await client.sql("SELECT zeroblob(1000) FROM generate_series(1, 5000)")) == 5000
        assert [row["key"] async for row in app.list_rows("sites")] == ["*"]

    try:
        await granary.aio.Client(credentials=granary.Credentials(tls=True)).get("probe/a")
        sys.exit("an unknown CA was accepted")
    except granary.Unauthenticated as error:
        assert error.reason == "TLS_HANDSHAKE_FAILED", error


asyncio.run(main(sys.argv[1]))
