package courses

import (
	"testing"
	"time"

	"tidemark"
	"tidemark/tidemarktest"
)

var pottery = CourseDefined{Course: "c1", Name: "Pottery", Capacity: 1, Price: "120.50", Starts: time.Now().AddDate(0, 1, 0)}

func TestTheLastSeatIsGivenOnce(t *testing.T) {
	school := tidemarktest.New(t).Strict(Types...).Given(pottery)
	school.When(Subscribe("c1", "s1")).ThenSaves(StudentSubscribed{"c1", "s1"})
	school.When(Subscribe("c1", "s1")).ThenSaves()
	school.When(Subscribe("c1", "s2")).ThenFails(ErrNoSeat)
}

func TestNamesAreUnique(t *testing.T) {
	other := pottery
	other.Course = "c2"
	tidemarktest.New(t).Given(pottery).When(Define(other)).ThenFails(ErrTaken)
}

func TestTheReminderComesADayEarlier(t *testing.T) {
	reminder := tidemark.NewEvent{Data: ReminderDue{"c1"}, DeliverAt: pottery.Starts.Add(-24 * time.Hour)}
	tidemarktest.New(t).When(Define(pottery)).ThenSaves(pottery, reminder)
}
