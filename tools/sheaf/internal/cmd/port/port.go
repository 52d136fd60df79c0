// Package port implements "sheaf port", which manages the ports of virtual machines.
package port

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/config/configedit"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/view"
)

// New returns the subcommand that changes the guests' ports of a running gateway.
func New(host machine.Machine) *cobra.Command {
	var gateway cli.Gateway
	cmd := &cobra.Command{
		Use:   "port",
		Short: "List, add or remove the VM ports of a running gateway",
		Long: `Manage the ports that connect virtual machines to a running gateway, without
disturbing other ports. The gateway needs a [vm] table, which "sheaf join --vm" writes.
Ports can also be defined in [[vm.port]] tables, or as files in the directory that [vm]
names.`,
		Example: `  sheaf port list
  sheaf port add meter-1 --save
  sheaf port add meter-2 stream:/run/sheaf/meter-2.sock --save /etc/sheaf/ports
  sheaf port remove meter-1`,
		Args: cobra.ArbitraryArgs,
		RunE: cli.NeedSubcommand("list, add or remove"),
	}
	gateway.AddFlags(cmd.PersistentFlags())
	cmd.AddCommand(newPortList(&gateway), newPortAdd(&gateway, host), newPortRemove(&gateway))
	return cmd
}

func newPortList(gateway *cli.Gateway) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the VM ports",
		Long: `List each port with its state, the guest's addresses, its socket and where it was
defined. "sheaf status --verbose" shows the packet counters.

That status also counts what each port has dropped, by reason. A drop causes a warning for about
five minutes, except for "no guest", "unresolved" and "foreign".

  spoofed               the guest sent from an address that is not its own
  isolated              the guest sent to another guest, and vm.between is off
  queue full            the guest reads too slowly
  no guest, unresolved  the destination is absent
  too big               the packet exceeds vm.mtu
  unserved              the guest asked for a service that the gateway does not provide
  malformed, no frame, VLAN, foreign
                        the Ethernet frame is invalid or unsupported
  refused               a vsock connection found no listener, or the gateway had no room
  violation, overdue, invalid
                        the guest broke the vsock protocol`,
		Args: cobra.NoArgs,
		RunE: cli.ListRunE(gateway, &asJSON, (*engine.Client).Ports, listPorts),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON array, like guests.ports in \"sheaf status --json\"")
	return cmd
}

// listPorts writes a row for each port.
func listPorts(w io.Writer, ports []status.Port) error {
	t := display.NewTable("port", "state", "MAC", "addresses", "socket", "source")
	for i := range ports {
		p := &ports[i]
		t.Add(display.Escape(p.Name), view.PortState(p), display.OrDash(p.MAC),
			display.OrDash(display.List(p.Addresses)), display.Escape(p.At), display.Escape(p.From))
	}
	b := display.NewBuffer(display.Width(w))
	t.Write(b)
	_, err := w.Write(bytes.TrimPrefix(b.Bytes(), []byte("\n")))
	return err
}

func newPortRemove(gateway *cli.Gateway) *cobra.Command {
	var save saveFlag
	cmd := &cobra.Command{
		Use: "remove NAME", Aliases: []string{"del", "rm"}, Short: "Remove a VM port",
		Long: `Remove a port and its socket, keeping its counters. Without --save, a configured port
returns when the gateway restarts, or when you reload it.`,
		ValidArgsFunction: completePorts(gateway),
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, args []string) error {
			if len(args) > 1 {
				args = save.takePath(args)
			}
			if len(args) != 1 {
				return argumentCountError(cmd, args, "NAME, such as meter-1")
			}
			places, err := save.places(gateway)
			if err != nil {
				return err
			}
			name := args[0]
			if err := client.DelPort(cmd.Context(), name); err != nil {
				return err
			}
			for _, path := range places {
				if err := configedit.RemovePort(path, name); err != nil {
					return fmt.Errorf("the port was removed, but the change was not saved: %w", err)
				}
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "removed port %s\n", display.Escape(name))
			return err
		}),
	}
	save.addTo(cmd.Flags(),
		"also remove the port from the gateway's configuration, or from the file or port directory `PATH`")
	return cmd
}

func argumentCountError(cmd *cobra.Command, args []string, expected string) error {
	return cli.UsageError(cmd, fmt.Errorf("%s given: expected %s",
		display.Count(uint64(len(args)), "argument"), expected))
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
