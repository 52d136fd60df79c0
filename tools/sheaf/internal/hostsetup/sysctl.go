package hostsetup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/host/forwarding"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	"sheaf/tools/sheaf/internal/base/display"
)

// SysctlFile keeps the kernel settings that a gateway needs.
const SysctlFile = forwarding.File

// A setting is a kernel parameter. Its name has slashes, because interface names may have dots.
type setting struct{ name, value string }

func (s setting) String() string { return s.name + "=" + s.value }

// sysctlCommands returns the commands that apply settings now and at boot. With -e, sysctl skips the lines for a TUN
// interface that does not exist yet.
func (h *Host) sysctlCommands(settings []setting) (all []string) {
	for _, s := range settings {
		all = append(all, fmt.Sprintf("echo %s | %s",
			display.ShellQuote(s.String()), h.asRoot("tee -a " + SysctlFile)[0]))
	}
	return append(all, h.asRoot("sysctl -e -p "+SysctlFile)...)
}

// sysctlWrite returns the command that applies settings until the next reboot.
func sysctlWrite(settings []setting) string {
	command := "sysctl -w"
	for _, s := range settings {
		command += " " + display.ShellQuote(s.String())
	}
	return command
}

// saveSettings appends the settings that a file lacks. It lets all users read the file, as the gateway's must.
func (h *Host) saveSettings(file string, settings []setting) error {
	path := h.File(file)
	have, err := boundedfile.Read(path, forwarding.MaxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		err = durable.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err != nil {
		return err
	}
	lines := strings.Split(string(have), "\n")
	var text []byte
	if lines[len(lines)-1] != "" {
		text = append(text, '\n')
	}
	for _, s := range settings {
		if !slices.Contains(lines, s.String()) {
			text = fmt.Appendln(text, s)
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Chmod(0o644), durable.Sync(f), f.Close(), durable.SyncParent(path))
}
