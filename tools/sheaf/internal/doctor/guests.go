package doctor

import (
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/display"
)

// checkGuests checks the ports of the [vm] table and their guests.
func (d *doctor) checkGuests() {
	if d.cfg.VM == nil {
		return
	}
	ports, faults := engine.InspectPorts(d.cfg)
	for _, f := range faults {
		about := subjectGuests
		switch {
		case f.Port == "":
			d.fail(about, plain(f.Mend), "[vm] directory: %v", f.Err)
		case d.isRunning(): // The gateway holds the sockets and may run as another user.
			d.warn(about, plain(f.Mend), "port %q: %v", f.Port, f.Err)
		default:
			d.fail(about, plain(f.Mend), "port %q: %v", f.Port, f.Err)
		}
	}
	hasOpenPorts := d.isRunning() && d.running.Guests != nil && len(d.running.Guests.Ports) > 0
	if len(ports) == 0 && len(faults) == 0 && !hasOpenPorts {
		d.warn(subjectGuests, fixf(`add a [[vm.port]] table, or use "%s"`, advice.Here("sheaf port add NAME KIND:PATH")), "[vm] has no ports")
	}
	if !d.isRunning() {
		if len(faults) == 0 && len(ports) > 0 {
			d.ok(subjectGuests, "the sockets of %s can be created", display.Count(uint64(len(ports)), "port"))
		}
		return
	}
	if d.running.Guests == nil {
		d.warn(subjectGuests, plain("restart the gateway"), "the running gateway has no [vm]")
		return
	}
	for _, fault := range d.running.Guests.Faults {
		d.fail(subjectGuests, plain("correct the file; the gateway reloads it automatically"), "%s", fault)
	}
	there := map[string]bool{}
	for i := range d.running.Guests.Ports {
		there[d.running.Guests.Ports[i].Name] = true
		d.checkGuest(&d.running.Guests.Ports[i])
	}
	for i := range ports {
		if !there[ports[i].Name] {
			d.warn(subjectGuests, fixf(`reload the gateway, or use "%s"`, advice.Here("sheaf port add NAME KIND:PATH")), "the running gateway does not have port %q", ports[i].Name)
		}
	}
}

// checkGuest checks a port of the running gateway.
func (d *doctor) checkGuest(p *engine.PortStatus) {
	const manual = `see docs/vm.md for the hypervisor settings`
	c := &p.Counters
	switch {
	case p.Link.Fault != "":
		d.fail(subjectGuests, plain("correct the hypervisor's options for this port; "+manual), "%s: the guest was disconnected: %s", p.Name, p.Link.Fault)
		return
	case p.Link.Idle:
		d.warn(subjectGuests, plain("resume the guest if it is paused; otherwise check that its memory is shared (share=on) and that it has the virtio driver; "+manual),
			"%s: the hypervisor is connected, but the guest's device is not running", p.Name)
		return
	case !p.Link.Up && p.Link.Connects == 0 && p.Dial:
		d.warn(subjectGuests, plain("start the hypervisor and check that it listens on this socket; "+manual), "%s: nothing is listening at %s", p.Name, p.At)
		return
	case !p.Link.Up && p.Link.Connects == 0:
		d.warn(subjectGuests, plain("start the hypervisor with this socket; "+manual), "%s: no hypervisor has connected to %s", p.Name, p.At)
		return
	case !p.Link.Up:
		d.warn(subjectGuests, plain("start the guest if it should be running"), "%s: the guest has disconnected", p.Name)
		return
	case p.Refusal != "":
		d.warn(subjectGuests, plain("give each guest its own MAC address and use DHCP in it, or change the port's mac and address or the size of the guests' network"), "%s: %s", p.Name, p.Refusal)
		return
	case p.Kind != engine.KindVsock && c.Received == 0:
		d.warn(subjectGuests, plain("check that the guest's NIC is up; the gateway provides DHCP"), "%s: the guest is connected but has sent nothing", p.Name)
		return
	}
	isSpoofing := func(why string) bool { return strings.HasPrefix(why, "spoofed") }
	if n := p.Spoofed(); slices.ContainsFunc(p.RecentLosses, isSpoofing) {
		d.warn(subjectGuests, plain("use DHCP in the guest, or set the port's address and mac to match it; otherwise the guest may be spoofing"),
			"%s: %s refused: the source address is not the guest's", p.Name, display.Count(n, "packet"))
		return
	}
	d.ok(subjectGuests, "%s is up, %s", p.Name, strings.TrimSuffix("with "+display.List(p.Addresses), "with "))
}
