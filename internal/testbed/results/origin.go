package results

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
)

// Machine describes the hardware, the kernel and the compiler.
func Machine() string {
	return fmt.Sprintf("%d cores of %s, Linux %s, %s",
		runtime.NumCPU(), cmp.Or(find("/proc/cpuinfo", `model name\s*: (.*)`), runtime.GOARCH),
		find("/proc/sys/kernel/osrelease", `^(\d+\.\d+)`), runtime.Version())
}

// find returns the first group of a pattern's first match in a file, or "" if there is none.
func find(path, pattern string) string {
	text, _ := os.ReadFile(path)
	if m := regexp.MustCompile(pattern).FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return ""
}

// commit names the code that is measured. Changes to other files, such as the figures of an earlier
// benchmark, do not make it dirty.
func commit() string {
	out, err := exec.Command("git", "rev-parse", "--short=7", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	name := strings.TrimSpace(string(out))
	if exec.Command("git", "diff", "--quiet", "HEAD", "--", ":(top)*.go", ":(top)go.mod").Run() != nil {
		name += "-dirty"
	}
	return name
}
