// Package purge implements "sheaf down --purge", which removes one gateway from its host.
//
// The files follow from the configuration, and from the record of the keys and certificates that init or join
// has written. A purge takes these steps, each of which can be repeated:
//
//  1. It removes the bridge, which needs the tunnel to end its session at the central broker.
//  2. It disables the service, stops the gateway, and removes the unreachable routes.
//  3. It deletes the state, one file at a time, and prints the commands that are left to the user.
//  4. It deletes the key and the configuration, from which a second attempt would find the rest.
//
// # Limitations
//
//   - The files of a stopped gateway are protected only if its configuration is beside this one or its key, or in /etc.
//   - A replica on another host is noticed only while it is running.
//   - Only on Linux can it stop a gateway that no service runs.
package purge

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/durable"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// A BridgePlanner returns nil unless the host's bridge belongs to a site's configuration.
// isClaimed says whether another gateway has the record of a bridge.
type BridgePlanner func(
	cmd *cobra.Command, host *hostsetup.Host, config string, isClaimed bool,
) (*hostsetup.BridgeRemoval, error)

// A plan holds what a purge will do.
type plan struct {
	cmd     *cobra.Command
	host    *hostsetup.Host
	gateway *machine.Gateway
	others  machine.Neighbours

	bridge  *hostsetup.BridgeRemoval // bridge is nil if the gateway has none.
	remains hostsetup.BridgeRemains
	disable []string // disable holds the commands for the service.
	pids    []int
	files   *inventory
	undo    *hostsetup.Undo
}

// Run lists what it will do to the gateway of a configuration file, and does that if yes is set or the user agrees.
func Run(cmd *cobra.Command, host *hostsetup.Host, planBridge BridgePlanner, file string, yes bool) error {
	if file == "" {
		return errors.New("-c needs the name of a file")
	}
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		if pid := host.RunnerOfDeleted(file); pid != 0 {
			return fmt.Errorf(
				"%s does not exist, but its gateway is still running; restore the file and repeat this command, or stop process %d",
				file, pid)
		}
		fmt.Fprintf(cmd.OutOrStdout(),
			"%s does not exist, so nothing was removed. To remove another gateway, name its file with -c.\n",
			display.Escape(file))
		return nil
	}
	p := &plan{cmd: cmd, host: host}
	if err := p.prepare(cmd.Context(), planBridge, file); err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	p.describe()
	switch {
	case yes:
	case !cli.IsTerminal(cmd.InOrStdin()):
		return errors.New("nothing was changed, because there is no terminal to ask at; add --yes to proceed")
	case !cli.Prompt(cmd.InOrStdin(), cmd.ErrOrStderr(), cli.DefaultNo)("Remove this gateway?"):
		return errors.New("nothing was changed")
	}
	// The user's login may pass through the tunnel, and its end must not interrupt the purge.
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP, syscall.SIGPIPE)
	defer signal.Stop(hangup)
	if err := p.carryOut(cmd.Context(), yes); err != nil {
		return fmt.Errorf("%w; the removal is not finished, so fix that and repeat this command", err)
	}
	return nil
}

func (p *plan) prepare(ctx context.Context, planBridge BridgePlanner, file string) (err error) {
	p.gateway, err = machine.LoadGateway(file, cli.LoadConfig)
	if err != nil {
		return err
	}
	g := p.gateway
	if errors.Is(g.KeyErr, fs.ErrPermission) {
		return fmt.Errorf("%w; %s", g.KeyErr, advice.AsRootOrAs("the owner of the key"))
	}
	if g.Config.TUN != nil && g.KeyErr != nil && !errors.Is(g.KeyErr, fs.ErrNotExist) {
		return fmt.Errorf("the key identifies the gateway's routes: %w", g.KeyErr)
	}
	p.others = p.host.Neighbours(g.File, g.Config.Key)
	p.disable = p.host.DisableCommands(ctx, g.File)
	p.pids, err = p.findProcesses(ctx)
	if err != nil && len(p.disable) == 0 {
		return err
	}
	if !machine.EnrolsSites(g.Config) {
		isClaimed := p.others.Any(func(o *machine.Gateway) bool { return machine.Exists(o.Config.BridgePath()) })
		p.bridge, err = planBridge(p.cmd, p.host, g.File, isClaimed)
		if err != nil {
			return err
		}
	}
	if p.removesBridge() || (!machine.EnrolsSites(g.Config) && g.File == p.host.DefaultConfig()) {
		p.remains = p.host.FindBridgeRemains(ctx, p.removesBridge())
	}
	p.undo = p.host.PlanUndo(ctx, p.former())
	p.listFiles()
	return p.files.checkAccess()
}

func (p *plan) removesBridge() bool { return p.bridge != nil && !p.bridge.IsEdited }

