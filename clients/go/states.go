package tidemark

import (
	"cmp"
	"sync"
	"time"
)

const (
	generationBytes = 32 << 20
	// A state may hold data that has been erased since, so it does not stay for long.
	generationTime = 5 * time.Minute
)

// states are those of a client's cached models, in two generations: what is not stored again is gone after two turns.
type states struct {
	mu         sync.Mutex
	young, old map[string]string
	youngBytes int
	timer      *time.Timer

	longReads   sync.Map // By state: a channel that is closed after the read that other commands wait for.
	pausedUntil sync.Map // By model: the time at which its silent store is asked again.
}

func (s *states) get(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.young[name], s.old[name])
}

func (s *states) put(name, record string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before, ok := s.young[name]; ok {
		s.youngBytes -= len(name) + len(before)
	}
	if s.young == nil || s.youngBytes+len(record) > generationBytes {
		s.turn()
	}
	s.young[name] = record
	s.youngBytes += len(name) + len(record)
	delete(s.old, name)
	if s.timer == nil {
		s.timer = time.AfterFunc(generationTime, s.age)
	}
}

func (s *states) turn() { s.old, s.young, s.youngBytes = s.young, map[string]string{}, 0 }

func (s *states) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turn(); len(s.old) > 0 {
		s.timer.Reset(generationTime)
	} else {
		s.timer = nil
	}
}
