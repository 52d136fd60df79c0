package machine

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"sheaf/internal/base/controlpath"
)

// A Runner is a process whose command line runs a gateway. It need not answer at a control socket.
type Runner struct {
	PID int
	dir string // dir is the process's directory in /proc.
	// File is the configuration as the process sees it. It is relative only if the working directory cannot be read.
	File string
}

// Runners returns the processes that run a gateway, in any namespace.
func (m Machine) Runners() (all []Runner) {
	for _, dir := range Matching(m.File("/proc"), `\d+`) {
		words := func(name string) []string {
			text, _ := os.ReadFile(filepath.Join(dir, name)) // The process may have ended, or be another user's.
			return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
		}
		file, ok := configOfUp(words("cmdline"))
		if !ok {
			continue
		}
		if file == "" {
			file = defaultConfig(words("environ"))
		}
		if !filepath.IsAbs(file) {
			cwd, _ := os.Readlink(dir + "/cwd")
			file = filepath.Join(cwd, file)
		}
		pid, _ := strconv.Atoi(filepath.Base(dir))
		all = append(all, Runner{pid, dir, file})
	}
	return all
}

// sees reports whether a path of the process leads to the same file as a path of this command.
func (r Runner) sees(theirs, ours string) bool {
	a, _ := os.Stat(filepath.Join(r.dir, "root", Resolve(theirs)))
	b, _ := os.Stat(ours)
	return os.SameFile(a, b)
}

// runs reports whether the process runs a configuration, which it may see at another path.
func (r Runner) runs(file string) bool {
	return r.sees(r.File, file) && r.sees(filepath.Dir(r.File), filepath.Dir(file))
}

// sharesNamespace reports whether the process is in this command's namespace of a kind, such as "net".
func (r Runner) sharesNamespace(kind string) bool {
	ours, _ := os.Readlink("/proc/thread-self/ns/" + kind)
	theirs, err := os.Readlink(r.dir + "/ns/" + kind)
	return err == nil && theirs == ours
}

// MayRunAsRoot reports whether the process is root's, and names a file as far as an ordinary user can tell.
func (r Runner) MayRunAsRoot(file string) bool {
	status, _ := os.ReadFile(r.dir + "/status") // The process may have ended.
	namesFile := r.File == file || strings.HasSuffix(file, "/"+r.File)
	return namesFile && strings.Contains(string(status), "\nUid:\t0\t")
}

// RunningConfigs returns the configuration file of each running gateway, by process ID. A container has other files at
// its paths, so its gateway is left out unless it has mounted the directory of the file own.
func (m Machine) RunningConfigs(own string) map[int]string {
	all := map[int]string{}
	for _, r := range m.Runners() {
		switch {
		case r.runs(own):
			all[r.PID] = own
		case r.sees(r.File, r.File):
			all[r.PID] = r.File
		}
	}
	return all
}

// RunnerOfDeleted returns a process that was started with a file that no longer exists, or 0.
func (m Machine) RunnerOfDeleted(file string) int {
	for _, r := range m.Runners() {
		if r.sharesNamespace("mnt") && Resolve(r.File) == Resolve(file) {
			return r.PID
		}
	}
	return 0
}

// configOfUp reports whether a command line is that of a lasting "sheaf up", "sheaf init --up" or "sheaf join --up",
// and returns the value of its -c.
func configOfUp(args []string) (file string, ok bool) {
	if !strings.HasPrefix(filepath.Base(args[0]), "sheaf") {
		return "", false
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlagsHandling = pflag.IgnoreUnknownFlag
	flags.StringVarP(&file, "config", "c", "", "")
	flags.Bool("certificates", false, "")
	check := flags.Bool("check", false, "")
	refuse := flags.Bool("refuse", false, "")
	up := flags.Bool("up", false, "")
	if flags.Parse(args[1:]) != nil || *check || *refuse {
		return "", false
	}
	return file, flags.Arg(0) == "up" || (*up && slices.Contains([]string{"init", "join"}, flags.Arg(0)))
}

func defaultConfig(environment []string) string {
	for _, variable := range environment {
		if file, ok := strings.CutPrefix(variable, "SHEAF_CONFIG="); ok {
			return cmp.Or(file, controlpath.DefaultFile())
		}
	}
	return controlpath.DefaultFile()
}
