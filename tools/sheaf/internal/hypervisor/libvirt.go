package hypervisor

import (
	"fmt"
	"html"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/acl"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/lazyregexp"
	"sheaf/tools/sheaf/internal/base/machine"
)

const domainElements = `<memoryBacking><source type='memfd'/><access mode='shared'/></memoryBacking>
<devices>
  <interface type='vhostuser'>
    <mac address='%s'/>
    %s
    <model type='virtio'/>%s
  </interface>
</devices>`

const (
	clientSource = `<source type='unix' path='%s' mode='client'><reconnect enabled='yes' timeout='1'/></source>`
	serverSource = `<source type='unix' path='%s' mode='server'/>`
)

// libvirt has no attribute for QEMU's vectors. Since 8.2.0, it can override a property of a device that has an alias.
const (
	aliasElement = "\n    <alias name='%s'/>"
	noVectors    = `
<qemu:override xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>
  <qemu:device alias='%s'>
    <qemu:frontend><qemu:property name='vectors' type='unsigned' value='0'/></qemu:frontend>
  </qemu:device>
</qemu:override>`
)

// LibvirtElements returns the children of a <domain> element for a port that has a MAC address.
func (q QEMU) LibvirtElements(p *config.VMPort) (Settings, error) {
	if p.Kind() != config.KindVhostUser {
		return Settings{}, fmt.Errorf(
			"libvirt has XML only for a %s port; for a %s port, put QEMU's arguments in <qemu:commandline>",
			config.KindVhostUser, p.Kind())
	}
	source := clientSource
	if p.Dial {
		source = serverSource
	}
	var s Settings
	var alias, override string
	if q.needsNoVectors() {
		name := fmt.Sprintf("ua-sheaf-%x", []byte(p.HardwareAddr())) // A user's alias must begin with "ua-".
		alias = fmt.Sprintf(aliasElement, name)
		override = fmt.Sprintf(noVectors, name)
		s.Notes = append(s.Notes, fmt.Sprintf(
			"Without KVM, QEMU %d.%d needs <qemu:override>. With KVM, you can leave that element out.",
			q.major, q.minor))
	}
	s.Notes = append(s.Notes, "Merge these elements into the guest's <domain>:")
	s.Text = fmt.Sprintf(domainElements, p.HardwareAddr(), fmt.Sprintf(source, html.EscapeString(p.Path())), alias) +
		override
	return s, nil
}

const (
	libvirtConfig = "/etc/libvirt/qemu.conf"
	// maxLibvirtConfig is about 25 times the size of the file that libvirt installs.
	maxLibvirtConfig = 1 << 20
)

var userSetting = lazyregexp.New(`(?m)^[ \t]*user[ \t]*=[ \t]*["']([^"'\n]+)["']`)

// LibvirtUser returns the name or number of the user as which libvirt's system instance runs QEMU, or "" if that is
// unknown. Only root can read libvirt's configuration, so any other user gets the distribution's default.
func LibvirtUser(m machine.Machine) string {
	text, _ := boundedfile.Read(m.File(libvirtConfig), maxLibvirtConfig)
	if match := userSetting().FindSubmatch(text); match != nil {
		return strings.TrimPrefix(string(match[1]), "+") // The sign marks a number.
	}
	for _, name := range []string{"libvirt-qemu", "qemu"} { // These are the defaults of Debian and Fedora.
		if _, err := acl.LookUp(name); err == nil {
			return name
		}
	}
	return ""
}
