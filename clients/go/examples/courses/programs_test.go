package courses

import (
	"os/exec"
	"path/filepath"
	"testing"

	"tidemark/tidemarktest"
)

func TestThePrograms(t *testing.T) {
	address, directory := tidemarktest.New(t).Address, t.TempDir()
	if output, err := exec.Command("go", "build", "-o", directory, "./...").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	for _, step := range []struct{ program, want string }{
		{"enrol", "done\nrefused: the id or the name is taken\ndone\ndone\nrefused: the course has no free seat\n"},
		{"catalog", "Pottery has 0 free seats\n"},
		{"remind", "c1 starts tomorrow\n"},
	} {
		program := exec.Command(filepath.Join(directory, step.program))
		program.Dir, program.Env = directory, []string{"TIDEMARK_URL=" + address}
		if output, err := program.CombinedOutput(); err != nil || string(output) != step.want {
			t.Fatalf("%s has printed %q with the error %v, want %q", step.program, output, err, step.want)
		}
	}
}
