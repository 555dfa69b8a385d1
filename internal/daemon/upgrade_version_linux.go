package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"time"

	hostprogram "pen/internal/host/program"
	"pen/state"
)

// maxProgramOutput is how many bytes are kept of what the program on disk prints. It may not be pen.
const maxProgramOutput = 4 << 10

// versionOf asks a program for its version. ok is false if the answer is late, or shows that the
// program is not pen.
func versionOf(ctx context.Context, program string, timeout time.Duration) (v ProgramVersion, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "--version", "--json")
	cmd.WaitDelay = time.Second
	out := &hostprogram.Head{Max: maxProgramOutput}
	cmd.Stdout = out
	err := cmd.Run()
	if err == nil {
		err = json.Unmarshal(out.Text, &v)
	}
	return v, err == nil && v.StateLevel > 0
}

// opens returns an error if the program, of version v, can not open a state of that level.
func (v ProgramVersion) opens(program string, level state.Level) error {
	if v.StateLevel >= level {
		return nil
	}
	return fmt.Errorf("%s is version %s, which knows state levels up to %d, and the state is at level %d: "+
		"install a newer version again, since this one would not start; to go back, see upgrading.md", program, v.Version, v.StateLevel, level)
}