func (p *plan) listFiles() {
	paths := p.gateway.Files()
	if !p.others.MayKeepStateIn(p.gateway.StateDir()) {
		paths.State = append(paths.State, p.gateway.StateOfEarlierKeys()...)
	}
	paths.State = append(paths.State, p.remains.Passwords)
	p.files = newInventory(paths, p.others)
}

// sayf prints a sentence or an indented item of a list, and fits it to the terminal.
func (p *plan) sayf(format string, args ...any) {
	w := display.Unwrapped(p.cmd.OutOrStdout())
	fmt.Fprintln(w, display.FitProse(display.Escape(fmt.Sprintf(format, args...)), display.Width(w)))
}

func (p *plan) warnf(format string, args ...any) {
	p.cmd.PrintErrln("sheaf: warning:", display.OneLine(fmt.Sprintf(format, args...)))
}

func (p *plan) describe() {
	g := p.gateway
	p.sayf("To remove the gateway of %s, sheaf will:", g.File)
	if p.removesBridge() {
		p.sayf("  remove the bridge in %s with its queue and any listener for the devices, and restart mosquitto",
			p.bridge.File)
	}
	if p.remains.Main != "" {
		p.sayf("  delete the bridge's include_dir line from %s", p.remains.Main)
	}
	for _, command := range p.disable {
		p.sayf("  run %s", command)
	}
	for _, pid := range p.pids {
		p.sayf("  stop process %d, and delete the state that it saves", pid)
	}
	if g.Config.TUN != nil && g.KeyErr == nil {
		p.sayf("  remove the unreachable routes, so that packets for the peers' subnets can leave unencrypted")
	}
	if len(p.undo.Settings) > 0 {
		p.sayf("  delete %s from %s", strings.Join(p.undo.Settings, ", "), hostsetup.SysctlFile)
	}
	for _, line := range p.files.describe() {
		p.sayf("  %s", line)
	}
	p.warnOfLosses()
}

func (p *plan) warnOfLosses() {
	g := p.gateway
	if machine.IsHub(g.Config) && len(g.Peers) > 0 {
		p.warnf("this hub has %s, which cannot connect to it again unless you have a backup",
			display.Count(uint64(len(g.Peers)), "site"))
	}
	if g.Config.TUN != nil && g.KeyErr != nil {
		p.warnf("the key is missing, so any unreachable routes stay until the next boot")
	}
	switch {
	case p.bridge == nil:
	case p.bridge.IsEdited:
		p.warnf("%s has been edited, so it stays; its bridge cannot deliver its stored messages without this gateway",
			p.bridge.File)
	case len(p.bridge.Losses) > 0:
		p.warnf("if the bridge is removed now, %s", strings.Join(p.bridge.Losses, "; and "))
	}
}

func (p *plan) carryOut(ctx context.Context, yes bool) error {
	if p.removesBridge() {
		if err := p.bridge.Run(yes || len(p.bridge.Losses) > 0); err != nil {
			return err
		}
	}
	if err := p.stop(ctx); err != nil {
		return err
	}
	// The commands are printed after a failure too, because a second attempt cannot derive them from deleted files.
	defer p.undo.Write(p.cmd.OutOrStdout())
	if err := errors.Join(p.remains.RemoveInclude(), p.undo.Apply()); err != nil {
		return err
	}
	// If the replicas have other configurations, the inventory keeps the files that they share.
	if hasReplicas(ctx, p.gateway) && p.others.UserOf(p.gateway.HeartbeatDir()) == "" {
		return errors.New("the gateway on this host has stopped, but its files stay while another replica is running")
	}
	defer durable.LockDir(ctx, p.gateway.File)()
	// Since the plan was made, the gateway has saved its state, and the others may have added files.
	p.others = p.host.Neighbours(p.gateway.File, p.gateway.Config.Key)
	p.listFiles()
	if err := p.files.remove(); err != nil {
		return err
	}
	p.sayf("Removed the gateway. The program itself is still installed.")
	if name := p.gateway.Facts.Name; name != "" {
		p.sayf("If the hub stays, run there: sudo sheaf peer remove %s", display.ShellQuote(name))
	}
	if p.gateway.AnswersTLS() {
		p.sayf("Delete the lines for the broker's name that you have added to /etc/hosts or dnsmasq, " +
			"and remove this site's CA from the devices.")
	}
	return nil
}

// stop ends the gateway, and removes what it leaves in the kernel.
func (p *plan) stop(ctx context.Context) error {
	g := p.gateway
	for _, command := range p.disable {
		if _, err := p.host.Run(ctx, command); err != nil {
			return err
		}
	}
	if err := p.endProcesses(ctx); err != nil {
		return err
	}
	if g.Config.TUN == nil || g.KeyErr != nil {
		return nil
	}
	stateless := *g.Config
	stateless.StateFile = "off" // The inventory decides on the record of the subnets, which another gateway may share.
	_, err := engine.Down(&stateless)
	return cli.Explain(err)
}
