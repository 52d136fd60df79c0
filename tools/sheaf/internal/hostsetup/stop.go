package hostsetup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"sheaf/internal/base/lazyregexp"
	"sheaf/tools/sheaf/internal/base/machine"
)

// uciConfig is the configuration that OpenWrt's service generates if no config_file is set.
const uciConfig = "/var/etc/sheaf.toml"

// StopCommand returns the command line that stops the running gateway of a configuration, or "" if none is known.
// The pid is 0 if the gateway's process is unknown.
func (h *Host) StopCommand(ctx context.Context, config string, pid int) string {
	if command := h.serviceStopCommand(ctx, config, pid); command != "" {
		return command
	}
	if pid <= 1 { // The end of process 1 would end its container.
		return ""
	}

	commands := []string{fmt.Sprint("kill ", pid)}
	isSuspended := strings.Contains(h.processFile(pid, "status"), "\nState:\tT")
	if isSuspended {
		commands = append(commands, fmt.Sprint("kill -CONT ", pid))
	}
	return h.RootLine(commands...)
}

// serviceStopCommand returns "" unless a service is running the gateway. It is not enough that one is installed.
func (h *Host) serviceStopCommand(ctx context.Context, config string, pid int) string {
	if unit := h.unitOf(ctx, pid); unit != "" {
		return h.RootLine("systemctl stop " + unit)
	}

	switch {
	case h.UnitRuns(ctx, "sheaf", config) && h.isUnitActive(ctx):
		return h.RootLine("systemctl stop sheaf")
	case h.IsOpenWrt() && h.procdRuns(ctx, config):
		return "/etc/init.d/sheaf stop"
	case h.hasVenusService(config) && strings.Contains(h.Query(ctx, "svstat /service/sheaf"), ": up "):
		return "svc -d /service/sheaf"
	}
	return ""
}

// serviceGroup matches the control group of a systemd service whose name needs no quotes.
var serviceGroup = lazyregexp.New(`(?m)/(\w[\w@.-]*)\.service$`)

// unitOf returns the systemd service that has a process as its main process, or "". The control group alone does not
// show that, because a process inherits the group of a service such as cron or ssh.
func (h *Host) unitOf(ctx context.Context, pid int) string {
	match := serviceGroup().FindStringSubmatch(h.processFile(pid, "cgroup"))
	if match == nil || h.Query(ctx, "systemctl show -P MainPID "+match[1]) != strconv.Itoa(pid) {
		return ""
	}
	return match[1]
}

// procdRuns reports whether OpenWrt's service is running with a configuration.
func (h *Host) procdRuns(ctx context.Context, config string) bool {
	file := cmp.Or(h.Query(ctx, "uci -q get sheaf.main.config_file"), uciConfig)
	_, err := h.Run(ctx, "/etc/init.d/sheaf running")
	return err == nil && machine.IsSameConfig(file, config)
}

// hasVenusService reports whether the service for Venus OS is installed, and reads a configuration.
func (h *Host) hasVenusService(config string) bool {
	return machine.IsSameConfig(h.File("/data/sheaf/sheaf.toml"), config) && h.Has("/service/sheaf")
}

// processFile returns the text of a process's file in /proc, or "" if the process has ended or is hidden.
func (h *Host) processFile(pid int, name string) string {
	text, _ := os.ReadFile(h.File(fmt.Sprintf("/proc/%d/%s", pid, name)))
	return string(text)
}
