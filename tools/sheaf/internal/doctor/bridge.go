package doctor

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// A bridgeState says what is known about a bridge of the local mosquitto.
type bridgeState int

const (
	bridgeDown     bridgeState = iota // It is not connected, and the broker has given no reason.
	bridgeRejected                    // The broker turns it away, or does not acknowledge its messages.
	bridgeWaiting                     // The broker's answer is not due yet.
	bridgeUnseen                      // It has a TCP connection whose content the gateway does not see.
	bridgeImpaired                    // It is connected, but the gateway has seen another problem.
	bridgeAccepted
)

type bridgeFinding struct {
	state     bridgeState
	text, fix string
}

// checkBridges checks that the local mosquitto's bridges deliver. Their devices get acknowledgements in any case.
func (d *doctor) checkBridges(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.timeout, DefaultTimeout))
	defer cancel()
	h := d.host.setup()
	bridges, err := h.Bridges(ctx)
	if err != nil {
		d.skip("bridge", "not checked: %v", err)
	}
	if len(bridges) == 0 {
		return
	}
	for _, b := range bridges {
		d.reportBridge(judgeBridge(b, d.running, status.Recent))
	}
	release := h.MosquittoRelease(ctx)
	if hazard, has := hostsetup.ReloadHazard(release); has {
		d.warn("mosquitto", hazard.Repair, "%s", hazard.Problem)
	} else if release.Major == 0 {
		d.skip("mosquitto", "its release was not checked, because the program was not found")
	}
}

func (d *doctor) reportBridge(f bridgeFinding) {
	switch f.state {
	case bridgeDown, bridgeRejected:
		d.fail("bridge", f.fix, "%s", f.text)
	case bridgeImpaired:
		d.warn("bridge", f.fix, "%s", f.text)
	case bridgeAccepted:
		d.ok("bridge", "%s", f.text)
	default:
		d.skip("bridge", "%s", f.text)
	}
}

// judgeBridge combines the kernel's tables with the broker's answers that a gateway has seen. s can be nil.
// In split mode the TCP connection ends in the gateway, so it proves nothing by itself. Rejections count up to maxAge.
func judgeBridge(b hostsetup.Bridge, s *engine.Status, maxAge time.Duration) bridgeFinding {
	finding := func(state bridgeState, fix, format string, args ...any) bridgeFinding {
		return bridgeFinding{state, fmt.Sprintf("%s to %s ", b.ID, strings.Join(b.Addresses(), ", ")) + fmt.Sprintf(format, args...), fix}
	}
	const queued = "is not connected, so the devices' messages stay in the queue"
	peer, c := bridgeClient(b, s)
	switch hasSocket := b.Local.IsValid(); {
	case !b.IsRunning && !hasSocket:
		return finding(bridgeDown, "start mosquitto, or remove the bridge from "+b.File, "is configured, but mosquitto is not running")
	case peer != nil && !peer.Up && (c.Connected || !hasSocket):
		return finding(bridgeDown, "restore the tunnel to "+peer.Name, "%s: the tunnel is down", queued)
	case !c.Connected && c.Problem != "" && c.Age <= maxAge:
		return finding(bridgeRejected, c.Fix+"; the bridge is in "+b.File, "%s: %s", queued, c.Problem)
	case !hasSocket:
		return finding(bridgeDown, "check its address and account in "+b.File+", restart mosquitto, and read mosquitto's log", queued)
	case c.Connected && c.Unacknowledged > 0:
		return finding(bridgeRejected, c.Fix, "is connected, but its messages are not acknowledged: %s", c.Problem)
	case c.Connected && c.Problem != "":
		return finding(bridgeImpaired, c.Fix, "is connected, but: %s", c.Problem)
	case c.Connected:
		return finding(bridgeAccepted, "", "is connected, and the broker has accepted it")
	case c.Login == status.LoginPending:
		return finding(bridgeWaiting, "", "is waiting for the broker's answer")
	}
	return finding(bridgeUnseen, "", "has a TCP connection, but the gateway does not see whether the broker has accepted it")
}

