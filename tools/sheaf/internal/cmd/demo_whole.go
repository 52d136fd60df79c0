//go:build !slim

package cmd

import (
	"debug/buildinfo"
	"os/exec"
	"path/filepath"
)

// goInstalledDemo returns the demo that "go install" has put into dir. That command names the program after its
// directory. Other programs are called "demo" too, so the file must have been built from sheaf's package.
func goInstalledDemo(dir string) (path string, ok bool) {
	path, err := exec.LookPath(filepath.Join(dir, "demo"))
	if err != nil {
		return "", false
	}
	info, err := buildinfo.ReadFile(path)
	if err != nil || info.Path != "sheaf/tools/demo" {
		return "", false
	}
	return path, true
}
