//go:build linux

package lab

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// hostNetworkEnv passes the descriptor of hostNetwork to the isolated program.
const hostNetworkEnv = "SHEAF_E2E_HOST_NETWORK"

// hostNetwork is the network namespace in which the tests were started. Only Download enters it.
var hostNetwork = netns.None()

// isolate moves the tests into a network namespace that has only a loopback interface. A socket or
// a command that misses its lab's namespace then cannot reach or change the host's network.
func isolate() error {
	inherited, isolated := os.LookupEnv(hostNetworkEnv)
	if !isolated {
		return restartIsolated()
	}
	os.Unsetenv(hostNetworkEnv)
	fd, err := strconv.Atoi(inherited)
	if err != nil {
		return fmt.Errorf("%s: %w", hostNetworkEnv, err)
	}
	unix.CloseOnExec(fd)
	hostNetwork = netns.NsHandle(fd)
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return netlink.LinkSetUp(loopback)
}

// restartIsolated executes this program again in a new network namespace, because unshare(2) moves
// only the calling thread. It returns only if that fails.
func restartIsolated() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	runtime.LockOSThread()
	fd, err := unix.Open("/proc/self/ns/net", unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	return unix.Exec(self, os.Args, append(os.Environ(), hostNetworkEnv+"="+strconv.Itoa(fd)))
}

// Download runs a command of apt or go on the host's network, so that it can fetch packages or
// modules. It returns the command's standard output.
func Download(cmd *exec.Cmd) (string, error) {
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := inNamespace(hostNetwork, cmd.Run); err != nil {
		return "", fmt.Errorf("%v: %w\n%s%s", cmd, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// inNamespace calls f on a thread that is in a network namespace meanwhile.
func inNamespace(there netns.NsHandle, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread() // A thread that ended would kill the processes that it has started.
	here, err := netns.Get()
	if err != nil {
		return err
	}
	defer here.Close()
	if err := netns.Set(there); err != nil {
		return err
	}
	defer func() {
		if err := netns.Set(here); err != nil {
			panic(err)
		}
	}()
	return f()
}
