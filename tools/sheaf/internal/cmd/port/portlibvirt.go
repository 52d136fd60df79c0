package port

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/internal/base/acl"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hypervisor"
	"sheaf/tools/sheaf/internal/privilege"
)

// addForLibvirt adds a port that libvirt's QEMU can use.
func (c *portAddCommand) addForLibvirt(
	cmd *cobra.Command, client *engine.Client, r *portRequest,
) (hypervisor.Settings, error) {
	p := &r.VMPort
	access := findLibvirtAccess(c.host, r.control)
	if r.old == nil || !r.old.Dial {
		access.chooseDirection(p)
	}
	settings, err := hypervisor.FindQEMU(cmd.Context()).LibvirtElements(p)
	if err != nil {
		return settings, err
	}
	places, err := c.save.places(c.gateway)
	if err != nil {
		return settings, err
	}
	saved := savedPort(c.gateway, p)
	// The status does not show all of a port's definition, so a port that is only named gets nothing but its user.
	isDefined := r.isOnlyNamed && (len(places) == 0 || (saved != nil && c.save.path == ownConfig))
	if !isDefined {
		if err := client.AddPort(cmd.Context(), *p); err != nil {
			return settings, err
		}
	}
	// A user that the saved port lacks would make the next reload replace the port, and disconnect its guest.
	if len(places) == 0 && saved != nil && saved.User == "" && p.User == "" && !p.Dial && access.isForeign() {
		access.note("To admit QEMU's user, %s, run:\n    %s",
			access.qemuUser, cli.Shell(cmd).Here("sudo sheaf port add --save --libvirt", p.Name))
	} else {
		access.grant(cmd.Context(), client, p)
	}
	switch {
	case len(places) > 0 && isDefined:
		if err := configedit.SetPortUser(placeOf(p.Name, places), p.Name, p.User); err != nil {
			access.note("This access ends when the gateway restarts, because it could not be saved: %s",
				display.OneLine(err.Error()))
		}
	case len(places) > 0:
		err = configedit.AddPort(placeOf(p.Name, places), p)
	}
	settings.Notes = append(access.notes, settings.Notes...)
	return settings, explainUnsaved(err)
}

// A libvirtAccess arranges that libvirt's QEMU and the gateway can both use a port's socket. Its failures are only
// notes, because the user may have arranged the access in another way.
type libvirtAccess struct {
	// qemuUser is the user of libvirt's system instance, or empty if that is unknown.
	qemuUser   string
	gatewayUID int
	// gatewayDir is the directory of the control socket.
	gatewayDir string
	// notes tells the user what has been arranged, and what is left to do.
	notes []string
}

func findLibvirtAccess(host machine.Machine, control string) *libvirtAccess {
	a := &libvirtAccess{
		qemuUser:   hypervisor.LibvirtUser(host),
		gatewayUID: os.Geteuid(),
		gatewayDir: filepath.Dir(control),
	}
	if gateway, _, err := privilege.ListenerOf(control); err == nil {
		a.gatewayUID = gateway.UID
	}
	return a
}

func (a *libvirtAccess) note(format string, args ...any) {
	a.notes = append(a.notes, fmt.Sprintf(format, args...))
}

// isForeign reports whether QEMU is known to run as another user than the gateway.
func (a *libvirtAccess) isForeign() bool {
	u, err := acl.LookUp(a.qemuUser)
	return a.qemuUser != "" && (err != nil || u.UID != a.gatewayUID)
}

// mayUseSession reports whether an ordinary user manages a gateway of their own.
// libvirt's session instance runs QEMU as that same user.
func (a *libvirtAccess) mayUseSession() bool {
	return a.gatewayUID != 0 && a.gatewayUID == os.Geteuid()
}

// cannotDial reports whether QEMU would have to create a port's socket beside the control socket, and may not.
func (a *libvirtAccess) cannotDial(p *config.VMPort) bool {
	return p.Dial && a.isForeign() && !a.mayUseSession() &&
		filepath.Dir(p.Path()) == a.gatewayDir && !a.isDirectoryOpened()
}

// isDirectoryOpened reports whether the operator has let QEMU's user write to the directory of the control socket.
func (a *libvirtAccess) isDirectoryOpened() bool {
	u, err := acl.LookUp(a.qemuUser)
	if err != nil || u.UID == 0 {
		return false
	}
	obstacles, err := acl.FindObstacles(a.gatewayDir, u)
	return err == nil && !obstacles.Socket
}

// chooseDirection makes a new port listen if it cannot dial.
func (a *libvirtAccess) chooseDirection(p *config.VMPort) {
	if a.cannotDial(p) {
		p.Dial = false
		a.note("This port listens in spite of --dial, because QEMU's user, %s, may not create a socket in %s.",
			a.qemuUser, display.Escape(a.gatewayDir))
	}
}

// grant gives QEMU's user access to an open port, and sets the port's user. A port keeps the user that it has.
func (a *libvirtAccess) grant(ctx context.Context, client *engine.Client, p *config.VMPort) {
	switch {
	case a.qemuUser == "" && p.User == "":
		a.note("libvirt's user was not found, so only the gateway's user can use the socket. Install libvirt, and repeat this command.")
		return
	case p.Dial:
		a.explainDial(p)
		return
	case p.User == "" && !a.isForeign():
		return
	}
	user := cmp.Or(p.User, a.qemuUser)
	if err := client.AddPort(ctx, config.VMPort{Name: p.Name, User: user}); err != nil {
		a.note("The gateway could not give QEMU's user, %s, access to the socket: %s",
			user, display.OneLine(err.Error()))
		a.note("If you have upgraded sheaf since the gateway started, restart the gateway and repeat this command.")
		return
	}
	p.User = user
	a.note("The socket admits QEMU's user, %s.", user)
	a.explainObstacles(p)
}

func (a *libvirtAccess) explainDial(p *config.VMPort) {
	switch {
	case !a.isForeign():
	case a.cannotDial(p):
		a.note("This port dials, but QEMU's user, %s, may not create a socket in %s. Remove the port, and add it again without --dial.",
			a.qemuUser, display.Escape(a.gatewayDir))
	case a.mayUseSession():
		a.note("A port that dials works with qemu:///session. For qemu:///system, remove the port, and add it again without --dial.")
	default:
		a.note("This port dials, so its directory must let %s create a socket that the gateway can use; "+
			"see docs/vm.md. A port without --dial needs no such directory.",
			a.qemuUser)
	}
}

// explainObstacles says what still keeps a port's user from its socket.
func (a *libvirtAccess) explainObstacles(p *config.VMPort) {
	var obstacles acl.Obstacles
	user, err := acl.LookUp(p.User)
	if err == nil {
		obstacles, err = acl.FindObstacles(p.Path(), user)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		a.note("QEMU cannot find the socket, because the gateway has a private %s, as in a sandbox. "+
			"Remove the port, and add it again with a path that both can see.",
			display.Escape(filepath.Dir(p.Path())))
	case err != nil:
		a.note("The directories above the socket were not checked: %s", display.OneLine(err.Error()))
	case len(obstacles.Directories) > 0:
		a.note("For qemu:///system, that user must also enter the directories above the socket. Run this once:\n    %s",
			hypervisor.AllowEntry(p.User, obstacles.Directories))
	}
}
