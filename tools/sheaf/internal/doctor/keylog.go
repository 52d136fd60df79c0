package doctor

import (
	"cmp"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/keylog"
	"sheaf/engine/status"
	"sheaf/internal/base/recent"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/display"
)

// checkTLS checks where each [[tls]] table gets its session keys.
func (d *doctor) checkTLS() {
	logs := 0
	for i := range d.cfg.TLS {
		t := &d.cfg.TLS[i]
		switch {
		case t.KeyLog != "":
			d.checkKeyLog(t)
			logs++
		case t.Certificate == "":
			d.checkKeysFromPeer(t)
		}
	}
	if logs > 0 && d.isRunning() && d.running.Secrets != nil {
		d.checkSecrets(d.running.Secrets)
	}
}

// checkKeyLog checks that a key log is readable and is being written.
func (d *doctor) checkKeyLog(t *config.TLS) {
	const manual = `; see docs/tls.md`
	file := keylog.Inspect(keylog.FileConfig{Path: t.KeyLog, Empty: t.Empty})
	known := d.runningKeyLog(t.KeyLog)
	if errors.Is(file.Fault, fs.ErrPermission) && known != nil && known.Fault == "" {
		file.Fault = nil // The gateway's user can read the file.
		file.OnDisk = known.OnDisk
	}
	switch {
	case errors.Is(file.Fault, fs.ErrNotExist):
		d.warn(subjectKeyLog, plain("configure the server to write its key log there"+manual),
			"%s does not exist yet", t.KeyLog)
		return
	case errors.Is(file.Fault, keylog.ErrRefused):
		d.fail(subjectKeyLog, remedy{}, "%v", file.Fault) // The error includes the fix.
		return
	case errors.Is(file.Fault, fs.ErrPermission) && t.Empty:
		d.fail(subjectKeyLog, fixf("run as root, or let the gateway's group write it: %s",
			d.asRoot("chmod 660 "+display.ShellQuote(t.KeyLog))),
			"this user has no permission to read and truncate %s", t.KeyLog)
		return
	case errors.Is(file.Fault, fs.ErrPermission):
		d.fail(subjectKeyLog, fixf("run as root, or let the gateway's group read it: %s",
			d.asRoot("chmod 640 "+display.ShellQuote(t.KeyLog))), "this user has no permission to read %s", t.KeyLog)
		return
	case file.Fault != nil:
		d.fail(subjectKeyLog, plain("check the directory and file system"), "%v", file.Fault)
		return
	case d.isRunning() && known == nil:
		d.warn(subjectKeyLog, plain("restart the gateway"), "the running gateway does not read %s", t.KeyLog)
		return
	case known != nil && known.Fault != "":
		d.fail(subjectKeyLog,
			plain(`check the gateway's log; examples/tls/key-log.toml lists the required permissions`),
			"the running gateway cannot use the file: %s", known.Fault)
		return
	}
	if owner, err := ownerOf(t.KeyLog); err == nil && !d.isRunning() && d.account.UID == 0 && owner != 0 {
		d.warn(subjectKeyLog,
			fixf("none if the gateway will run as that user; otherwise: chown root %s", display.ShellQuote(t.KeyLog)),
			"%s belongs to another user, so a gateway that runs as root cannot read it after dropping privileges",
			t.KeyLog)
	}
	if file.OnDisk {
		d.warn(subjectKeyLog, plain("put it on a tmpfs, for example in its own directory under /run"),
			"%s is on a disk, from which deleted session keys can be recovered", t.KeyLog)
	}
	grew := file.Grew
	if known != nil {
		grew = known.Grew
	}
	if grew.IsZero() {
		d.warn(subjectKeyLog, plain("check that the server has accepted connections and writes to this file"+manual),
			"%s is empty", t.KeyLog)
		return
	}
	d.ok(subjectKeyLog, "%s was last written %s ago",
		t.KeyLog, display.Duration(max(0, d.host.now().Sub(grew).Round(time.Second))))
}

// ownerOf returns the user that a file belongs to.
func ownerOf(path string) (uint32, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	uid, _, _ := system.Owner(info)
	return uint32(uid), nil
}

// runningKeyLog returns the running gateway's status for a key log, or nil.
func (d *doctor) runningKeyLog(path string) *status.KeyLog {
	if d.running == nil || d.running.Secrets == nil {
		return nil
	}
	for i := range d.running.Secrets.KeyLogs {
		if k := &d.running.Secrets.KeyLogs[i]; k.Path == path {
			return k
		}
	}
	return nil
}

// checkSecrets checks that the session keys match connections that pass through the gateway.
func (d *doctor) checkSecrets(s *status.Secrets) {
	if d.recentCounts().Has(recent.BadLines, s.Bad) {
		d.warn(subjectKeyLog, plain(cmp.Or(s.FirstBadLine, "check that only key log lines are written to the file")),
			"%s could not be parsed", display.Count(s.Bad, "line"))
	}
	switch {
	case s.Connections > 0 && s.Asked == 0:
		d.warn(subjectKeyLog,
			plain("set server in [[tls]] to the address that clients connect to, and check that they are routed through the tunnel"),
			"session keys for %s, none seen in the tunnel", display.Count(s.Connections, "connection"))
	case s.Connections > 0:
		d.ok(subjectKeyLog, "session keys for %s, %d seen in the tunnel",
			display.Count(s.Connections, "connection"), s.Asked)
	}
}

// checkKeysFromPeer checks that a peer could supply the session keys for each server.
func (d *doctor) checkKeysFromPeer(t *config.TLS) {
	for _, text := range t.Servers {
		server, err := netip.ParseAddrPort(text)
		if err != nil {
			continue // The configuration has been validated.
		}
		if peer := d.peerOf(server.Addr().Unmap()); peer != "" {
			d.ok(subjectTLS, "%s: %s supplies the session keys if its configuration also lists this server", text, peer)
			continue
		}
		d.warn(subjectTLS, plain("set keylog or certificate, or add the server to a peer's allowed list; "+
			"ignore this if the other gateway reads the clients' key log"),
			"%s is not in any peer's subnets, and this gateway has no session keys for it", text)
	}
}

// peerOf returns the peer with the longest prefix that contains a, or "".
func (d *doctor) peerOf(a netip.Addr) (name string) {
	best := -1
	for i := range d.cfg.Peers {
		for _, p := range d.cfg.Peers[i].Allowed {
			if p.Contains(a) && p.Bits() > best {
				name = d.cfg.Peers[i].Name
				best = p.Bits()
			}
		}
	}
	return name
}
