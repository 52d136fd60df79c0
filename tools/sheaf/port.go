package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/view"
)

// newPort returns the subcommand that changes the guests' ports of a running gateway.
func newPort() *cobra.Command {
	var gateway cli.Gateway
	cmd := &cobra.Command{
		Use:   "port",
		Short: "List, add or remove the VM ports of a running gateway",
		Long: `Manage the ports that connect virtual machines to a running gateway, without
disturbing other ports. The gateway needs a [vm] table. Ports can also be defined in
[[vm.port]] tables, or as files in the directory that [vm] names.`,
		Example: `  sheaf port list
  sheaf port add meter-1 vhost-user:/run/sheaf/meter-1.sock --address 10.1.0.11
  sheaf port add meter-2 stream:/run/sheaf/meter-2.sock --save /etc/sheaf/ports
  sheaf port remove meter-1`,
		Args: cobra.ArbitraryArgs,
		RunE: cli.NeedSubcommand("list, add or remove"),
	}
	gateway.AddFlags(cmd.PersistentFlags())
	cmd.AddCommand(newPortList(&gateway), newPortAdd(&gateway), newPortRemove(&gateway))
	return cmd
}

func newPortList(gateway *cli.Gateway) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the VM ports",
		Long: `List each port with its state, the guest's addresses, its socket and where it was
defined. "sheaf status --verbose" shows the packet counters.`,
		Args: cobra.NoArgs,
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, _ []string) error {
			ports, err := client.Ports(cmd.Context())
			if err != nil {
				return err
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(ports)
			}
			return listPorts(cmd.OutOrStdout(), ports)
		}),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON array, like guests.ports in \"sheaf status --json\"")
	return cmd
}

// listPorts writes a row for each port.
func listPorts(w io.Writer, ports []engine.PortStatus) error {
	t := display.NewTable("port", "state", "MAC", "addresses", "socket", "source")
	for i := range ports {
		p := &ports[i]
		t.Add(display.Escape(p.Name), view.PortState(p), display.OrDash(p.MAC), display.OrDash(display.List(p.Addresses)), display.Escape(p.At), display.Escape(p.From))
	}
	b := display.NewBuffer(display.Width(w))
	t.Write(b)
	_, err := w.Write(bytes.TrimPrefix(b.Bytes(), []byte("\n")))
	return err
}

// portOptions are the options of "sheaf port add".
type portOptions struct {
	dial      bool
	mac       string
	addresses []string
	cid       uint32
	save      string
}

// port returns the port that is asked for.
func (o *portOptions) port(name, at string) (p engine.VMPort, err error) {
	p = engine.VMPort{Name: name, At: usertext.Scheme(at), Dial: o.dial, MAC: o.mac, CID: o.cid}
	for _, s := range o.addresses {
		a, err := netip.ParseAddr(s)
		if err != nil || a.Zone() != "" {
			return p, fmt.Errorf("--address %q: expected an address like 10.1.0.11", s)
		}
		p.Address = append(p.Address, engine.Prefix{Prefix: netip.PrefixFrom(a, a.BitLen())})
	}
	if p.Kind() == "" {
		return p, fmt.Errorf("%q: expected KIND:PATH, where KIND is one of %s", at, strings.Join(engine.PortKinds, ", "))
	}
	path, err := filepath.Abs(p.Path()) // the gateway may run elsewhere
	if err != nil {
		return p, err
	}
	if p.Path() != "" {
		p.At = p.Kind() + ":" + path
	}
	return p, nil
}

func newPortAdd(gateway *cli.Gateway) *cobra.Command {
	var o portOptions
	cmd := &cobra.Command{
		Use: "add NAME KIND:PATH", Short: "Add a VM port",
		Long: `Add a port. Without --save, it lasts until the gateway stops or reloads its
configuration. KIND is one of:
` + strings.Join(engine.PortKinds, ", ") + `.

PATH is a Unix socket that the gateway creates, accessible only to its own user. The
socket exists when the command returns. Reusing a name continues that port's counters.`,
		Args: portArgs(2, "NAME KIND:PATH, such as meter-1 vhost-user:/run/sheaf/meter-1.sock"),
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, args []string) error {
			p, err := o.port(args[0], args[1])
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			if err := client.AddPort(cmd.Context(), p); err != nil {
				return err
			}
			if o.save != "" {
				if err := engine.SavePort(o.save, &p); err != nil {
					return fmt.Errorf("the port is in use, but was not saved: %w", err)
				}
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "added port %s at %s\n", display.Escape(p.Name), display.Escape(p.At))
			return err
		}),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVar(&o.dial, "dial", false, "connect to a hypervisor that listens at PATH")
	f.StringVar(&o.mac, "mac", "", "the only source `MAC` that the guest may use (default: learned from its first frame)")
	f.StringSliceVar(&o.addresses, "address", nil, "the guest's IP address `ADDR`; repeat for IPv6 (default: leased by the gateway)")
	f.Uint32Var(&o.cid, "cid", 0, "the guest's context ID `NUMBER`, for "+engine.KindVsock)
	f.StringVar(&o.save, "save", "", "also write the port to `PATH`, a configuration file or port directory")
	return cmd
}

func newPortRemove(gateway *cli.Gateway) *cobra.Command {
	var save string
	cmd := &cobra.Command{
		Use: "remove NAME", Aliases: []string{"del", "rm"}, Short: "Remove a VM port",
		Long: `Remove a port and its socket, keeping its counters. Without --save, a configured port
returns when the gateway restarts or reloads its configuration.`,
		Args:              portArgs(1, "NAME, such as meter-1"),
		ValidArgsFunction: completePorts(gateway),
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, args []string) error {
			name := args[0]
			if err := client.DelPort(cmd.Context(), name); err != nil {
				return err
			}
			if save != "" {
				if err := engine.ForgetPort(save, name); err != nil {
					return fmt.Errorf("the port was removed, but the change was not saved: %w", err)
				}
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "removed port %s\n", display.Escape(name))
			return err
		}),
	}
	cmd.Flags().StringVar(&save, "save", "", "also remove the port from `PATH`, a configuration file or port directory")
	return cmd
}

// portArgs checks the number of arguments.
func portArgs(want int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != want {
			return cli.UsageError(cmd, fmt.Errorf("%s given: expected %s", display.Count(uint64(len(args)), "argument"), what))
		}
		return nil
	}
}

// completePorts completes the argument with the ports of the gateway.
func completePorts(gateway *cli.Gateway) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) != 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		client, err := gateway.Client()
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		ports, err := client.Ports(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		var names []cobra.Completion
		for i := range ports {
			names = append(names, ports[i].Name)
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
