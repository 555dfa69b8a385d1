package txtrecord

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"pen/internal/base/wait"
	"pen/internal/host/program"
)

// Hook is a program that takes the arguments of lego's exec provider.
type Hook struct {
	File string
	Turn wait.Mutex // held while it runs: lego never runs two at once, and hooks rely on that
}

// Add has the program add a value.
func (h Hook) Add(ctx context.Context, name, value string) error {
	return h.run(ctx, "present", name, value)
}

// Remove has the program remove a value.
func (h Hook) Remove(ctx context.Context, name, value string) error {
	return h.run(ctx, "cleanup", name, value)
}

// plainRecord matches a name and a value that mean nothing to a shell. The target of an alias can
// have any bytes, and hooks paste their arguments into commands.
var plainRecord = regexp.MustCompile(`^\w[\w.-]* [\w-]+$`)

func (h Hook) run(ctx context.Context, action, name, value string) error {
	if !plainRecord.MatchString(name + " " + value) {
		return fmt.Errorf("the record %q has characters that are not passed to a program", name)
	}
	if h.Turn.Lock(ctx) != nil {
		return fmt.Errorf("%s is still busy with other names", h.File)
	}
	defer h.Turn.Unlock()
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	said := &program.FirstLine{Max: 200}
	err := program.Run(ctx, &program.Command{File: h.File, Args: []string{action, name, value}, Output: said, EndsWithParent: true})
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = errors.New("the program did not end in time, and was killed")
	}
	if len(said.Text) > 0 {
		err = fmt.Errorf("%w: %s", err, said.Text)
	}
	return fmt.Errorf("%s %s: %w", h.File, action, err)
}
