package firewall

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	// commandTimeout limits how long a command may run, and maxOutput how many bytes it may print.
	commandTimeout = 30 * time.Second
	maxOutput      = 32 << 20
)

// A Host gives access to the operating system. Tests substitute its files and programs.
type Host struct {
	Root string // Root is prepended to the paths of system files.
	// Run runs a command line, whose words are separated by spaces, and returns its standard output. The error
	// is [exec.ErrNotFound] if the program is not installed.
	Run func(ctx context.Context, command string) (string, error)
	// Network reads the addresses and routes.
	Network func() (Network, error)
	// HookedChains asks the kernel for the names of the chains of nftables, by their hook. The error is
	// [errors.ErrUnsupported] if it has no nftables.
	HookedChains func() (map[Hook][]string, error)

	// tableNames has the files that holdTableNames has opened, by program.
	tableNames map[string]*os.File
}

// Local returns this machine.
func Local() *Host {
	return &Host{Run: runner(nil), Network: readNetwork, HookedChains: readHookedChains}
}

// runner returns a function that runs system administration commands. attributes may be nil.
func runner(attributes *syscall.SysProcAttr) func(context.Context, string) (string, error) {
	return func(ctx context.Context, command string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		args := strings.Fields(command)
		for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
			if program, err := exec.LookPath(dir + args[0]); err == nil {
				cmd := exec.CommandContext(ctx, program, args[1:]...)
				cmd.SysProcAttr = attributes
				return boundedOutput(cmd, maxOutput)
			}
		}
		return "", exec.ErrNotFound
	}
}

var errLongOutput = errors.New("the output is too long")

// boundedOutput runs a command, and ends it if it prints more than limit bytes.
func boundedOutput(cmd *exec.Cmd, limit int64) (string, error) {
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	var out bytes.Buffer
	n, readErr := out.ReadFrom(io.LimitReader(pipe, limit+1))
	if n > limit {
		_ = cmd.Process.Kill() // It may have ended already.
		_ = cmd.Wait()
		return "", errLongOutput
	}
	return out.String(), errors.Join(readErr, cmd.Wait())
}

// query returns the output of a command without surrounding space, or "" if it fails.
func (h *Host) query(ctx context.Context, command string) string {
	out, err := h.Run(ctx, command)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(out)
}

func (h *Host) file(path string) string { return filepath.Join("/", h.Root, path) }

func (h *Host) has(path string) bool {
	_, err := os.Stat(h.file(path))
	return err == nil
}
