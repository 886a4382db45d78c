"""Eight threads withdraw from one account, which is never overdrawn."""

from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

from tidemark_client import Client, DecisionContext, NewEvent, Options, latest, tag


class NotEnoughMoney(Exception):
    pass


def withdraw(client: Client, account: str, amount: int) -> bool:
    def decide(seen: DecisionContext) -> NewEvent:
        # Each event has the balance, so the latest one is all that a decision needs.
        balance = seen.events[0].json()["balance"]
        if balance < amount:
            raise NotEnoughMoney
        return NewEvent("Withdrawn", {"account": account, "amount": amount, "balance": balance - amount})

    try:
        client.decide("bank", latest(tag("account").eq(account)), decide)
    except NotEnoughMoney:
        return False
    return True


def main() -> None:
    account = str(uuid4())
    with Client(Options.from_environment()) as client, ThreadPoolExecutor(8) as threads:
        client.create_boundary("bank")
        client.save("bank", NewEvent("Opened", {"account": account, "balance": 100}))
        granted = sum(threads.map(lambda _: withdraw(client, account, 30), range(8)))
        [last] = client.latest("bank", tag("account").eq(account)).events
        print(f"{granted} of 8 withdrawals were granted, and {last.json()['balance']} is left")


if __name__ == "__main__":
    main()
