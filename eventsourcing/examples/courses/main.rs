//! Course subscriptions with a read model in `catalog.db`, against the node at `TIDEMARK_URL`.

#![allow(clippy::print_stdout, reason = "it is a program")]

mod domain;

use domain::{Course, Event, courses_of, define, free_seats, rival, subscribe};
use tidemark_client::{Client, Options, v1};
use tidemark_eventsourcing::{
    Batch, BoxError, CommandError, DomainEvent, Exact, Projection,
    schemas::declare,
    sqlite::{
        Sqlite,
        rusqlite::{Connection, Transaction},
    },
};

fn apply(db: &Transaction<'_>, batch: Batch<Event>) -> Result<(), BoxError> {
    for (event, _) in batch {
        match event {
            Event::CourseDefined(new) => {
                db.execute("INSERT INTO catalog VALUES (?, ?, ?)", (new.course, new.name, new.capacity))?
            }
            Event::StudentSubscribed { course, .. } => {
                db.execute("UPDATE catalog SET seats = seats - 1 WHERE course = ?", [course])?
            }
            Event::ReminderDue { .. } => 0,
        };
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let client = Client::connect(Options::from_environment()?).await?;
    client.create_boundary(v1::BoundaryDefinition { name: "school".into(), ..Default::default() }).await?;
    declare::<Event>(&client, "school", &[]).await?;
    client
        .ensure_indexes("school", [rival("", "").query(), free_seats("").query(), courses_of("").query()])
        .await?;

    let (price, starts) = (Exact("120.50".parse()?), "2099-03-02T09:00:00Z".parse()?);
    let course = Course { course: "c1".into(), name: "Pottery".into(), capacity: 2, price, starts };
    for command in [define(&course), subscribe("c1", "s1"), subscribe("c1", "s2"), subscribe("c1", "s3")] {
        match command.execute(&client, "school").await {
            Ok(_) => println!("done"),
            Err(CommandError::Refused(why)) => println!("refused: {why}"),
            Err(error) => return Err(error.into()),
        }
    }

    let db = Connection::open("catalog.db")?;
    db.execute_batch(
        "CREATE TABLE IF NOT EXISTS catalog (course TEXT PRIMARY KEY, name TEXT, seats INTEGER)",
    )?;
    let events = Event::select(["CourseDefined", "StudentSubscribed"]);
    let model = Sqlite::new(Connection::open("catalog.db")?, apply)?;
    Projection::new(&client, "school", "catalog", events, model).catch_up().await?;
    let (name, seats): (String, u32) =
        db.query_row("SELECT name, seats FROM catalog", [], |row| row.try_into())?;
    println!("{name} has {seats} free seats");
    Ok(())
}
