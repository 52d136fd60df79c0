// Package doctor checks a host and a configuration for problems and suggests a fix for each.
// It changes nothing on the host.
package doctor

import (
	"context"
	"fmt"
	"io"
	"time"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tunnel"
)

// A doctor examines a host and a configuration. Its check methods report their findings through
// ok, warn and fail.
type doctor struct {
	host *host
	path string // path names the configuration file.
	all  bool   // all disables the limit on similar findings.
	out  io.Writer

	server Server

	// timeout limits the DNS look-ups and test connections. Zero selects DefaultTimeout.
	timeout time.Duration
	// redials is how often a test connection is tried again.
	redials int

	cfg          *engine.Config // cfg is nil if the configuration is invalid.
	key          *tunnel.Key    // key is nil if the key cannot be loaded.
	net          *network       // net is nil if the kernel's tables cannot be read.
	running      *engine.Status // running is nil unless a gateway answered.
	mayBeRunning bool           // mayBeRunning is true if the control socket gave no clear answer.

	kinds              []findingKind // kinds is ordered by first occurrence.
	warnings, failures uint64
	err                error // err is the first error from writing to out.
}

// run performs all checks. It returns exit code 1 as an error if any of them fails.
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
		d.checkServer(ctx)
	}
	d.reportOmitted()
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", ctx.Err())
	}
	switch {
	case d.failures > 0:
		d.printf("\n%s and %s\n", display.Count(d.failures, "failure"), display.Count(d.warnings, "warning"))
	case d.warnings > 0:
		d.printf("\nno failures, %s\n", display.Count(d.warnings, "warning"))
	default:
		d.printf("\nall checks passed\n")
	}
	if d.err != nil {
		return fmt.Errorf("writing the findings to standard output: %w", d.err)
	}
	if d.failures > 0 {
		return cli.ExitCode(cli.ExitFailing)
	}
	return nil
}

// isRunning reports whether a gateway with this configuration is running, as far
// as is known.
func (d *doctor) isRunning() bool { return d.running != nil }

// Options selects what Run checks and prints.
type Options struct {
	Config string // Config is the path of the configuration file.
	All    bool   // All prints every finding instead of summarising similar ones.
	Server Server // Server is tested through the tunnel, unless it is zero.

	// Timeout limits the DNS look-ups and test connections. Zero selects DefaultTimeout.
	Timeout time.Duration
}

// Run checks this host and writes the findings to out. It returns the status of the running
// gateway, or nil if none answered. If a check fails, the error is a [cli.ExitCode].
func Run(ctx context.Context, o Options, out io.Writer) (*engine.Status, error) {
	d := &doctor{host: localHost(), path: o.Config, all: o.All, server: o.Server, timeout: o.Timeout, out: out}
	err := d.run(ctx)
	return d.running, err
}
