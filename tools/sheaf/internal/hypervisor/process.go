package hypervisor

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sheaf/internal/base/acl"
	"sheaf/internal/base/boundedfile"
	"sheaf/tools/sheaf/internal/base/machine"
)

const (
	// maxProcessFile limits what is read of a process. A process with a longer command line is not found.
	maxProcessFile = 1 << 20
	// capDACOverride is CAP_DAC_OVERRIDE of capabilities(7).
	capDACOverride = 1
)

// A Process is a hypervisor that is running.
type Process struct {
	ID   int
	User acl.User
	// IsPrivileged is set if the permissions of files do not apply to the process.
	IsPrivileged bool
	commandLine  string
}

// Processes lists hypervisors.
type Processes []Process

// FindProcesses returns the processes of QEMU and Cloud Hypervisor that this user can see.
func FindProcesses(m machine.Machine) (all Processes) {
	entries, _ := os.ReadDir(m.File("/proc")) // Another system shows no processes.
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		dir := m.File("/proc/" + e.Name())
		commandLine, _ := boundedfile.Read(filepath.Join(dir, "cmdline"), maxProcessFile) // The process may have ended.
		if program, _, _ := strings.Cut(string(commandLine), "\x00"); !isHypervisor(filepath.Base(program)) {
			continue
		}
		status, _ := boundedfile.Read(filepath.Join(dir, "status"), maxProcessFile)
		if p, ok := parseStatus(string(status)); ok {
			p.ID = id
			p.commandLine = string(commandLine)
			all = append(all, p)
		}
	}
	return all
}

func isHypervisor(program string) bool {
	return program == "kvm" || strings.HasPrefix(program, "qemu") || strings.HasPrefix(program, "cloud-hypervisor")
}

// parseStatus reads a process's credentials, in the format of proc_pid_status(5).
func parseStatus(text string) (p Process, ok bool) {
	const fileSystemID = 3 // The real, effective and saved IDs come first.
	fields := make(map[string][]string)
	for line := range strings.Lines(text) {
		key, values, _ := strings.Cut(line, ":")
		fields[key] = strings.Fields(values)
	}
	if len(fields["Uid"]) <= fileSystemID || len(fields["Gid"]) <= fileSystemID {
		return p, false
	}
	var ids []int
	for _, word := range slices.Concat(
		[]string{fields["Uid"][fileSystemID], fields["Gid"][fileSystemID]},
		fields["Groups"],
	) {
		id, err := strconv.Atoi(word)
		if err != nil {
			return p, false
		}
		ids = append(ids, id)
	}
	capabilities, err := strconv.ParseUint(strings.Join(fields["CapEff"], ""), 16, 64)
	p.User = acl.User{UID: ids[0], Groups: ids[1:]}
	p.IsPrivileged = capabilities&(1<<capDACOverride) != 0
	return p, err == nil
}

// Using returns a process whose command line names a socket, or nil. A hypervisor can also get a socket through its
// monitor, so nil does not prove that none is running.
func (all Processes) Using(socket string) *Process {
	// A path is the value of an option or of a JSON member. In an option of QEMU, a comma is doubled.
	path := strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(socket, "\uFFFD")), ",", ",,?")
	value := regexp.MustCompile(`[="]` + path + `[,"\x00]`)
	i := slices.IndexFunc(all, func(p Process) bool { return value.MatchString(p.commandLine) })
	if i < 0 {
		return nil
	}
	return &all[i]
}
