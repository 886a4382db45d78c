// Package courses has the events and rules of a school whose students subscribe to courses.
package courses

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"tidemark"
)

// CourseDefined offers a course.
type CourseDefined struct {
	Course   string      `json:"course"`
	Name     string      `json:"name"`
	Capacity int         `json:"capacity"`
	Price    json.Number `json:"price"`
	Starts   time.Time   `json:"starts"`
}

// StudentSubscribed takes a seat in a course.
type StudentSubscribed struct {
	Course  string `json:"course"`
	Student string `json:"student"`
}

// ReminderDue happens a day before a course starts.
type ReminderDue struct {
	Course string `json:"course"`
}

func (CourseDefined) EventType() string     { return "CourseDefined" }
func (StudentSubscribed) EventType() string { return "StudentSubscribed" }
func (ReminderDue) EventType() string       { return "ReminderDue" }

// Types has a value of each event type.
var Types = []tidemark.DomainEvent{CourseDefined{}, StudentSubscribed{}, ReminderDue{}}

// The reasons for which a command is refused.
var (
	ErrTaken          = errors.New("the id or the name is taken")
	ErrNoSeat         = errors.New("the course has no free seat")
	ErrTooManyCourses = errors.New("the student has five courses")
)

// SeatEvents are the events that change the free seats of a course.
var SeatEvents = tidemark.Select[tidemark.DomainEvent](CourseDefined{}, StudentSubscribed{})

// Rival is the course that has this id or this name, or nil.
func Rival(course, name string) tidemark.Model[*tidemark.Decoded[CourseDefined]] {
	defined := tidemark.Select(CourseDefined{})
	return defined.Where("course", course).Or(defined.Where("name", name)).Latest()
}

// FreeSeats is 0 for a course that does not exist.
func FreeSeats(course string) tidemark.Model[int] {
	return tidemark.Fold(SeatEvents.Where("course", course), func(seats int, event tidemark.Decoded[tidemark.DomainEvent]) int {
		if defined, ok := event.Data.(CourseDefined); ok {
			return defined.Capacity
		}
		return seats - 1
	})
}

// CoursesOf is the courses that a student has subscribed to.
func CoursesOf(student string) tidemark.Model[[]string] {
	subscribed := tidemark.Select(StudentSubscribed{}).Where("student", student)
	return tidemark.Fold(subscribed, func(courses []string, event tidemark.Decoded[StudentSubscribed]) []string {
		return append(courses, event.Data.Course)
	})
}

// Define offers a course, and schedules its reminder.
func Define(course CourseDefined) tidemark.Command {
	return tidemark.Map(Rival(course.Course, course.Name), func(rival *tidemark.Decoded[CourseDefined]) ([]tidemark.NewEvent, error) {
		if rival != nil {
			return nil, ErrTaken
		}
		return []tidemark.NewEvent{
			{Data: course},
			{Data: ReminderDue{course.Course}, DeliverAt: course.Starts.Add(-24 * time.Hour)},
		}, nil
	})
}

// Subscribe gives a student a seat, unless the student already has one.
func Subscribe(course, student string) tidemark.Command {
	return tidemark.Combine(FreeSeats(course), CoursesOf(student), func(seats int, courses []string) ([]tidemark.NewEvent, error) {
		switch {
		case slices.Contains(courses, course):
			return nil, nil
		case seats <= 0:
			return nil, ErrNoSeat
		case len(courses) >= 5:
			return nil, ErrTooManyCourses
		}
		return tidemark.Events(StudentSubscribed{course, student}), nil
	})
}
