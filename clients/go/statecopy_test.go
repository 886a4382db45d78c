package tidemark

import (
	"testing"
	"time"

	"tidemark/internal/testkit"
)

func TestAStateThatReachesAValueOnTwoPathsIsNotCopied(t *testing.T) {
	type state struct {
		Open        *int
		All, Recent []int
		Maps        []map[string]*int
		Times       []time.Time
	}
	all, shared, at := []int{1, 2}, map[string]*int{}, time.Unix(1, 0).In(time.FixedZone("", 1800))
	for _, split := range []state{
		{Open: &all[1], All: all},
		{All: all[:1], Recent: all[1:]},
		{Maps: []map[string]*int{shared, shared}},
		{Open: &all[0], Maps: []map[string]*int{{"a": &all[0]}}},
	} {
		_, _, err := copyState(split)
		testkit.ErrorSays(t, err, "two paths")
	}
	_, _, err := copyState(state{Open: new(1), All: []int{}, Recent: []int{}, Times: []time.Time{at, at}})
	testkit.NoError(t, err)
}
