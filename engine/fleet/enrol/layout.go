package enrol

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
)

// A layout holds the names that keep a gateway apart from the others on its host. They are written into its
// configuration, so they do not depend on which gateway starts first. The zero value suits a host's only gateway.
type layout struct {
	// prefix begins the names of the key and the other files beside the configuration.
	prefix string
	// These are the values of control, month_file and the name in [tun]. Each is empty for the default.
	control, monthFile, tunName string
}

// layoutOf returns the layout of a configuration file, and chooses one if the file does not exist.
func layoutOf(file string) (l layout) {
	text, err := usertext.ReadFile(file, config.MaxFileSize)
	if err != nil {
		return chooseLayout(controlpath.Canonical(file),
			controlpath.Canonical(controlpath.DefaultFile()), config.DefaultControlPath())
	}
	if filepath.Base(configedit.KeyPathOf(file)) == prefixOf(file)+keyName {
		l.prefix = prefixOf(file)
	}
	if cfg, err := config.Parse(text); err == nil {
		l.control = cfg.Control
		l.monthFile = cfg.MonthFile
		if cfg.TUN != nil {
			l.tunName = cfg.TUN.Name
		}
	}
	return l
}

// chooseLayout returns the layout for a new file, given the service's file and the host's shared socket.
func chooseLayout(file, serviceFile, shared string) (l layout) {
	if file == serviceFile {
		return l
	}
	dir := filepath.Dir(file)
	key := filepath.Join(dir, keyName)
	isKeyTaken := slices.ContainsFunc(configedit.Siblings(file), func(s configedit.Sibling) bool { return s.Uses(key) })
	isBesideService := dir == filepath.Dir(serviceFile)
	// An existing key may be that of the running gateway, whose file has been moved away to be written again.
	isOtherRunning := controlpath.IsListening(shared) && (isBesideService || !exists(key))
	isFurther := isKeyTaken || exists(serviceFile) || isOtherRunning

	// The service can use only the key with the usual name, so that name stays free for it.
	if isKeyTaken || (isBesideService && (isFurther || !exists(key))) {
		l.prefix = prefixOf(file)
		l.monthFile = filepath.Join(l.prefix+"state", "month")
	}
	isSystemWide := strings.HasPrefix(file, "/etc/") || strings.HasPrefix(file, "/usr/local/etc/")
	stateDir := durable.FlashDir(filepath.Dir(config.DefaultMonthFile))
	if isSystemWide && (isFurther || l.prefix != "") && controlpath.CheckDir(stateDir) == nil {
		l.monthFile = filepath.Join(stateDir, controlpath.Name(file), "month")
	}
	if isFurther {
		l.tunName = "sheaf-" + controlpath.Tag(file)
	}
	// The gateway of a user who cannot write there never takes the shared socket.
	if isFurther && controlpath.CheckShared(shared) == nil {
		l.control = controlpath.BesideShared(shared, file)
	}
	return l
}

func prefixOf(file string) string {
	return strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)) + "."
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// key returns the name of the key file.
func (l layout) key() string { return l.prefix + keyName }

// renderPaths returns the top-level keys for the paths.
func (l layout) renderPaths() string {
	text := fmt.Sprintf("key = %q\n", l.key())
	if l.control != "" {
		text += fmt.Sprintf("# This host has another gateway, so commands need -c to reach this one.\ncontrol = %q\n",
			l.control)
	}
	if l.monthFile != "" {
		text += fmt.Sprintf(
			"# This gateway keeps its state beside this file, apart from that of other gateways.\nmonth_file = %q\n",
			l.monthFile)
	}
	return text
}

// renderTUN returns the start of the [tun] table.
func (l layout) renderTUN() string {
	if l.tunName == "" {
		return "\n[tun]\n"
	}
	return fmt.Sprintf("\n[tun]\nname = %q\n", l.tunName)
}