// bridgeClient returns the gateway's record of a bridge, and the peer that has it. The record is zero if there is none.
func bridgeClient(b hostsetup.Bridge, s *engine.Status) (peer *status.Peer, found status.Client) {
	if s == nil {
		return nil, found
	}
	const maxID = 128 // The gateway cuts identifiers to this length.
	// Behind a forwarded port, the gateway knows the server by another address.
	isForwarded := s.Device == ""
	servers := withBackends(b.Servers, s.TLSServers)
	for i := range s.Peers {
		for _, c := range s.Peers[i].Clients {
			isNamed := c.ID == b.ID[:min(len(b.ID), maxID)]
			// A broker can close a connection before its CONNECT is seen. Such a record can only explain a missing connection.
			explains := c.ID == "" && c.Login == status.LoginClosed && !b.Local.IsValid() && slices.Contains(s.Addresses, c.Address)
			matches := (isNamed || explains) && (isForwarded || slices.Contains(servers, c.Server))
			if matches && (peer == nil || c.Age < found.Age) {
				peer, found = &s.Peers[i], c
			}
		}
	}
	return peer, found
}

// withBackends adds the backend of each server at which the gateway terminates TLS, because it records the clients under that.
func withBackends(servers []netip.AddrPort, terminated []engine.TLSServerStatus) []netip.AddrPort {
	all := slices.Clone(servers)
	for _, t := range terminated {
		isDialled := slices.ContainsFunc(servers, func(s netip.AddrPort) bool { return slices.Contains(t.Servers, s.String()) })
		if backend, err := netip.ParseAddrPort(t.To); err == nil && isDialled {
			all = append(all, backend)
		}
	}
	return all
}

// A BridgeCheck names a bridge that has just been installed.
type BridgeCheck struct {
	Host    *hostsetup.Host
	Gateway *engine.Client
	File    string
	// Restarted is when mosquitto was told to restart. Answers to its earlier connections do not count.
	Restarted time.Time
}

const (
	// bridgeTimeout covers three of mosquitto's attempts to connect.
	bridgeTimeout = time.Minute
	// bridgeProbation is how long a connection must last if its content is not seen. A broker closes one that it refuses.
	bridgeProbation = 10 * time.Second
)

// judge returns the finding for the bridge, and its end of the TCP connection.
func (c BridgeCheck) judge(ctx context.Context) (bridgeFinding, netip.AddrPort) {
	bridges, err := c.Host.Bridges(ctx)
	i := slices.IndexFunc(bridges, func(b hostsetup.Bridge) bool { return b.File == c.File })
	if i < 0 {
		return bridgeFinding{bridgeDown, fmt.Sprintf("%s was not found in mosquitto's configuration: %v", c.File, err), `run "sheaf doctor"`}, netip.AddrPort{}
	}
	b, sinceRestart := bridges[i], time.Since(c.Restarted)
	s, err := c.Gateway.Status(ctx)
	if err != nil {
		f := judgeBridge(b, nil, sinceRestart)
		if f.state == bridgeDown {
			f.fix = "start the gateway, which does not answer"
		}
		return f, b.Local
	}
	f := judgeBridge(b, &s, sinceRestart)
	if _, client := bridgeClient(b, &s); client.Connected && client.Age > sinceRestart && f.state != bridgeDown {
		f = bridgeFinding{state: bridgeWaiting, text: b.ID + " is waiting for the broker's answer"}
	}
	return f, b.Local
}

// IsAccepted reports whether the bridge works now.
func (c BridgeCheck) IsAccepted(ctx context.Context) bool {
	f, _ := c.judge(ctx)
	return f.state == bridgeAccepted
}

// Await waits until the central broker has answered the bridge, and prints the finding. It opens no connection
// itself. If the bridge does not work, the error is a [cli.ExitCode].
func (c BridgeCheck) Await(ctx context.Context, out io.Writer) error {
	d := &doctor{out: out}
	var connection netip.AddrPort
	var since time.Time
	for deadline := time.Now().Add(bridgeTimeout); ; time.Sleep(10 * pollInterval) {
		f, local := c.judge(ctx)
		if local != connection {
			connection, since = local, time.Now()
		}
		isLate := time.Now().After(deadline) || ctx.Err() != nil
		isOpen := f.state == bridgeDown || f.state == bridgeWaiting || f.state == bridgeUnseen && time.Since(since) < bridgeProbation
		if isOpen && !isLate {
			continue
		}
		d.reportBridge(f)
		if isOpen || d.failures > 0 {
			return cli.ExitCode(cli.ExitFailing)
		}
		return d.err
	}
}
