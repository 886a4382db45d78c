package tidemarktest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// The shell cleans up when its input ends, so a test process that is killed leaves nothing behind.
const supervise = `trap '' INT; "$@" 2>log & exec >&-; read -r _; kill -9 $! 2>/dev/null; wait; rm -rf "$0"`

// A server is one node in memory that ends with this process.
type server struct {
	address string
	// The garbage collector would close the pipes.
	stdin, stdout io.Closer
}

var sharedServer = sync.OnceValues(startServer)

func startServer() (*server, error) {
	program, err := exec.LookPath("tidemark")
	if err != nil {
		return nil, fmt.Errorf("%w: install the package tidemark-server, or put tidemark on the PATH", err)
	}
	directory, err := os.MkdirTemp("", "tidemark-test-")
	if err != nil {
		return nil, err
	}
	shell := exec.Command("/bin/sh", "-c", supervise, directory, program, "server", "--engine=memory", "--listen=127.0.0.1:0")
	shell.Dir, shell.Env = directory, []string{"PATH=" + os.Getenv("PATH")}
	stdin, err := shell.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := shell.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := shell.Start(); err != nil {
		return nil, err
	}
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		if _, rest, found := strings.Cut(lines.Text(), "serving clients on "); found {
			address, _, _ := strings.Cut(rest, " ")
			return &server{address, stdin, stdout}, nil
		}
	}
	log, _ := os.ReadFile(filepath.Join(directory, "log"))
	stdin.Close()
	_ = shell.Wait()
	return nil, fmt.Errorf("%s has ended: %s", program, log)
}
