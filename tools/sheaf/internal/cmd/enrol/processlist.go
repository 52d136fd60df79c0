package enrol

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/boundedfile"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
)

// This file keeps a token out of the process list, which every user of the host can read.

const (
	// maxAncestors limits how many processes above this one are examined.
	maxAncestors = 16
	// maxProcessFile limits the bytes of a process's command line, and of its status.
	maxProcessFile = 256 << 10
)

// hideToken removes the words of a token from this process's command line, and returns copies of them.
func hideToken(args []string) (words []string) {
	for _, arg := range args {
		words = append(words, strings.Clone(arg))
	}
	eraseArguments(words)
	return words
}

// warnIfShown names a program such as sudo that has started this one, and has the token in its own command line.
// Only a debugger could remove it there. That matters once join waits for its hub, or runs the gateway.
func warnIfShown(w io.Writer, host machine.Machine, token enrol.Token) {
	if program := ancestorWith(host, os.Getppid(), token.Text()); program != "" {
		fmt.Fprintf(w, "sheaf: warning: every user of this host can read the token in the arguments of %s until that ends. "+
			"Write \"-\" in its place, and join reads it from the terminal or from standard input.\n", display.OneLine(program))
	}
}

// ancestorWith returns the name of the first process, from pid upwards, whose arguments contain a text. It ignores the
// boundaries between the arguments, and returns "" if there is no such process.
func ancestorWith(host machine.Machine, pid int, text string) string {
	for range maxAncestors {
		read := func(name string) string {
			b, _ := boundedfile.Read(host.File(fmt.Sprintf("/proc/%d/%s", pid, name)), maxProcessFile)
			return string(b) // A process that cannot be read ends the search.
		}
		args := strings.Split(read("cmdline"), "\x00")
		if strings.Contains(strings.Join(args, ""), text) {
			return filepath.Base(args[0])
		}

		_, rest, _ := strings.Cut(read("status"), "\nPPid:\t")
		parent, _, _ := strings.Cut(rest, "\n")
		pid, _ = strconv.Atoi(parent)
		if pid == 0 {
			break
		}
	}
	return ""
}
