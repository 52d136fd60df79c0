package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/control"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

func newAddSubnet(gateway *cli.Gateway) *cobra.Command {
	var mapRange cli.PrefixList
	cmd := &cobra.Command{
		Use: "add-subnet NAME PREFIX", Short: "Add a LAN to a site that has joined",
		Long: `Let the devices in a LAN of a site use the tunnel, as "sheaf invite --subnet" does for
a new site. Run this on the hub. The change is saved, and the site stays connected.

If several sites have the same LAN, use --map. The hub then sees this site's LAN as a
free prefix of the same size in that range. All sites can share one range. Also use
--map for a LAN without NAT, as is usual with IPv6. Its devices could otherwise not
reach this host while the tunnel is down. DDS and OPC UA send their own addresses, so
they need a setting under a map: see docs/reference/routing.md.

Afterwards, "sheaf join --refresh" on the site lets the hub reach the subnet, and
sets up forwarding and the firewall.`,
		Example: `  sudo sheaf peer add-subnet plant-7 10.1.0.0/16
  sudo sheaf peer add-subnet plant-7 192.168.1.0/24 --map 10.77.0.0/16`,
		ValidArgsFunction: gateway.CompletePeers,
		PreRun:            cli.WrapProse,
		RunE: runSubnetEdit(gateway, func(e *subnetEdit) error {
			switch len(mapRange) {
			case 0:
				return e.add(netip.Prefix{})
			case 1:
				return e.add(mapRange[0])
			}
			return cli.UsageError(e.cmd, errors.New("--map takes one range"))
		}),
	}
	cmd.Flags().Var(&mapRange, "map", "translate the subnet to a free part of this `PREFIX`")
	return cmd
}

func newRemoveSubnet(gateway *cli.Gateway) *cobra.Command {
	return &cobra.Command{
		Use: "remove-subnet NAME PREFIX", Short: "Remove a LAN from a site",
		Long: `Remove a LAN from a site, with its mapping. PREFIX is the LAN as the site or the hub
sees it. Packets for it are refused for a day; see "sheaf route refused".`,
		Example:           `  sudo sheaf peer remove-subnet plant-7 192.168.1.0/24`,
		ValidArgsFunction: gateway.CompletePeers,
		RunE:              runSubnetEdit(gateway, (*subnetEdit).remove),
	}
}

// A subnetEdit changes one LAN in the hub's file for a site.
type subnetEdit struct {
	cmd    *cobra.Command
	config string // config is the path of the configuration file.
	site   string
	prefix netip.Prefix
	cfg    *engine.Config
	client *engine.Client // It is nil if the gateway has no control socket.
	file   *setkeys.File
}

// runSubnetEdit returns a command's function, which parses the arguments, opens the files and calls edit.
func runSubnetEdit(gateway *cli.Gateway, edit func(*subnetEdit) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) (err error) {
		if len(args) != 2 || args[0] == "" {
			return cli.UsageError(cmd, errors.New("expected the name of a site and one prefix"))
		}
		var prefix config.Prefix
		if err := prefix.UnmarshalText([]byte(args[1])); err != nil {
			return cli.UsageError(cmd, err)
		}
		unlock, err := cli.LockConfig(cmd.Context(), gateway.ConfigPath())
		if err != nil {
			return err
		}
		defer unlock()
		e := &subnetEdit{cmd: cmd, config: gateway.ConfigPath(), site: args[0], prefix: prefix.Prefix}
		if e.cfg, e.client, err = gateway.Open(); err != nil {
			return err
		}
		if !machine.IsHub(e.cfg) {
			return errors.New("this gateway does not listen, so it has no sites: run the command on the hub")
		}
		if e.file, err = setkeys.Open(gateway.ConfigPath(), e.cfg, setkeys.Scope{Site: e.site}); err != nil {
			return cli.Explain(err)
		}
		return cli.Explain(edit(e))
	}
}

func (e *subnetEdit) add(mapRange netip.Prefix) error {
	host := hostsetup.Local()
	s, err := e.ensure(host.Attached, mapRange)
	if err != nil {
		return err
	}
	var ranges []netip.Prefix
	if s.IsMapped() && e.file.IsChanged() {
		ranges = append(ranges, mapRange)
	}
	overlap, hasOverlap := host.FindMapOverlap(e.cfg, ranges...)
	if err := e.commit(s, true); err != nil {
		return err
	}
	w := e.cmd.OutOrStdout()
	fmt.Fprint(w, display.PublicSubnetCaution(s.AtHub))
	fmt.Fprintln(w, "On the site, run: sudo sheaf join --refresh")
	if enrol := e.cfg.Enrol; enrol != nil && e.cfg.TUN != nil {
		host.WriteRoutes(w, host.HubLANs(e.file.Access().Routes(), config.List(enrol.Pool)),
			[]netip.Prefix{cmp.Or(mapRange, s.AtHub)})
	}
	if hasOverlap {
		overlap.Write(w, e.undoCommands(host, s))
	}
	return nil
}

