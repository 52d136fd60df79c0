package machine

import (
	"path/filepath"

	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
)

// This file has the system's own commands and files that a message may name in userspace mode, which also runs on
// Windows. The advice for TUN mode and for services needs no such choice.

// ReplaceCommand returns the command that replaces a file with the one whose name has a further suffix.
func ReplaceCommand(file, suffix string) string {
	return system.Choose("mv ", "move /y ") + QuoteWithSuffix(file, suffix) + " " + pathWord(file)
}

// MakeDirCommand returns the command that creates a directory for a key, with its parents.
func MakeDirCommand(dir string) string {
	return system.Choose("mkdir -p -m 700 ", "mkdir ") + pathWord(dir)
}

// ShowCommand returns the command that prints a file which only the gateway's user may read.
func ShowCommand(file string) string { return system.Choose("sudo cat ", "type ") + pathWord(file) }

// QuoteWithSuffix returns a file's name and a suffix such as .new as one word. On Windows the suffix is inside the
// quotes, because the commands that are built into a shell may end a word at the closing quote.
func QuoteWithSuffix(file, suffix string) string {
	return system.Choose(pathWord(file)+suffix, pathWord(file+suffix))
}

// pathWord quotes a path for a command that is built into cmd.exe, which would take a slash for an option.
func pathWord(path string) string { return usertext.ShellQuote(filepath.FromSlash(path)) }

// FindListenerCommand returns the command that shows which process listens on a port.
func FindListenerCommand(port string) string {
	return system.Choose("ss -lptun 'sport = :"+port+"'", "netstat -ano | findstr :"+port)
}

// AddressesCommand returns the command that lists the host's addresses.
func AddressesCommand() string { return system.Choose("ip address", "ipconfig") }

// RouteCommand returns the command that shows the route to an address, which the user fills in.
func RouteCommand() string { return system.Choose("ip route get ADDRESS", "route print") }

// SetClockCommand returns the command with which root sets the clock from the network.
func SetClockCommand() string { return system.Choose("timedatectl set-ntp true", "w32tm /resync") }

// HostsFile returns the name of the file with the host's own table of names.
func HostsFile() string {
	return system.Choose("/etc/hosts", `%SystemRoot%\System32\drivers\etc\hosts`)
}

// ResolverList names the place that lists the host's DNS servers.
func ResolverList() string { return system.Choose("/etc/resolv.conf", "the network settings") }
