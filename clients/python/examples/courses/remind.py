from courses import ReminderDue

from tidemark_client import START, Client, Group, Options, Work, select

reminders = select(ReminderDue)

with Client(Options.from_environment()) as client:
    worker = client.worker("school", "reminders", create=Group(query=reminders, after=START))

    def remind(work: Work) -> None:
        print(reminders.decode(work.event).course, "starts tomorrow")
        worker.stop()  # A service would keep running.

    worker.run(remind)
