package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// hiddenInRun lists the directories of /run through which a command would reach the host's
// gateway, services or networks.
var hiddenInRun = []string{"sheaf", "systemd", "dbus", "netns"}

// mountPrivate gives the sandbox its own /proc, /sys and /run.
func mountPrivate() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("detaching the mounts: %w", err)
	}
	const restricted = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount("proc", "/proc", "proc", restricted, ""); err != nil {
		return fmt.Errorf("mounting /proc: %w", err)
	}
	// Some containers refuse this. Only the programs that read /sys/class/net then see the wrong interfaces.
	_ = unix.Mount("sysfs", "/sys", "sysfs", restricted|unix.MS_RDONLY, "")
	return mountRun()
}

// mountRun covers /run with a file system in memory. The host's directories and links stay visible, because
// they can hold the user's programs, removable disks and desktop session.
func mountRun() error {
	host, err := os.Open("/run")
	if err != nil {
		return err
	}
	defer host.Close()
	entries, err := host.ReadDir(0)
	if err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", "/run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755,size=64m"); err != nil {
		return fmt.Errorf("mounting /run: %w", err)
	}
	for _, entry := range entries {
		if !slices.Contains(hiddenInRun, entry.Name()) {
			_ = showInRun(host, entry) // The sandbox itself needs none of them, and one may have gone meanwhile.
		}
	}
	return nil
}

// showInRun repeats a directory or link of the host's covered /run in the private one.
func showInRun(host *os.File, entry fs.DirEntry) error {
	from := fmt.Sprintf("/proc/self/fd/%d/%s", host.Fd(), entry.Name())
	to := filepath.Join("/run", entry.Name())
	if entry.IsDir() {
		if err := os.Mkdir(to, 0o755); err != nil {
			return err
		}
		return unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, "")
	}
	target, err := os.Readlink(from)
	if err != nil {
		return err
	}
	return os.Symlink(target, to)
}
