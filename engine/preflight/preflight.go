// Package preflight tries the steps of a gateway's set-up that depend on the host, without starting the gateway. It binds
// the configured sockets briefly, but contacts no peer and changes no route.
//
// [sheaf/engine.Check] states what users can rely on, and the tests of that function cover this package.
package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/admin"
	"sheaf/engine/config"
	"sheaf/engine/control"
	"sheaf/engine/fleet/peerdir"
	"sheaf/engine/host/localnet"
	"sheaf/engine/host/userspace"
	"sheaf/engine/host/vm"
	"sheaf/engine/routing/routes"
	"sheaf/engine/routing/trial"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/status"
	"sheaf/engine/tlsterm"
	"sheaf/engine/version"
	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/system"
	"sheaf/netstack"
	"sheaf/netstack/tun"
	"sheaf/tunnel"
)

// Check returns the error with which a gateway would fail to start on this host, and warnings about settings that
// cannot work.
func Check(ctx context.Context, cfg *config.Config) (warnings []string, err error) {
	known := len(cfg.Warnings()) // The caller has these from reading the file.
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = config.Normalize(cfg)

	c := &rehearsal{cfg: cfg, peers: cfg.Peers, warnings: slices.Clone(cfg.Warnings()[known:])}
	c.findRunning(ctx)

	for _, step := range []func() error{
		c.peerFiles, c.control, c.metrics, c.page, c.listen, c.userspace, c.tlsStack, c.redirect, c.guests, c.tun,
		c.releases, func() error { return c.backends(ctx) },
	} {
		switch err := step(); {
		case err == nil:
		case errors.Is(err, control.ErrControl) && admin.IsStorageFault(err):
			c.warnings = append(c.warnings, "commands will not reach the gateway: "+err.Error())
		case errors.Is(err, fs.ErrPermission):
			c.warnings = append(c.warnings, "this user cannot start the gateway: "+err.Error())
		case c.hidden && (errors.Is(err, system.EADDRINUSE) || errors.Is(err, tun.ErrInUse)):
			c.warnings = append(c.warnings, "unless this gateway is already running: "+err.Error())
		default:
			return c.warnings, err
		}
	}
	return c.warnings, nil
}

// A rehearsal tries the steps of a gateway's set-up that depend on the host.
type rehearsal struct {
	cfg      *config.Config
	peers    []config.Peer
	warnings []string
	socket   string // socket is the path of the control socket, or "".
	// running is the status of the gateway that the new one would replace, or nil.
	running *status.Gateway
	// hidden is true if a gateway may be running that cannot be asked.
	hidden bool
}

// peerFiles fails if the directory cannot be used. A bad file in it does not stop a gateway.
func (c *rehearsal) peerFiles() error {
	dir, err := peerdir.Inspect(c.cfg)
	if err == nil {
		c.peers = slices.Concat(c.cfg.Peers, dir.Peers())
		c.warnings = append(c.warnings, dir.Warnings()...)
	}
	c.warnings = append(c.warnings, config.RoutingWarnings(c.cfg, c.peers)...)
	return err
}

func (c *rehearsal) findRunning(ctx context.Context) {
	c.socket = config.ControlPath(c.cfg)
	c.hidden = c.socket == ""
	if c.hidden {
		return
	}

	// OpenWrt's service checks FILE.new before it replaces FILE. That is the same gateway, even with another key.
	file, isReplacement := strings.CutSuffix(c.cfg.File(), ".new")
	if isReplacement && c.cfg.Control == "" {
		if socket, err := config.ReadControlPath(file); err == nil {
			c.socket = socket
		}
	}

	id := controlpath.Identity{File: file}
	if key, err := tunnel.LoadKey(c.cfg.Key); err == nil {
		id.Fingerprint = key.Fingerprint().String()
	}
	if id.IsDisplacedAt(c.socket) {
		return
	}

	s, err := control.NewClient(c.socket).SelectStatus(ctx, status.Selection{OmitUnusedLanes: true, OmitTopics: true})
	if err == nil {
		c.running = &s
	}
	c.hidden = err != nil && !errors.Is(err, control.ErrNotRunning)
	if c.hidden {
		c.warnings = append(c.warnings, "the releases of the running gateway's peers were not checked: "+err.Error())
	}
}

// unlessOwn drops an error about an address that the running gateway may hold.
func (c *rehearsal) unlessOwn(err error) error {
	if c.running != nil && (errors.Is(err, system.EADDRINUSE) || errors.Is(err, tun.ErrInUse)) {
		return nil
	}
	return err
}