// undoCommands returns the commands that remove a subnet, and end the block that follows its removal.
func (e *subnetEdit) undoCommands(host *hostsetup.Host, s setkeys.Subnet) []string {
	remove := fmt.Sprintf("peer remove-subnet %s %v", display.ShellQuote(e.site), s.AtSite)
	commands := []string{host.Command(remove, e.config)}
	if config.Refuses(e.cfg.TUN) {
		commands = append(commands, host.Command("route release "+s.AtHub.String(), e.config))
	}
	return commands
}

// ensure adds the subnet to the file's text, unless the site already has it on the same terms.
func (e *subnetEdit) ensure(attached []netip.Prefix, mapRange netip.Prefix) (setkeys.Subnet, error) {
	for _, s := range e.file.Subnets() {
		switch {
		case s.AtSite == e.prefix && cmp.Or(mapRange, e.prefix).Contains(s.AtHub.Addr()):
			return s, nil
		case s.AtSite.Overlaps(e.prefix):
			return s, advice.Errorf(`%s already has %s: first remove it with "%s"`,
				e.site, describeSubnet(s), advice.Here("sheaf peer remove-subnet"))
		}
	}
	atHub, err := engine.AssignSubnet(e.cfg, attached, e.site, e.prefix, mapRange)
	if err != nil {
		return setkeys.Subnet{}, err
	}
	s := setkeys.Subnet{AtSite: e.prefix, AtHub: atHub}
	return s, e.file.AddSubnet(s)
}

func (e *subnetEdit) remove() error {
	var others []netip.Prefix
	for _, s := range e.file.Subnets() {
		if s.AtSite != e.prefix && s.AtHub != e.prefix {
			others = append(others, s.AtSite)
			continue
		}
		if err := e.file.RemoveSubnet(s); err != nil {
			return err
		}
		return e.commit(s, false)
	}
	return fmt.Errorf("%s has no subnet %v: it has %s", e.site, e.prefix, cmp.Or(display.List(others), "none"))
}

// commit saves the file, makes the gateway apply it, and reports that. If the gateway does not take the
// change, the file is restored.
func (e *subnetEdit) commit(s setkeys.Subnet, added bool) error {
	var isStopped bool
	err := e.file.Commit(func() error {
		routed, err := e.apply(e.cmd.Context(), s.AtHub)
		switch {
		case errors.Is(err, control.ErrNotRunning):
			isStopped = true
		case err != nil:
			return err
		case routed != added:
			return advice.Errorf(
				`the running gateway has not applied the change: run "%s", or name its configuration with -c FILE`,
				advice.Here("sheaf doctor"))
		}
		return nil
	})
	if err == nil && !e.file.IsPeerFile {
		err = replica.RequestReload(e.cfg)
	}
	if err != nil {
		return err
	}
	w := e.cmd.OutOrStdout()
	if added {
		fmt.Fprintf(w, "%s now has %s.\n", display.Escape(e.site), describeSubnet(s))
	} else {
		fmt.Fprintf(w, "%s no longer has the subnet %v.\n", display.Escape(e.site), s.AtSite)
	}
	if isStopped {
		fmt.Fprintln(w, "No gateway answered, so the change takes effect when it next starts or reloads.")
	}
	if e.file.HasSeveralHubs() {
		fmt.Fprintf(w, "The other hubs need the same change to %s.\n", e.file.Path)
	}
	return nil
}

// apply makes the gateway read the file, and reports whether it then routes a prefix to the site.
func (e *subnetEdit) apply(ctx context.Context, prefix netip.Prefix) (routed bool, err error) {
	switch {
	case e.client == nil:
		err = control.ErrNotRunning
	case e.file.IsPeerFile:
		_, err = e.client.SyncPeer(ctx, e.site)
	default:
		_, err = e.client.Refresh(ctx)
	}
	if err != nil {
		return false, err
	}
	routes, err := e.client.Routes(ctx)
	return slices.ContainsFunc(routes, func(r status.Route) bool { return r.Prefix == prefix && r.Peer == e.site }), err
}

func describeSubnet(s setkeys.Subnet) string {
	if s.IsMapped() {
		return fmt.Sprintf("the subnet %v, which the hub sees as %v", s.AtSite, s.AtHub)
	}
	return fmt.Sprint("the subnet ", s.AtSite)
}
