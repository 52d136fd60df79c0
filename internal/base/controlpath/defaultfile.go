package controlpath

import (
	"os"
	"path/filepath"

	"sheaf/internal/base/system"
)

// ServiceFile is the configuration file of the packaged service.
const ServiceFile = "/etc/sheaf/sheaf.toml"

// DefaultFile returns the configuration file of a command that names none.
func DefaultFile() string { return defaultFile(ServiceFile) }

func defaultFile(serviceFile string) string {
	if !system.IsWindows {
		return serviceFile
	}

	// Windows takes the service's path for one on the current drive. A gateway that has been set up there stays in use.
	if !exists(windowsFile()) && exists(serviceFile) {
		return serviceFile
	}
	return windowsFile()
}

// WindowsSocket returns the socket at which commands without -c look on Windows.
func WindowsSocket() string { return windowsFile() + ".sock" }

// windowsFile lies in the part of the user's profile that does not roam to other hosts. Other users may change a
// directory at the top of a drive, but cannot open that one.
func windowsFile() string { return filepath.Join(os.Getenv("LOCALAPPDATA"), "sheaf", "sheaf.toml") }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
