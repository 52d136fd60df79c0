package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"sheaf/netstack/tun"
)

// These paths exist only in the sandbox.
const (
	runDir     = "/run/sheaf"
	sheafInRun = runDir + "/bin/sheaf"
)

// runTUN runs a command, or else a shell, at the site of a real tunnel. The gateways run the program sheaf.
// It returns the exit code, also with an error. The standard output is left to the command.
func runTUN(sheaf string, command []string) (int, error) {
	if !isSandboxInit() {
		if isShell(command) {
			awaitForeground()
		}
		return launch()
	}
	box, err := enterSandbox()
	if err != nil {
		return codeSetUp, adviseOnPrivileges(err)
	}
	if err := installSheaf(sheaf); err != nil {
		return codeSetUp, err
	}
	network, err := newTUNNetwork(box)
	if err != nil {
		return codeSetUp, adviseOnPrivileges(err)
	}
	if err := network.startBroker(); err != nil {
		return codeSetUp, fmt.Errorf("broker: %w", err)
	}
	site, err := startTunnel(box, network)
	if err != nil {
		return codeSetUp, err
	}
	code, err := runAtSite(box, site, command)
	if err != nil {
		return code, err
	}
	bytes, err := settledBytes(site.bytes)
	if err != nil {
		return code, fmt.Errorf("the bytes are unknown: %w", err)
	}
	bytes.print(os.Stderr)
	return code, nil
}

// launch starts the sandbox, if the gateways will be able to open the TUN driver there.
func launch() (int, error) {
	driver, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if errors.Is(err, fs.ErrPermission) {
		return codeSetUp, adviseOnPrivileges(err)
	}
	if err != nil {
		return codeSetUp,
			fmt.Errorf(`%w; load the driver with "sudo modprobe tun", or give this container the device`, err)
	}
	driver.Close()

	// gVisor has the driver, but not the routing. Other errors concern this host's network, and not the sandbox's.
	if _, err := tun.Check(tun.Config{}, tun.Plan{}); errors.Is(err, tun.ErrNoTUN) {
		return codeSetUp, err
	}

	code, err := launchSandbox()
	if err != nil {
		return codeSetUp, adviseOnPrivileges(err)
	}
	return code, nil
}

// adviseOnPrivileges adds the remedy to an error that privileges would have prevented.
func adviseOnPrivileges(err error) error {
	switch {
	case !errors.Is(err, errNamespacesRefused) && !errors.Is(err, fs.ErrPermission):
		return err
	case isHostRoot():
		return fmt.Errorf(`%w; a container must be privileged for --tun, but "sheaf demo" alone needs no privileges`, err)
	}
	return fmt.Errorf("%w; this host does not allow that for ordinary users, so run the command with sudo", err)
}

// installSheaf puts a program first in the sandbox's PATH as "sheaf", because the user may not have installed it.
func installSheaf(program string) error {
	path, err := exec.LookPath(program)
	if err != nil {
		return err
	}
	path, err = filepath.Abs(path)
	if err != nil {
		return err
	}
	dir := filepath.Dir(sheafInRun)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.Symlink(path, sheafInRun); err != nil {
		return err
	}
	// An ordinary user's PATH can lack the directories of ip and tc.
	return os.Setenv("PATH", dir+":"+cmp.Or(os.Getenv("PATH"), "/usr/bin:/bin")+":/usr/sbin:/sbin")
}

// isShell reports whether a command is empty, or names a shell of shells(5) without arguments.
func isShell(command []string) bool {
	if len(command) != 1 {
		return len(command) == 0
	}
	shells, _ := os.ReadFile("/etc/shells")
	return strings.Contains(string(shells), "/"+filepath.Base(command[0])+"\n")
}

// runAtSite runs the command or the user's shell, in which sheaf's commands select the site's gateway.
func runAtSite(box *sandboxInit, site *tunGateway, command []string) (int, error) {
	env := append(os.Environ(), "SHEAF_CONFIG="+site.file(configName))
	if !isShell(command) {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Env = env
		return box.Run(cmd)
	}
	if len(command) == 0 {
		printWelcome(os.Stderr)
		command = []string{cmp.Or(os.Getenv("SHELL"), "/bin/sh")}
	}
	shell := exec.Command(command[0])
	// Debian's start-up files replace PS1, but show debian_chroot in the prompt.
	shell.Env = append(env, "PS1=(sheaf demo) # ", "debian_chroot=sheaf demo")
	return box.RunShell(shell)
}
