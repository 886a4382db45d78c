package tidemark

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
)

type flatEvent struct {
	S string     `json:"s"`
	I int8       `json:"i,omitzero"`
	F float64    `json:"f,omitzero"`
	T *time.Time `json:"t"`
	L []string   `json:"l"`
}

func (flatEvent) EventType() string { return "Flat" }

func TestTheShortcutForFlatEventsGivesWhatTheGeneralPathGives(t *testing.T) {
	t.Parallel()
	keys := strings.Fields(`s s s s S ſ \u0073 i i f t l other other`)
	values := append(strings.Fields(`"a" "a" "é" "\ud800\n" "2027-01-01T00:00:00Z" 1 -0 128 1.0 1e2 01 null true [] ["a",null] {"s":"b"} 1} "`), "\"\xff\"")
	random, kind, taken := rand.New(rand.NewPCG(1, 1)), reflect.TypeFor[flatEvent](), 0
	for range 20_000 {
		members := make([]string, random.IntN(4))
		for i := range members {
			members[i] = `"` + keys[random.IntN(len(keys))] + `": ` + values[random.IntN(len(values))]
		}
		data := []byte("{" + strings.Join(members, " , ") + "}")
		if short := decodeFlat(kind, data); short != nil {
			taken++
			object, _ := unmarshalObject(data)
			if general, err := unmarshalTyped(kind, object, data); err != nil || !reflect.DeepEqual(short, general) {
				t.Fatalf("%s gives %v instead of %v (%v)", data, short, general, err)
			}
		}
	}
	if taken < 500 {
		t.Errorf("the shortcut has taken only %d events", taken)
	}
}
