"""Holds the events of a save back until all of them have arrived."""

from tidemark_client._events import Event


class WholeSaves:
    def __init__(self) -> None:
        self.held: list[Event] = []
        """The beginning of one save, or all of it."""

    def take(self, events: list[Event], is_whole: bool) -> list[Event]:
        """The saves that are complete now. `is_whole`: no save goes on after these events."""
        end = len(events)
        while not is_whole and end and events[end - 1].write_id == events[-1].write_id:
            end -= 1
        if not (is_whole or end) and (not events or not self.held or self.held[-1].write_id == events[0].write_id):
            self.held += events
            return []
        whole, self.held = self.held + events[:end], events[end:]
        return whole
