//! The events, rules and commands of course subscriptions.

use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidemark_eventsourcing::{BoxError, Command, DomainEvent, Exact, Model, Models, Timestamp};

const DAY_MS: i64 = 86_400_000;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Course {
    pub course: String,
    pub name: String,
    pub capacity: u32,
    pub price: Exact<Decimal>,
    pub starts: Timestamp,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub enum Event {
    CourseDefined(Course),
    StudentSubscribed { course: String, student: String },
    ReminderDue { course: String },
}

impl DomainEvent for Event {}

pub fn rival(course: &str, name: &str) -> Model<'static, Option<Event>> {
    let defined = || Event::select(["CourseDefined"]);
    defined().with("course", course).or(defined().with("name", name)).latest()
}

pub fn free_seats(course: &str) -> Model<'static, u32> {
    let events = Event::select(["CourseDefined", "StudentSubscribed"]).with("course", course);
    events.fold(0, |seats, event| match event {
        Event::CourseDefined(course) => course.capacity,
        _ => seats.saturating_sub(1),
    })
}

pub fn courses_of(student: &str) -> Model<'static, Vec<String>> {
    Event::select(["StudentSubscribed"]).with("student", student).fold(Vec::new(), |mut courses, event| {
        if let Event::StudentSubscribed { course, .. } = event {
            courses.push(course);
        }
        courses
    })
}

pub fn define(new: &Course) -> Command<'_, BoxError> {
    rival(&new.course, &new.name).decide(|rival| {
        if rival.is_some() {
            return Err("the id or the name is taken".into());
        }
        let reminder = Event::ReminderDue { course: new.course.clone() }.encode()?;
        Ok(vec![
            Event::CourseDefined(new.clone()).encode()?,
            reminder.deliver_at_ms(new.starts.unix_ms() - DAY_MS),
        ])
    })
}

pub fn subscribe<'a>(course: &'a str, student: &'a str) -> Command<'a, BoxError> {
    (free_seats(course), courses_of(student)).decide(move |(seats, courses)| {
        if courses.iter().any(|taken| taken == course) {
            return Ok(Vec::new());
        }
        if seats == 0 {
            return Err(format!("{course} has no free seat").into());
        }
        if courses.len() >= 5 {
            return Err(format!("{student} has five courses").into());
        }
        Ok(vec![Event::StudentSubscribed { course: course.into(), student: student.into() }.encode()?])
    })
}
