// Bench measures the processor time that saves cost this process: bench ADDRESS WAY AT_ONCE.
//
// For each line of input it makes that many saves, and prints the microseconds of one. Without arguments it prints the
// pairs of ways. The stubs get the same event, and neither a key nor a deadline.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"tidemark"
	v1 "tidemark/v1"
)

var paid = struct {
	Account string `json:"account"`
	Amount  int    `json:"amount"`
	Note    string `json:"note"`
}{"a-17", 42, strings.Repeat("x", 213)}

func main() {
	if len(os.Args) < 4 {
		fmt.Println("client stubs")
		return
	}
	atOnce, err := strconv.Atoi(os.Args[3])
	check(err)
	way := stubs
	if os.Args[2] == "client" {
		way = client
	}
	save := way(os.Args[1])
	for {
		var saves int64
		if _, err = fmt.Scanln(&saves); err == io.EOF {
			return
		}
		check(err)
		before := processorTime()
		repeat(save, saves, atOnce)
		fmt.Println((processorTime() - before).Seconds() * 1e6 / float64(saves))
	}
}

func client(address string) func() {
	c, err := tidemark.NewClient(tidemark.Options{Addresses: []string{address}})
	check(err)
	return func() {
		_, err := c.Save(context.Background(), "bench", []tidemark.NewEvent{{Type: "Paid", Data: paid}})
		check(err)
	}
}

func stubs(address string) func() {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	store := v1.NewEventStoreClient(conn)
	return func() {
		data, err := json.Marshal(paid)
		check(err)
		request := &v1.SaveEventsRequest{Boundary: "bench", Events: []*v1.EventToSave{{EventType: "Paid", Data: data}}}
		_, err = store.SaveEvents(context.Background(), request)
		check(err)
	}
}

func repeat(save func(), saves int64, atOnce int) {
	var begun atomic.Int64
	var callers sync.WaitGroup
	for range atOnce {
		callers.Go(func() {
			for begun.Add(1) <= saves {
				save()
			}
		})
	}
	callers.Wait()
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
