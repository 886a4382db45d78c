package main

import (
	"log/slog"
	"os"
	"strings"
	"sync"
)

// warnings keeps what the clients log, and passes it on to standard error.
type warnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *warnings) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// Write gets one record at a time.
func (w *warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, string(line))
	return os.Stderr.Write(line)
}

func (w *warnings) count(text string) (count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, line := range w.lines {
		if strings.Contains(line, text) {
			count++
		}
	}
	return count
}
