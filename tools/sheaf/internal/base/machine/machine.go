// Package machine answers the questions about this host that several commands ask: what its files and kernel
// settings hold, which configuration its service runs, and how its user types a command.
package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/system"
)

const (
	// maxOutput limits how many bytes a command may print, and maxSetting the size of a kernel setting.
	maxOutput  = 32 << 20
	maxSetting = 64 << 10
	// queryTimeout limits how long a command of [Local] may run.
	queryTimeout = 30 * time.Second
)

// A Machine gives access to the operating system. Tests substitute its files and programs.
type Machine struct {
	Root string // Root is prepended to the paths of system files.
	// Run runs a command line, whose words are separated by spaces, and returns its output. The error
	// is [exec.ErrNotFound] if the program is not installed.
	Run func(ctx context.Context, command string) (string, error)
}

// Local returns this machine for commands that only read. Its programs get the attributes, which may be nil. Their time
// is limited, and only their standard output is returned.
func Local(attributes *syscall.SysProcAttr) Machine {
	return Machine{Run: func(ctx context.Context, command string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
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
	}}
}

// Managed returns this machine for commands that change it. They have no time limit, because a service may take long to
// stop. An error has the command and all that it has printed.
func Managed() Machine {
	return Machine{Run: func(ctx context.Context, command string) (string, error) {
		args := strings.Fields(command)
		out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
		text := strings.TrimSpace(string(out))
		if err != nil {
			return "", fmt.Errorf("%s: %w: %s", command, err, text)
		}
		return text, nil
	}}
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

// Query returns the output of a command without surrounding space, or "" if it fails.
func (m Machine) Query(ctx context.Context, command string) string {
	out, err := m.Run(ctx, command)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(out)
}

// File returns the location of a system file.
func (m Machine) File(path string) string { return filepath.Join("/", m.Root, path) }

// Has reports whether a system file exists.
func (m Machine) Has(path string) bool {
	_, err := os.Stat(m.File(path))
	return err == nil
}

// Sysctl returns a kernel setting, such as net/ipv4/ip_forward, or "" if the kernel has none of that name.
func (m Machine) Sysctl(name string) string {
	b, _ := boundedfile.Read(m.File("/proc/sys/"+name), maxSetting)
	return strings.TrimSpace(string(b))
}

// IsOpenWrt reports whether the machine runs OpenWrt.
func (m Machine) IsOpenWrt() bool { return m.Has("/etc/openwrt_release") }

// HasSystemd reports whether systemd manages the machine's services.
func (m Machine) HasSystemd() bool { return m.Has("/run/systemd/system") }

// DefaultConfig returns the path of the configuration that the service reads, as do commands without -c.
func (m Machine) DefaultConfig() string {
	if system.IsWindows {
		return controlpath.DefaultFile()
	}
	return m.File(controlpath.ServiceFile)
}

// IsDefault reports whether a path leads to [Machine.DefaultConfig], however it is spelled.
func (m Machine) IsDefault(config string) bool {
	return controlpath.Canonical(config) == controlpath.Canonical(m.DefaultConfig())
}

// IsSameConfig reports whether two paths lead to one file from one directory, against which its own paths are resolved.
func IsSameConfig(a, b string) bool {
	return Resolve(a) == Resolve(b) && Resolve(filepath.Dir(a)) == Resolve(filepath.Dir(b))
}

// Resolve returns an absolute path without symbolic links. The file need not exist.
func Resolve(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return controlpath.Canonical(path)
}

// UnitRuns reports whether a systemd unit is installed, and runs a configuration.
// A drop-in can give the unit another one.
func (m Machine) UnitRuns(ctx context.Context, unit, config string) bool {
	named := m.UnitConfig(ctx, unit)
	return named != "" && IsSameConfig(named, config)
}

// UnitConfig returns the configuration that a systemd unit runs. It returns "" if the unit is not installed, or names
// its file with a variable or a relative path.
func (m Machine) UnitConfig(ctx context.Context, unit string) string {
	show := func(property string) string { return m.Query(ctx, "systemctl show -P "+property+" "+unit) }
	if !m.HasSystemd() || show("LoadState") != "loaded" {
		return ""
	}

	execStart := show("ExecStart")
	if unit != "sheaf" && slices.Contains(strings.Fields(execStart), "--service") {
		return m.UnitConfig(ctx, "sheaf")
	}
	return m.configIn(execStart, strings.Fields(show("Environment")))
}

// Starts reports whether the ExecStart property of a unit runs a configuration.
func (m Machine) Starts(execStart, config string) bool {
	named := m.configIn(execStart, nil)
	return named != "" && IsSameConfig(named, config)
}

// configFlag matches the last -c in an ExecStart property, where systemd does not quote a path with spaces.
var configFlag = lazyregexp.New(`.* (?:-c[ =]?|--config[ =])(.+?)(?: -| up\b| ;|$)`)

// configIn returns the configuration that a unit's command reads, or "" unless that has an absolute path.
func (m Machine) configIn(execStart string, environment []string) string {
	named := defaultConfig(environment)
	if match := configFlag().FindStringSubmatch(execStart); match != nil {
		named = match[1]
	} else if named == controlpath.ServiceFile {
		named = m.DefaultConfig()
	}
	if !filepath.IsAbs(named) {
		return ""
	}
	return named
}
