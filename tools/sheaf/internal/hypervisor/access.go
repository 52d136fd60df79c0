package hypervisor

import (
	"os"

	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
)

// AllowEntry returns the command that lets a hypervisor's user pass through directories, without listing them.
func AllowEntry(user string, directories []string) string {
	line := "setfacl -m " + usertext.ShellQuote("u:"+user+":x")
	needsRoot := os.Geteuid() == 0
	for _, dir := range directories {
		line += " " + usertext.ShellQuote(dir)
		needsRoot = needsRoot || !isOwn(dir)
	}
	if needsRoot {
		return "sudo " + line
	}
	return line
}

func isOwn(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	owner, _, _ := system.Owner(info)
	return owner == os.Geteuid()
}
