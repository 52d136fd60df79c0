package config

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/bill"
	"sheaf/engine/credentials/brokercert"
	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/secretfile"
	"sheaf/internal/base/system"
	"sheaf/tunnel/identity"
)

// These paths are used unless the configuration names others. On OpenWrt, the month file is in /etc/sheaf.
const (
	DefaultControl   = controlpath.Default
	DefaultMonthFile = systemStateDir + monthName
	systemStateDir   = "/var/lib/sheaf"
	monthName        = "/month"
)

// FallbackControl is the default control socket on a system without /run.
//
// Deprecated: Use [DefaultControlPath].
const FallbackControl = controlpath.Fallback

// MaxSocketPath is the length of the longest Unix socket path in bytes. See sun_path in unix(7).
const MaxSocketPath = 107

// off disables the control socket or the state file.
const off = "off"

// resolvePaths interprets the paths of a configuration that was read from file.
func (c *Config) resolvePaths(file string) {
	dir := filepath.Dir(file)
	paths := []*string{&c.Key, &c.Control, &c.MonthFile, &c.StateFile, &c.PeersDir, &c.HTTPTokenFile}
	for i := range c.TLS {
		t := &c.TLS[i]
		paths = append(paths, &t.KeyLog, &t.Certificate, &t.PrivateKey, &t.ClientCA, &t.CRL)
	}
	for i := range c.Upstreams {
		u := &c.Upstreams[i]
		paths = append(paths, &u.CA, &u.Certificate, &u.PrivateKey, &u.Identities)
	}
	for i := range c.Adoptions {
		a := &c.Adoptions[i]
		server, _ := brokeraddr.Canonical(a.Server) // This was validated earlier.
		a.Copy = brokercert.CopiesFor(file).Path(server)
		paths = append(paths, &a.Certificate, &a.PrivateKey, &a.ClientCA, &a.ClientCAKey)
	}
	if c.Enrol != nil {
		paths = append(paths, &c.Enrol.Directory)
	}
	for _, p := range paths {
		if *p != "" && *p != off && !filepath.IsAbs(*p) {
			*p = filepath.Join(dir, *p)
		}
	}
	c.useCredential(dir)
	if c.VM != nil {
		c.VM.resolve(dir)
	}
	c.stateDir = stateDirFor(dir)
	if c.stateDir != "" {
		c.file = controlpath.Canonical(file)
		c.baseName = strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
		c.bridgePath = filepath.Join(dir, c.baseName+".bridge")
	}
}

// File returns the absolute path of the file from which the configuration was read, or "" if there is none.
func (c *Config) File() string { return c.file }

// BridgePath returns the file in which sheaf bridge describes the site's bridge to the gateway. It lies beside the
// configuration file, and is "" without one.
func (c *Config) BridgePath() string { return c.bridgePath }

// stateDirFor returns the state directory for a configuration file in dir. A system-wide
// installation uses the system's directory, and any other gateway stays inside its own.
func stateDirFor(dir string) string {
	abs, err := filepath.Abs(dir)
	under := func(root string) bool { return strings.HasPrefix(abs+"/", root+"/") }
	switch {
	case err != nil, under("/proc"), abs == "/dev", under("/dev/fd"): // The file is a descriptor.
		return ""
	case under("/etc"), under("/usr/local/etc"):
		return systemStateDir
	}
	return abs
}

// StatePath returns the file in which the gateway remembers its peers' addresses, or "" for none.
// The default name contains the gateway's own fingerprint, so that gateways can share a directory.
//
// Only sheaf itself needs this.
func StatePath(c *Config, own identity.Fingerprint) string {
	dir := c.stateDir
	if c.MonthFile != "" {
		dir = filepath.Dir(c.MonthFile)
	}
	switch {
	case c.StateFile == off:
		return ""
	case c.StateFile != "" || dir == "":
		return c.StateFile
	}
	id, _, _ := strings.Cut(own.String(), "-")
	return filepath.Join(dir, "peers-"+id+".state")
}

