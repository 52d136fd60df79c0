package machine

import (
	"os"
	"path/filepath"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/system"
)

// Shell returns how the user runs sheaf for the gateway of a configuration file.
func (m Machine) Shell(config string) (s advice.Shell) {
	// The variable SHEAF_CONFIG can lead a command without -c to another gateway.
	isImplied := m.IsDefault(config) && Machine{}.IsDefault(defaultConfig(os.Environ()))
	if !isImplied {
		s.Config = config
	}
	switch {
	case IsRootless(config):
		s.Sudo = advice.SudoNeedless
	case isStartedBySudo():
		s.Sudo = advice.SudoAlways
	case m.LacksSudo():
		s.Sudo = advice.SudoMissing
	}
	return s
}

// LacksSudo reports whether the machine's users run commands without sudo.
func (m Machine) LacksSudo() bool { return system.IsWindows || m.IsOpenWrt() }

// OperatorShell is like [Machine.Shell] in the gateway's own process, for a user in any directory.
func (m Machine) OperatorShell(config string) advice.Shell {
	s := m.Shell(controlpath.Canonical(config))
	// A service has an account of its own, which cannot change the file. Its operator uses sudo.
	if s.Sudo == advice.SudoNeedless && system.Access(config, system.Write) != nil {
		s.Sudo = advice.SudoAsWritten
	}
	return s
}

// Command returns the command line that runs a subcommand for the gateway of a configuration file.
func (m Machine) Command(subcommand, config string) string {
	return m.Shell(config).Here("sudo sheaf " + subcommand)
}

// IsRootless reports whether an ordinary user runs this command, and can read the key of a
// gateway without a TUN interface.
func IsRootless(file string) bool {
	// The command has read a pipe or a terminal to its end, so a second read would wait forever.
	if info, err := os.Stat(file); os.Geteuid() == 0 || err != nil || !info.Mode().IsRegular() {
		return false
	}
	cfg, err := config.Load(file)
	return err == nil && cfg.TUN == nil && system.Access(cfg.Key, system.Read) == nil
}

// isStartedBySudo reports whether sudo has started this program itself as root, and not a shell or a script.
func isStartedBySudo() bool {
	program, _, _ := strings.Cut(os.Getenv("SUDO_COMMAND"), " ")
	return os.Geteuid() == 0 && filepath.Base(program) == filepath.Base(os.Args[0])
}
