// Package doctor checks a host and a configuration for problems and suggests a fix for each.
// It changes nothing on the host.
package doctor

import (
	"context"
	"fmt"
	"io"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tunnel"
)

// A doctor examines a host and a configuration. Its checks are methods in the
// files doctor_*.go, which say what they find with ok, warn and fail.
type doctor struct {
	host *host
	path string // of the configuration
	all  bool   // no finding is left out
	out  io.Writer

	cfg          *engine.Config // nil if it cannot be used
	key          *tunnel.Key    // nil if it cannot be used
	net          *network       // nil if the kernel does not tell
	running      *engine.Status // of the gateway that is running; nil if none, or not known
	mayBeRunning bool           // whether one is running cannot be told

	kinds              []findingKind // in the order of their first findings
	warnings, failures uint64
	err                error // the first in writing to out
}

// run makes all checks. The error is exit code 1 if something fails.
func (d *doctor) run(ctx context.Context) error {
	d.checkConfig()
	d.checkControl(ctx)
	d.checkKey()
	d.checkClock()
	if d.cfg == nil || d.cfg.TUN != nil {
		d.checkDriver()
		d.checkCapability()
	}
	if d.cfg != nil && d.cfg.TUN != nil {
		d.checkNetwork()
		d.checkNetworkd()
		d.checkFirewall(ctx)
	}
	if d.cfg != nil {
		d.checkFileAccess()
		d.checkBuffers()
		d.checkListen()
		d.checkTLS()
		d.checkUserspace(ctx)
		d.checkTLSServers(ctx)
		d.checkGuests()
		d.checkPeers(ctx)
		d.checkSymptoms()
	}
	d.reportOmitted()
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", ctx.Err())
	}
	switch {
	case d.failures > 0:
		d.printf("\n%s and %s\n", display.Count(d.failures, "failure"), display.Count(d.warnings, "warning"))
	case d.warnings > 0:
		d.printf("\nno failure, %s\n", display.Count(d.warnings, "warning"))
	default:
		d.printf("\nall is well\n")
	}
	if d.err != nil {
		return fmt.Errorf("writing the findings on standard output: %w", d.err)
	}
	if d.failures > 0 {
		return cli.ExitCode(cli.ExitFailing)
	}
	return nil
}

// isRunning tells whether a gateway with this configuration is running, as far
// as is known.
func (d *doctor) isRunning() bool { return d.running != nil }

// Options selects what Run checks and prints.
type Options struct {
	Config string // Config is the path of the configuration file.
	All    bool   // All prints every finding instead of summarising similar ones.
}

// Run checks this host and writes the findings to out. It returns the status of the running
// gateway, or nil if none answered. If a check fails, the error is a [cli.ExitCode].
func Run(ctx context.Context, o Options, out io.Writer) (*engine.Status, error) {
	d := &doctor{host: localHost(), path: o.Config, all: o.All, out: out}
	err := d.run(ctx)
	return d.running, err
}