// BillsPath returns the file that keeps the peers' bills, or "" for none. It lies beside the state
// file or the month file. It is named after the configuration file, so that gateways can share a
// directory and the bills outlast a change of key. On OpenWrt, its default directory is in flash.
//
// Only sheaf itself needs this.
func BillsPath(c *Config) string {
	beside := cmp.Or(StatePath(c, identity.Fingerprint{}), c.MonthPath())
	// A site has nobody to bill unless it is told to, and its storage may be flash memory.
	wanted := c.Listen != "" || c.PeersDir != "" || c.PeerBudget != (bill.Budget{}) ||
		slices.ContainsFunc(c.Peers, func(p Peer) bool { return !bill.NewTariff(p.Price, p.Budget).IsZero() })
	if beside == "" || !wanted {
		return ""
	}
	dir := filepath.Dir(beside)
	if c.StateFile == "" && c.MonthFile == "" {
		dir = durable.FlashDir(dir)
	}
	return filepath.Join(dir, cmp.Or(c.baseName, filepath.Base(cmp.Or(c.MonthPath(), beside)))+".bills")
}

// ControlPath returns the path of the control socket, or "" if it is turned off. Without the control key, that is
// [DefaultControlPath], unless this user may not create that socket or another gateway has it.
//
// Only sheaf itself needs this.
func ControlPath(c *Config) string {
	if c.Control == off {
		return ""
	}
	if c.Control != "" || c.file == "" {
		return cmp.Or(c.Control, DefaultControlPath())
	}
	fingerprint := func() (string, error) {
		key, err := identity.LoadKey(c.Key)
		if err != nil {
			return "", err
		}
		return key.Fingerprint().String(), nil
	}
	return controlpath.Gateway{Shared: DefaultControlPath(), File: c.file, Key: c.Key, Fingerprint: fingerprint}.Path()
}

// DefaultControlPath returns [DefaultControl], or [FallbackControl] on a system without /run, such
// as OpenWrt 23.05. On Windows, it returns the socket of the user's default configuration.
func DefaultControlPath() string {
	if system.IsWindows {
		return controlpath.WindowsSocket()
	}
	if _, err := os.Stat("/run"); errors.Is(err, os.ErrNotExist) {
		return FallbackControl
	}
	return DefaultControl
}

// Tariff returns the configured price and budget.
func (c *Config) Tariff() bill.Tariff { return bill.NewTariff(c.Price, c.Budget) }

// MonthPath returns the path of the month file, or "" if monthly usage is not recorded.
func (c *Config) MonthPath() string {
	if c.Tariff().IsZero() || c.MonthFile != "" {
		return c.MonthFile
	}
	shared := durable.FlashDir(systemStateDir) + monthName
	if c.stateDir == "" || c.stateDir == systemStateDir {
		return shared
	}
	// A host's further gateway keeps the file with its other state, and so does an ordinary user's.
	isFurther := c.Control == controlpath.BesideShared(DefaultControlPath(), c.file)
	if isFurther || (isDenied(shared) && controlpath.CheckDir(c.stateDir) == nil) {
		return filepath.Join(c.stateDir, c.baseName+".month")
	}
	return shared
}

// isDenied reports whether an ordinary user may neither write nor create a file. Root is left out, because its answer
// changes when the gateway drops its capabilities.
func isDenied(file string) bool {
	err := system.Access(file, system.Write)
	if errors.Is(err, os.ErrNotExist) {
		if system.IsWindows { // Any user could create the system's directory there, and it would be open to all.
			return true
		}
		err = controlpath.CheckDir(filepath.Dir(file))
	}
	return os.Geteuid() != 0 && errors.Is(err, os.ErrPermission)
}

// useCredential replaces a key in dir with the systemd credential of the same name, if there is
// one. Only root can read the original, so this lets the service and root's commands share one
// configuration.
func (c *Config) useCredential(dir string) {
	credentials := secretfile.CredentialsDirectory()
	if credentials == "" || filepath.Dir(c.Key) != dir {
		return
	}
	copied := filepath.Join(credentials, filepath.Base(c.Key))
	if _, err := os.Stat(copied); err == nil {
		c.KeyOriginal, _ = os.Stat(c.Key) // The original may not exist, for example in a pod.
		c.Key = copied
	}
}
