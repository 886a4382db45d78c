package tidemark

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	v1 "tidemark/v1"
)

// Position is the place of an event in its boundary. Compare positions and pass them back, but do not calculate with
// them. As text and in JSON, a position is written like 13/42, or none.
type Position struct {
	Commit, Prepare int64
}

var (
	// Start is the position before all events, and the zero value.
	Start = Position{}
	// Nothing is the position to observe if a query has matched no event.
	Nothing = Position{-1, -1}
)

// ParsePosition reads what [Position.String] and the command line write.
func ParsePosition(text string) (Position, error) {
	trimmed := strings.TrimSpace(text)
	if strings.EqualFold(trimmed, "none") {
		return Nothing, nil
	}
	before, after, _ := strings.Cut(trimmed, "/")
	commit, commitErr := strconv.ParseInt(before, 10, 64)
	prepare, prepareErr := strconv.ParseInt(after, 10, 64)
	if commitErr != nil || prepareErr != nil {
		return Position{}, fmt.Errorf("tidemark: %q is not a position: write it like 13/42, or none", text)
	}
	return Position{commit, prepare}, nil
}

// PositionFromProto converts a message of the API. A nil message is [Nothing].
func PositionFromProto(message *v1.Position) Position {
	if message == nil {
		return Nothing
	}
	return Position{message.CommitPosition, message.PreparePosition}
}

// Proto returns the position as a message of the API.
func (p Position) Proto() *v1.Position {
	return &v1.Position{CommitPosition: p.Commit, PreparePosition: p.Prepare}
}

// Compare returns -1 if p comes before other, 0 if they are equal, and +1 otherwise.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Commit, other.Commit), cmp.Compare(p.Prepare, other.Prepare))
}

// String returns a text like 13/42, or none.
func (p Position) String() string {
	if p == Nothing {
		return "none"
	}
	return fmt.Sprintf("%d/%d", p.Commit, p.Prepare)
}

// MarshalText implements [encoding.TextMarshaler].
func (p Position) MarshalText() ([]byte, error) {
	return []byte(p.String()), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (p *Position) UnmarshalText(text []byte) (err error) {
	*p, err = ParsePosition(string(text))
	return err
}

func optionalPosition(p *Position) *v1.Position {
	if p == nil {
		return nil
	}
	return p.Proto()
}
