package doctor

import (
	"context"
	"slices"
	"strings"

	"sheaf/engine/config"
)

const (
	bootUnit = "sheaf-refuse.service"
	bootLeak = "packets to the peers' subnets can leave unencrypted between boot and the gateway's start, " +
		"because " + bootUnit + " %s"
)

// checkBoot warns if systemd starts the gateway at boot, but does not install its unreachable routes before that.
func (d *doctor) checkBoot(ctx context.Context) {
	show := func(property, unit string) string { return d.host.Query(ctx, "systemctl show -P "+property+" "+unit) }
	startsAtBoot := d.host.UnitRuns(ctx, "sheaf", d.path) && show("UnitFileState", "sheaf") == "enabled"
	if !startsAtBoot || !config.Refuses(d.cfg.TUN) {
		return
	}

	isWanted := slices.Contains(strings.Fields(show("Wants", "sheaf")), bootUnit) ||
		show("UnitFileState", bootUnit) == "enabled"
	switch state := show("LoadState", bootUnit); {
	case state == "masked":
		d.warn(subjectFallback, fixf("run: %s", d.asRoot("systemctl unmask "+bootUnit)), bootLeak, "is masked")
	case state != "loaded":
		d.warn(subjectFallback, plain("install that unit from sheaf's package"), bootLeak, "cannot be loaded")
	case !d.host.UnitRuns(ctx, bootUnit, d.path):
		d.warn(subjectFallback, fixf("name this file in its ExecStart with: %s", d.asRoot("systemctl edit "+bootUnit)),
			bootLeak, "reads another configuration")
	case !isWanted:
		d.warn(subjectFallback, fixf("run: %s", d.asRoot("systemctl enable sheaf")), bootLeak, "is not started")
	case show("ActiveState", bootUnit) == "failed":
		d.warn(subjectFallback, fixf("find the cause with \"%s\", fix it, and run: %s",
			d.asRoot("journalctl -u "+bootUnit), d.asRoot("systemctl restart "+bootUnit)), bootLeak, "has failed")
	default:
		d.ok(subjectFallback, "%s is set to install the unreachable routes at boot", bootUnit)
	}
}
