package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine"
	"sheaf/engine/bridge"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// A BridgeCheck names a bridge that sheaf bridge has installed. It opens no connection to a broker.
type BridgeCheck struct {
	Host    *hostsetup.Host
	Gateway *engine.Client
	File    string
	Shell   advice.Shell   // Shell completes the commands in a fix.
	Record  *bridge.Record // Record is nil unless the gateway serves the bridge.
	// Restarted is when mosquitto was told to restart. Answers to its earlier connections do not count.
	Restarted time.Time
}

const (
	// bridgeTimeout covers three of mosquitto's attempts to connect.
	bridgeTimeout = time.Minute
	// bridgeProbation is how long a connection must last if its content is not seen.
	// A broker closes one that it refuses.
	bridgeProbation = 10 * time.Second
	// bridgeSettling is how long an accepted connection must last, so that its state and its
	// subscriptions have had their answers.
	bridgeSettling = 2 * time.Second
	// relayRetry is how long the relay may take to log in again with a plainer will. mosquitto's own pause is longer.
	relayRetry = 4 * time.Second
)

// A BridgeOutcome is the result of a BridgeCheck.
type BridgeOutcome struct {
	bridge hostsetup.Bridge
	client status.Client
	served status.Bridge
	// connection is the finding without the queue.
	connection, finding bridgeFinding
	isStored            bool
	shell               advice.Shell
}

// IsConnected reports whether the central broker has let the bridge in, as far as that can be seen.
func (o BridgeOutcome) IsConnected() bool { return o.connection.state >= bridgeUnseen }

// IsObjectedTo reports whether the central broker may have refused something of the bridge.
func (o BridgeOutcome) IsObjectedTo() bool {
	isHidden := o.client.Login == "" || o.client.Login == status.LoginUnseen
	return o.client.Problem != "" || (isHidden && o.bridge.IsRunning && !o.IsConnected())
}

// Works reports whether the bridge is accepted, and nothing is known to be wrong with it.
func (o BridgeOutcome) Works() bool {
	return o.finding.state == bridgeAccepted || o.finding.state == bridgeDelivering
}

// IsStoring reports whether the running mosquitto has been seen to save the bridge's queue.
func (o BridgeOutcome) IsStoring() bool { return o.isStored }

// Report prints the finding. If the bridge does not work, the error is a [cli.ExitCode].
func (o BridgeOutcome) Report(out io.Writer) error {
	d := &doctor{out: out, shell: o.shell}
	d.reportBridge(o.finding)
	if d.failures > 0 || !o.IsConnected() {
		return cli.ExitCode(cli.ExitFailing)
	}
	return d.err
}

// connection judges the bridge's connection.
func (c BridgeCheck) connection(ctx context.Context) (o BridgeOutcome) {
	bridges, err := c.Host.Bridges(ctx, c.Record)
	i := slices.IndexFunc(bridges, func(b hostsetup.Bridge) bool { return b.File == c.File })
	if i < 0 {
		o.connection = bridgeFinding{
			bridgeDown,
			fmt.Sprintf("%s was not found in mosquitto's configuration: %v", c.File, err),
			fixf(`run "%s"`, advice.Here("sheaf doctor")),
		}
		return o
	}
	o.bridge = bridges[i]
	sinceRestart := time.Since(c.Restarted)
	s, err := c.Gateway.Status(ctx)
	if err != nil {
		o.connection = judgeBridge(o.bridge, nil, sinceRestart)
		if o.connection.state == bridgeDown {
			o.connection.fix = plain("start the gateway, which does not answer")
		}
		return o
	}
	o.connection = judgeBridge(o.bridge, &s, sinceRestart)
	_, o.client = bridgeClient(o.bridge, &s)
	o.served = servedBridge(o.bridge, &s)
	if o.client.Connected && o.client.Age > sinceRestart && o.connection.state != bridgeDown {
		o.connection = bridgeFinding{state: bridgeWaiting, text: o.bridge.ID + " is waiting for the broker's answer"}
	}
	return o
}

// complete adds the evidence of the queue.
func (c BridgeCheck) complete(ctx context.Context, o BridgeOutcome) BridgeOutcome {
	o.shell = c.Shell
	o.finding = o.connection
	if o.bridge.File != "" {
		e := examineQueue(ctx, c.Host, o.bridge, o.client, o.served)
		o.finding = judgeDelivery(o.connection, e)
		o.isStored = e.err == nil && e.last.IsStored
	}
	return o
}

// IsConnected reports whether the bridge is connected now, as far as that can be seen.
func (c BridgeCheck) IsConnected(ctx context.Context) bool { return c.connection(ctx).IsConnected() }

// Now judges the bridge without waiting for it to connect.
func (c BridgeCheck) Now(ctx context.Context) BridgeOutcome {
	return c.complete(ctx, c.connection(ctx))
}

// Await waits until the central broker has answered the bridge, and judges it.
func (c BridgeCheck) Await(ctx context.Context) BridgeOutcome {
	_, err := c.Host.FindBroker(c.File)
	_, hasOtherFile := errors.AsType[*hostsetup.OtherFileError](err)
	var socket netip.AddrPort
	var since time.Time
	for deadline := time.Now().Add(bridgeTimeout); ; time.Sleep(10 * pollInterval) {
		o := c.connection(ctx)
		if o.bridge.Local != socket {
			socket = o.bridge.Local
			since = time.Now()
		}
		isOpen := false
		switch o.connection.state {
		case bridgeDown, bridgeWaiting:
			isOpen = true
		case bridgeRejected:
			isOpen = o.bridge.IsRelayed && o.client.Login == status.LoginRefused && o.client.Age < relayRetry
		case bridgeUnseen:
			isOpen = time.Since(since) < bridgeProbation
		case bridgeAccepted:
			isOpen = o.client.Age < bridgeSettling
		}
		isLate := time.Now().After(deadline) || ctx.Err() != nil || hasOtherFile
		if isOpen && isLate && o.connection.state == bridgeUnseen { // No connection has lasted.
			o.connection.state = bridgeWaiting
		}
		if !isOpen || isLate {
			return c.complete(ctx, o)
		}
	}
}
