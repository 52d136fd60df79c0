package doctor

import (
	"fmt"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/acl"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/hypervisor"
)

const hypervisorManual = "see docs/vm.md and examples/vm.toml for the hypervisor settings"

// checkGuests checks the ports of the [vm] table and their guests.
func (d *doctor) checkGuests() {
	if d.cfg.VM == nil {
		return
	}
	ports, faults := config.InspectPorts(d.cfg)
	for _, f := range faults {
		switch {
		case f.Port == "":
			d.fail(subjectGuests, plain(f.Mend), "[vm] directory: %v", f.Err)
		case d.isRunning(): // The gateway holds the sockets and may run as another user.
			d.warn(subjectGuests, plain(f.Mend), "port %q: %v", f.Port, f.Err)
		default:
			d.fail(subjectGuests, plain(f.Mend), "port %q: %v", f.Port, f.Err)
		}
	}
	hasOpenPorts := d.isRunning() && d.running.Guests != nil && len(d.running.Guests.Ports) > 0
	if len(ports) == 0 && len(faults) == 0 && !hasOpenPorts {
		d.warn(subjectGuests,
			fixf(`add a [[vm.port]] table, or use "%s"`, advice.Here("sheaf port add NAME KIND:PATH")),
			"[vm] has no ports")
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
	// The count includes the packets that vm.host has rejected, but cannot show whether there are any.
	if d.cfg.VM.Host && !d.cfg.VM.Routed && d.running.Unroutable > 0 {
		d.ok(subjectGuests, "they reach this host, but not its other networks, for which [vm] needs routed = true")
	}
	hypervisors := hypervisor.FindProcesses(d.host.Machine)
	there := map[string]bool{}
	for i := range d.running.Guests.Ports {
		there[d.running.Guests.Ports[i].Name] = true
		d.checkGuest(&d.running.Guests.Ports[i], hypervisors)
	}
	for i := range ports {
		if !there[ports[i].Name] {
			d.warn(subjectGuests, fixf(`reload the gateway, or use "%s"`, advice.Here("sheaf port add NAME KIND:PATH")),
				"the running gateway does not have port %q", ports[i].Name)
		}
	}
}

// checkGuest checks a port of the running gateway.
func (d *doctor) checkGuest(p *status.Port, hypervisors hypervisor.Processes) {
	switch {
	case p.Link.Fault != "":
		d.fail(subjectGuests, plain("correct the hypervisor's options for this port; "+hypervisorManual),
			"%s: the guest was disconnected: %s", p.Name, p.Link.Fault)
	case p.Link.Idle:
		d.warn(subjectGuests, plain("resume the guest if it is paused; otherwise check "+
			"that its memory is shared (share=on) and that it has the virtio driver; "+hypervisorManual),
			"%s: the hypervisor is connected, but the guest's device is not running", p.Name)
	case !p.Link.Up:
		d.checkAbsentGuest(p, hypervisors)
	case p.Refusal != "":
		d.warn(subjectGuests, plain("give each guest its own MAC address and use DHCP in it, "+
			"or change the port's mac and address or the size of the guests' network"),
			"%s: %s", p.Name, p.Refusal)
	case p.Kind != config.KindVsock && p.Counters.Received == 0:
		d.warn(subjectGuests, plain("check that the guest's NIC is up; the gateway provides DHCP"),
			"%s: the guest is connected but has sent nothing", p.Name)
	case isSpoofing(p):
		d.warn(subjectGuests,
			plain("use DHCP in the guest, or set the port's address and mac to match it; otherwise the guest may be spoofing"),
			"%s: %s refused: the source address is not the guest's", p.Name, display.Count(p.Spoofed(), "packet"))
	case len(p.Addresses) == 0:
		d.ok(subjectGuests, "%s is up", p.Name)
	default:
		d.ok(subjectGuests, "%s is up, with %s", p.Name, display.List(p.Addresses))
	}
}

// isSpoofing reports whether a guest has recently sent from an address that is not its own.
func isSpoofing(p *status.Port) bool {
	var only status.Port
	only.Counters.Spoofed = p.Counters.Spoofed
	spoofed := only.Losses()
	return slices.ContainsFunc(p.RecentLosses, func(why string) bool { return spoofed[why] > 0 })
}

// checkAbsentGuest checks a port to which no hypervisor is connected. Doctor cannot see every process, so it never
// concludes that the hypervisor has stopped.
func (d *doctor) checkAbsentGuest(p *status.Port, hypervisors hypervisor.Processes) {
	socket := (&config.VMPort{At: p.At}).Path()
	process := hypervisors.Using(socket)
	switch {
	case p.Dial && d.reportDeniedGateway(p.Name, socket):
	case !p.Dial && d.reportDeniedHypervisor(p, socket, process):
	case process != nil:
		d.warn(subjectGuests, plain("check that it reconnects, that only one side listens, "+
			"and that AppArmor or SELinux permits the socket; "+hypervisorManual),
			"%s: the hypervisor is running as process %d, but is not connected to %s", p.Name, process.ID, p.At)
	case p.Link.Connects > 0:
		d.warn(subjectGuests, plain("if the guest should be running, check its hypervisor's log"),
			"%s: the guest has disconnected", p.Name)
	case p.Dial:
		d.warn(subjectGuests, plain("check that a hypervisor is running and listens on this socket; "+hypervisorManual),
			"%s: nothing is listening at %s", p.Name, p.At)
	default:
		d.warn(subjectGuests,
			plain("check that a hypervisor is running with this socket, as a user that the port admits; "+
				hypervisorManual),
			"%s: no hypervisor has connected to %s", p.Name, p.At)
	}
}

// reportDeniedGateway reports a socket of a hypervisor that the gateway may not connect to, and returns true if it has.
func (d *doctor) reportDeniedGateway(port, socket string) bool {
	gateway := acl.User{UID: d.account.UID, Groups: append([]int{d.account.GID}, d.account.Groups...)}
	obstacles, _ := acl.FindObstacles(socket, gateway) // Without a socket, nothing is listening.
	if !obstacles.Socket && len(obstacles.Directories) == 0 {
		return false
	}
	d.warn(subjectGuests,
		plain("remove the port and add it again without --dial, or give the gateway access as docs/vm.md describes"),
		"%s: the gateway's user, %s, has no permission for the hypervisor's socket %s", port, gateway.Name(), socket)
	return true
}

// reportDeniedHypervisor reports a socket that the hypervisor may not connect to, and returns true if it has.
// If no process is known, it judges the user that the port names.
func (d *doctor) reportDeniedHypervisor(p *status.Port, socket string, process *hypervisor.Process) bool {
	user, err := acl.LookUp(p.User)
	isPortsUser := err == nil
	who := "the hypervisor's user"
	switch {
	case process == nil && !isPortsUser, process != nil && process.IsPrivileged:
		return false
	case process != nil:
		isPortsUser = isPortsUser && user.UID == process.User.UID
		user = process.User
		who = fmt.Sprintf("the hypervisor is running as process %d, but its user", process.ID)
	}
	obstacles, _ := acl.FindObstacles(socket, user) // The caller reports a port without a known obstacle.
	var fix remedy
	denied := socket
	switch {
	case obstacles.Socket && p.Kind == config.KindVhostUser && (isPortsUser || p.User == "") && d.isLibvirtUser(user):
		fix = fixf("give the port that user: %s", libvirtCommand(p))
	case obstacles.Socket && isPortsUser:
		fix = fixf("if the gateway's log names a cause, remove it; then run: %s", advice.Here("sheaf reload"))
	case obstacles.Socket:
		fix = fixf("save the port with user = %q in its definition; then run: %s",
			user.Name(), advice.Here("sheaf reload"))
	case len(obstacles.Directories) > 0:
		fix = fixf("let that user enter the directories above the socket: %s",
			hypervisor.AllowEntry(user.Name(), obstacles.Directories))
		denied = obstacles.Directories[0]
	default:
		return false
	}
	d.warn(subjectGuests, fix, "%s: %s, %s, has no permission for %s", p.Name, who, user.Name(), denied)
	return true
}

func (d *doctor) isLibvirtUser(user acl.User) bool {
	libvirt, err := acl.LookUp(hypervisor.LibvirtUser(d.host.Machine))
	return err == nil && libvirt.UID == user.UID
}

// libvirtCommand returns the command that admits libvirt's user to a port. It saves no port that may be temporary.
func libvirtCommand(p *status.Port) advice.Command {
	if p.From == "command" {
		return advice.Here("sudo sheaf port add --libvirt", p.Name)
	}
	return advice.Here("sudo sheaf port add --save --libvirt", p.Name)
}
