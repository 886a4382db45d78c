// Porcupine checks that the conditional saves and linearizable reads in a history of `chaos run` are linearizable.
//
//	porcupine [-timeout 5m] REPORT/history.ndjson
//
// It exits with 0 if they are, with 1 if they are not, and with 2 if it cannot tell. For a round that fails, it writes
// porcupine-ROUND.html beside the history.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

var errNotLinearizable = errors.New("not linearizable")

func main() {
	timeout := flag.Duration("timeout", 5*time.Minute, "the longest search in one round")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: porcupine [-timeout 5m] REPORT/history.ndjson")
		os.Exit(2)
	}
	if err := check(flag.Arg(0), *timeout, os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "porcupine: %s: %v\n", flag.Arg(0), err)
		if errors.Is(err, errNotLinearizable) {
			os.Exit(1)
		}
		os.Exit(2)
	}
}

func check(path string, timeout time.Duration, out io.Writer) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	rounds, err := readRounds(file)
	if err != nil {
		return err
	}
	if len(rounds) == 0 {
		return errors.New("the history is empty")
	}
	for _, round := range slices.Sorted(maps.Keys(rounds)) {
		all, err := operations(rounds[round])
		if err == nil {
			err = search(all, timeout, filepath.Join(filepath.Dir(path), fmt.Sprintf("porcupine-%d.html", round)))
		}
		if err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		fmt.Fprintf(out, "porcupine: round %d: %d operations are linearizable\n", round, len(all))
	}
	return nil
}

func search(all []porcupine.Operation, timeout time.Duration, page string) error {
	switch result, info := porcupine.CheckOperationsVerbose(model, all, timeout); result {
	case porcupine.Ok:
		return nil
	case porcupine.Illegal:
		return errors.Join(fmt.Errorf("%w; see %s", errNotLinearizable, page), porcupine.VisualizePath(model, info, page))
	default:
		return fmt.Errorf("no result within %v: pass a longer -timeout", timeout)
	}
}
