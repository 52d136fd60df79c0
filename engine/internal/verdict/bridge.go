package verdict

import "sheaf/engine/status"

// judgeBridge adds the problem of a bridge that stores and forwards. where names its site.
func judgeBridge(a *answers, c status.BridgeCondition, where string) {
	const doctor = `"sheaf doctor" at the site says more`
	switch c {
	case status.BridgeStalled:
		a.no(`run "sheaf bridge --install" at the site, which restarts mosquitto and keeps its queue`,
			"the bridge at %s is stalled: it is connected, but does not send the messages that the site's broker has accepted", where)
	case status.BridgeDisconnected:
		a.no("check the central broker and the site's account there; "+doctor,
			"the bridge at %s is not connected to the central broker, although the tunnel is up", where)
	case status.BridgeSilent:
		a.no(`start mosquitto at the site, or run "sheaf bridge --remove" there; `+doctor,
			"the bridge at %s forwards nothing, because the site's mosquitto is not connected to its gateway", where)
	case status.BridgeDropping:
		a.no(`send smaller messages, or raise the limits of both brokers; give the central broker's limit to "sheaf bridge --max-size"`,
			"the bridge at %s has dropped a message in the last %s, because it was too large for the receiving broker", where, duration(status.Recent))
	}
}
