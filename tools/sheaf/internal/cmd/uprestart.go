package cmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/version"
	"sheaf/internal/base/carryover"
	"sheaf/tools/sheaf/internal/fdstore"
)

const (
	// takesOverFlag is the hidden flag of "up" with which a gateway asks its next program. Every later release needs it.
	takesOverFlag = "takes-over"
	// prepareTimeout bounds the checks before a handover. The rest of the service's 90 s is for the stop itself.
	prepareTimeout = 15 * time.Second
)

// A succession links a gateway to the processes before and after it. systemd sends SIGINT for a restart, and SIGTERM
// for a final stop. The zero value has no previous process, and ignores signals.
type succession struct {
	// handover is owned until resume. It is nil if the previous process has left none, or if takeErr is set.
	handover *carryover.Handover
	takeErr  error

	interrupts chan os.Signal
	// program is the path at which the service manager finds the next program.
	program string
}

// newSuccession takes the previous process's handover, and catches SIGINT until close.
func newSuccession() *succession {
	s := &succession{interrupts: make(chan os.Signal, 1)}
	signal.Notify(s.interrupts, os.Interrupt)
	s.handover, s.takeErr = fdstore.Take()

	// os.Executable resolves a symbolic link, which an upgrade may point elsewhere.
	var err error
	if s.program, err = exec.LookPath(os.Args[0]); err != nil {
		s.program, _ = os.Executable() // Without a path, the question to the next program fails.
	}
	return s
}

func (s *succession) close() {
	signal.Stop(s.interrupts)
	s.handover.Close()
}

// resume sets up a gateway that continues the previous process's connections, if there are any.
func (s *succession) resume(cfg *engine.Config, log *slog.Logger) (*engine.Gateway, error) {
	if s.takeErr != nil {
		log.Warn("cannot continue the previous process's connections", "err", s.takeErr)
	}

	handover := s.handover
	s.handover = nil
	return engine.Resume(cfg, log, handover)
}

// stopAtInterrupt calls stop at the first SIGINT, unless ctx ends before.
func (s *succession) stopAtInterrupt(ctx context.Context, stop context.CancelCauseFunc, path string, log *slog.Logger) {
	select {
	case <-s.interrupts:
		stop(s.stopCause(ctx, path, log))
	case <-ctx.Done():
	}
}

// stopCause returns a [carryover.Restart] if the next process can continue the connections, and otherwise nil.
func (s *succession) stopCause(ctx context.Context, path string, log *slog.Logger) error {
	slot, err := s.prepare(ctx, path)
	if err != nil {
		if !errors.Is(err, fdstore.ErrNoStore) {
			log.Warn("this restart ends the connections that the gateway relays", "why", err)
		}
		return nil
	}
	return &carryover.Restart{Leave: slot.Leave}
}

// prepare makes sure that a handover can work. The gateway can then still deliver the messages that it holds.
func (s *succession) prepare(ctx context.Context, path string) (*fdstore.Slot, error) {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()

	// systemd sends its signal to all of the service's processes. It has finished that when Reserve returns.
	slot, err := fdstore.Reserve(ctx)
	if err != nil {
		return nil, err
	}

	err = s.askNextProgram(ctx, path)
	if storeErr := slot.Check(); storeErr != nil {
		err = storeErr
	}
	if err != nil {
		slot.Cancel()
		return nil, err
	}
	return slot, nil
}

// askNextProgram fails unless the program on disk passes [checkTakeOver]. A release without that check lacks the flag.
func (s *succession) askNextProgram(ctx context.Context, path string) error {
	next := exec.CommandContext(ctx, s.program, "up", "--"+takesOverFlag, version.Number, "--config", path)
	next.WaitDelay = time.Second

	out, err := next.CombinedOutput()
	if err == nil {
		return nil
	}
	firstLine, _, _ := strings.Cut(string(out), "\n")
	return fmt.Errorf("the program %s cannot take over (%w): %s", s.program, err, strings.TrimPrefix(firstLine, "sheaf: "))
}

// checkTakeOver returns why this program could not continue the connections of a release with a configuration file.
func checkTakeOver(release, path string) error {
	if !fdstore.IsSupported {
		return errors.New("this build cannot continue connections")
	}

	previous, err := parseRelease(release)
	if err != nil {
		return err
	}
	if own, _ := parseRelease(version.Number); slices.Compare(own, previous) < 0 {
		return fmt.Errorf("release %s is older than %s", version.Number, release)
	}

	_, err = inspectConfig(path)
	return err
}

// parseRelease returns the three numbers of a release.
func parseRelease(release string) ([]int, error) {
	numbers := make([]int, 3)
	if _, err := fmt.Sscanf(release, "%d.%d.%d", &numbers[0], &numbers[1], &numbers[2]); err != nil {
		return nil, fmt.Errorf("%q is no release number, such as %s", release, version.Number)
	}
	return numbers, nil
}
