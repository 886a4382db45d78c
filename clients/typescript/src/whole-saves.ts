// Holds the events of a save back until all of them have arrived.

import type { Event } from "./events.js";

export class WholeSaves {
  /** The beginning of one save, or all of it. */
  held: Event[] = [];

  /** The saves that are complete now. `isWhole`: no save goes on after these events. */
  take(events: Event[], isWhole: boolean): Event[] {
    const open = (events.at(-1) ?? this.held[0])?.writeId;
    let end = events.length;
    while (!isWhole && end > 0 && events[end - 1]?.writeId === open) end--;
    if (!isWhole && end === 0 && (this.held[0]?.writeId ?? open) === open) {
      for (const event of events) this.held.push(event);
      return [];
    }
    const whole = this.held.concat(events.slice(0, end));
    this.held = events.slice(end);
    return whole;
  }
}