func (c *rehearsal) control() error {
	if c.running != nil || c.socket == "" {
		return nil
	}

	// Opening the socket could create its directory for the wrong user.
	dir := filepath.Dir(c.socket)
	if _, err := os.Lstat(dir); err != nil && controlpath.IsManaged(config.DefaultControlPath(), c.socket) {
		if err := controlpath.CheckDir(dir); err != nil {
			return fmt.Errorf("%w: %w", control.ErrControl, err)
		}
		return nil
	}
	return c.admin(admin.Config{Control: c.socket})
}

func (c *rehearsal) metrics() error { return c.admin(admin.Config{Metrics: c.cfg.Metrics}) }
func (c *rehearsal) page() error    { return c.admin(admin.Config{Page: c.cfg.PageAddress()}) }

func (c *rehearsal) admin(cfg admin.Config) error {
	s, err := admin.Listen(cfg)
	if err != nil {
		return c.unlessOwn(err)
	}
	return s.Close()
}

// listen opens a tunnel that has no peers.
func (c *rehearsal) listen() (err error) {
	tc := tunnel.Config{Listen: c.cfg.Listen, Logger: slog.New(slog.DiscardHandler)}
	if tc.Listen == "" {
		return nil
	}

	if tc.Key, err = tunnel.LoadKey(c.cfg.Key); err != nil {
		return err
	}
	if tc.Carriers, err = config.Transports(c.cfg); err != nil {
		return err
	}

	t, err := tunnel.New(tc)
	if err != nil {
		return c.unlessOwn(err)
	}
	return t.Close()
}

// userspace starts a stack that is connected to nothing.
func (c *rehearsal) userspace() error {
	if len(c.cfg.Forward) == 0 && c.cfg.Terminate == nil {
		return nil
	}

	s, err := userspace.NewStack(c.cfg, localnet.Network{}, nil, new(localnet.Prober), slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer s.Close()

	if c.running != nil { // Testing a Unix socket would open a connection to the server.
		return nil
	}
	return s.Start(netstack.TerminateConfig{}, nil)
}

// backends fails if a server on loopback would turn all sites away.
func (c *rehearsal) backends(ctx context.Context) error {
	var failures []string
	for _, l := range trial.FindLocalOnly(ctx, c.cfg, localnet.Backends(c.cfg)) {
		if text := l.Problem() + "; " + l.Fix(); l.CutsOffSites() {
			failures = append(failures, text)
		} else {
			c.warnings = append(c.warnings, text)
		}
	}

	if len(failures) == 0 {
		return nil
	}
	return errors.New(strings.Join(failures, "; also, "))
}

func (c *rehearsal) tlsStack() error { return tlsterm.CheckBuild(c.cfg) }

func (c *rehearsal) redirect() error {
	if c.cfg.Split == nil || c.cfg.Split.Redirect == 0 {
		return nil
	}
	l, err := hosttcp.ListenRedirected(uint16(c.cfg.Split.Redirect))
	if err != nil {
		return c.unlessOwn(fmt.Errorf("[split]: %w", err))
	}
	return l.Close()
}

func (c *rehearsal) guests() error {
	if c.cfg.VM == nil {
		return nil
	}
	return vm.Supported()
}

func (c *rehearsal) tun() error {
	if c.cfg.TUN == nil {
		return nil
	}

	var plan tun.Plan
	if c.running != nil {
		plan.Replaces = c.running.Device
	}

	isTable := make(map[string]bool)
	for _, p := range c.cfg.Peers {
		isTable[p.Name] = true
		plan.Routes = append(plan.Routes, config.List(p.Allowed)...)
	}
	for _, p := range c.peers {
		if !isTable[p.Name] {
			plan.Optional = append(plan.Optional, config.List(p.Allowed)...)
		}
	}
	if v := c.cfg.VM; v != nil && v.Host {
		plan.Routes = append(plan.Routes, config.GuestNetworks(v)...)
	}

	warnings, err := tun.Check(routes.TUNConfig(c.cfg.TUN, tunnel.Fingerprint{}), plan)
	for _, w := range warnings {
		c.warnings = append(c.warnings, w.Error())
	}
	return err
}

func (c *rehearsal) releases() error {
	warning, err := version.CheckPeers(c.running)
	if warning != "" {
		c.warnings = append(c.warnings, warning)
	}
	return err
}
