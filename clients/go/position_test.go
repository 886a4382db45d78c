package tidemark_test

import (
	"cmp"
	"encoding/json"
	"testing"

	"tidemark"
	"tidemark/internal/testkit"
)

func TestPositionsHaveAnOrderAndReadBackFromJSON(t *testing.T) {
	const text = `["none","0/0","9/2","9/10","10/1"]`
	var ordered []tidemark.Position
	testkit.NoError(t, json.Unmarshal([]byte(text), &ordered))
	testkit.Equal(t, ordered[:2], []tidemark.Position{tidemark.Nothing, tidemark.Start})
	testkit.Equal(t, string(testkit.Must(json.Marshal(ordered))), text)
	for i, one := range ordered {
		for j, other := range ordered {
			testkit.Equal(t, one.Compare(other), cmp.Compare(i, j))
		}
	}
	for _, wrong := range []string{"", "13", "13/", "1/2/3", "1/9223372036854775808"} {
		testkit.ErrorSays(t, testkit.ErrorOf(tidemark.ParsePosition(wrong)), "not a position")
	}
}
