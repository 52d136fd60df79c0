package doctor

import (
	"context"
	"os"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// checkBoot warns if systemd starts the gateway at boot, but does not install its unreachable routes before that.
func (d *doctor) checkBoot(ctx context.Context) {
	show := func(property, unit string) string { return d.host.Query(ctx, "systemctl show -P "+property+" "+unit) }
	startsAtBoot := d.host.UnitRuns(ctx, "sheaf", d.path) && show("UnitFileState", "sheaf") == "enabled"
	if !startsAtBoot || !config.Refuses(d.cfg.TUN) {
		return
	}

	const unit = "sheaf-refuse.service"
	const leak = "packets to the peers' subnets can leave unencrypted between boot and the gateway's start, " +
		"because " + unit + " %s"
	isWanted := slices.Contains(strings.Fields(show("Wants", "sheaf")), unit) ||
		show("UnitFileState", unit) == "enabled"
	switch state := show("LoadState", unit); {
	case state == "masked":
		d.warn(subjectFallback, fixf("run: %s", d.asRoot("systemctl unmask "+unit)), leak, "is masked")
	case state != "loaded":
		d.warn(subjectFallback, plain("install that unit from sheaf's package"), leak, "cannot be loaded")
	case !d.host.Starts(show("ExecStart", unit), d.path):
		d.warn(subjectFallback, fixf("name this file in its ExecStart with: %s", d.asRoot("systemctl edit "+unit)),
			leak, "reads another configuration")
	case !isWanted:
		d.warn(subjectFallback, fixf("run: %s", d.asRoot(hostsetup.RefuseAtBoot)), leak, "is not started")
	case show("ActiveState", unit) == "failed":
		d.warn(subjectFallback, fixf("make sure that root owns the key and the configuration, then run: %s",
			d.asRoot("systemctl restart "+unit)), leak, "has failed")
	case show("ActiveState", unit) != "active" && isOwnedByUser(d.cfg.Key):
		d.warn(subjectFallback, plain("make root the owner of the key"), leak, "cannot read another user's key")
	default:
		d.ok(subjectFallback, "%s is set to install the unreachable routes at boot", unit)
	}
}

// isOwnedByUser reports whether a file belongs to another user than root.
func isOwnedByUser(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	uid, _, ok := system.Owner(info)
	return ok && uid != 0
}
