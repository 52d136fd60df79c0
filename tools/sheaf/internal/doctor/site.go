package doctor

import (
	"cmp"
	"context"
	"io"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/cli"
)

// Site describes a site that has just joined a hub.
type Site struct {
	Config  string
	Timeout time.Duration
	Started bool // Started means that the gateway has been told to start.
	// Outdated means that a running gateway has an earlier configuration.
	Outdated bool
	// Brokers lists the services that should answer through the tunnel.
	Brokers []netip.AddrPort
}

// CheckSite checks only the path from a site to its hubs and, if its gateway is running, onward
// to the brokers. If a check fails, the error is a [cli.ExitCode].
func CheckSite(ctx context.Context, s Site, out io.Writer) error {
	// The hub has just answered, so a failed attempt most likely means a lost packet.
	d := &doctor{host: localHost(), path: s.Config, timeout: s.Timeout, redials: 4, hasJustJoined: true, out: out}
	outdated := false
	d.checkConfig(ctx)
	if d.cfg != nil {
		d.checkKey()
		outdated = s.Outdated && d.answers(ctx)
		if outdated {
			d.warn(subjectPeer, fixf(`restart the gateway, then run "%s"`, advice.Here("sheaf doctor")),
				"not tested: the gateway is still running with the previous settings")
		} else {
			d.awaitHub(ctx, s.Started)
		}
	}
	if d.failures == 0 && !outdated {
		d.checkPeers(ctx)
	}
	if d.failures == 0 && d.isRunning() {
		d.checkBrokers(ctx, s.Brokers)
	}
	d.reportOmitted()
	if d.failures > 0 {
		return cli.ExitCode(cli.ExitFailing)
	}
	return d.err
}

// answers reports whether a gateway is running at the configured control socket.
func (d *doctor) answers(ctx context.Context) bool {
	_, err := engine.NewClient(d.control()).Status(ctx)
	return err == nil
}

// awaitHub gives a gateway that is running or starting the time to connect.
func (d *doctor) awaitHub(ctx context.Context, started bool) {
	client := engine.NewClient(d.control())
	for deadline := time.Now().Add(d.timeout); ; time.Sleep(10 * pollInterval) {
		s, err := client.Status(ctx)
		late := time.Now().After(deadline) || ctx.Err() != nil
		switch ours := err == nil && d.key != nil && s.Fingerprint == d.key.Fingerprint().String(); {
		case ours && (late || slices.ContainsFunc(s.Peers, func(p status.Peer) bool { return p.Up })):
			d.running = &s
			return
		case !ours && !started:
			if d.control() == "off" {
				d.contact = contactOff
			}
			return
		case late:
			d.fail(subjectControl, fixf(`read the service's log, or run "%s"`, advice.Here("sheaf doctor")),
				"the gateway has not started")
			return
		}
	}
}

// joinNote returns what join has recorded of the invitation, and reports whether there is a record. If the hub has
// been asked, its answer replaces the LANs.
func (d *doctor) joinNote() (configedit.JoinNote, bool) {
	facts, _ := configedit.ReadJoinFacts(d.path) // The check of the configuration reports an error.
	note := facts.Invited()
	if d.grant != nil {
		note.LANs = d.grant.Subnets
	}
	return note, facts.Note != nil
}

// invitedBrokers returns the brokers of the site's invitation that are still behind a peer.
func (d *doctor) invitedBrokers() []netip.AddrPort {
	note, _ := d.joinNote()
	return slices.DeleteFunc(note.Brokers, func(broker netip.AddrPort) bool {
		return !slices.ContainsFunc(d.cfg.Peers, func(p engine.Peer) bool {
			return slices.ContainsFunc(p.Allowed, func(subnet config.Prefix) bool {
				return subnet.Contains(broker.Addr())
			})
		})
	})
}

// checkBrokers has the gateway connect to each broker. A connection of doctor's own would always
// succeed in split mode. A broker that is down is no fault of the site's set-up.
func (d *doctor) checkBrokers(ctx context.Context, brokers []netip.AddrPort) {
	client := engine.NewClient(d.control())
	for _, broker := range brokers {
		switch t, err := client.Try(ctx, broker); {
		case err != nil:
			d.caution(subjectBroker, fixf("run: %s", command("doctor", broker.String())),
				"%v was not tested: %v", broker, err)
		case t.Outcome == status.OutcomeConnected:
			d.ok(subjectBroker, "%v %s through the tunnel", broker, success(&t))
		case t.Outcome == status.OutcomeInconclusive:
			d.skip(subjectBroker, ignoredPing, broker)
		case t.Outcome == status.OutcomeRefused:
			d.warn(subjectBroker,
				plain(`run "sheaf doctor" on the hub; without a "listener" line, mosquitto listens only on loopback`),
				"%v refuses connections", broker)
		default:
			d.warn(subjectBroker,
				plain(`add the firewall rules and routes that "sheaf init" printed on the hub, where "sheaf doctor" checks them`),
				"%v cannot be reached: %s", broker, cmp.Or(t.Error, "it does not answer"))
		}
	}
}
