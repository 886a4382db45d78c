package courses;

import courses.SchoolEvent.ReminderDue;
import tidemark.client.Client;
import tidemark.client.Options;
import tidemark.client.Position;
import tidemark.client.Selection;
import tidemark.client.Worker;

/** Waits for the reminder of a course. */
final class Remind {
  private Remind() {}

  public static void main(String[] arguments) {
    try (var client = Client.connect(Options.fromEnvironment())) {
      Selection<ReminderDue> reminders = SchoolEvent.TYPES.select(ReminderDue.class);
      Worker worker =
          client.worker(
              "school",
              "reminders",
              options -> options.create(group -> group.query(reminders).after(Position.START)));
      worker.run(work -> {
        System.out.println(reminders.decode(work.event()).course() + " starts tomorrow");
        worker.stop(); // A service would keep running.
      });
    }
  }
}
