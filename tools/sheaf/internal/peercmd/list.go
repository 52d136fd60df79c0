package peercmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
)

func newList(gateway *cli.Gateway) *cobra.Command {
	var q engine.PeerQuery
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list [SEARCH...]", Aliases: []string{"ls"}, Short: "Search and sort the peers of a running gateway",
		Long: `List each peer with its state, when it was last seen, its version, its subnets, and the
bytes without and with sheaf since the gateway started.

Every word of SEARCH must occur in the peer's name, version, fingerprint, remote address
or subnets. An IP address finds the peer whose subnets contain it, or that connects from it.

--sort lists first: problems (state), the longest silence (seen), the oldest version
(version), the most bytes with sheaf (bytes), or the best ratio (savings).`,
		Example: `  sudo sheaf peer list
  sudo sheaf peer list pump --state down --sort seen
  sudo sheaf peer list --sort bytes --top 20
  sudo sheaf peer list 10.128.7.12`,
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, words []string) error {
			q.Search = strings.Join(words, " ")
			if err := q.Check(); err != nil {
				return cli.UsageError(cmd, err)
			}
			list, err := client.Peers(cmd.Context(), q)
			if err != nil {
				return err
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(list)
			}
			var text bytes.Buffer
			writeList(&text, &list)
			_, err = text.WriteTo(cmd.OutOrStdout())
			return err
		}),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Var(cli.Keyword(&q.State, ""), "state", "list only peers in this `STATE`: "+display.OrList(engine.PeerStates))
	f.Var(cli.Keyword(&q.Sort, "name"), "sort", "sort by `KEY`: "+display.OrList(engine.PeerSortKeys))
	f.BoolVarP(&q.Reverse, "reverse", "r", false, "reverse the order")
	f.IntVar(&q.Limit, "top", 0, "show at most `N` peers (default: all)")
	f.BoolVar(&asJSON, "json", false, "print a JSON object")
	return cmd
}

// writeList writes a row for each listed peer, and a line that counts all peers by state.
func writeList(w io.Writer, list *engine.PeerList) {
	t := display.NewTable("peer", "state", "last seen", "version", "subnets", "\twithout sheaf", "\twith sheaf", "\tratio")
	for i := range list.Peers {
		p := &list.Peers[i]
		seen, ratio := "never", "-"
		if !p.Heard.IsZero() {
			seen = display.Duration(max(list.At.Sub(p.Heard), 0)) + " ago"
		}
		if max(p.Plain, p.Link) >= display.MinRatioBytes {
			ratio = display.Ratio(float64(p.Plain), float64(p.Link))
		}
		t.Add(p.Name, p.State, seen, cmp.Or(p.Version, "-"), display.List(p.Allowed), display.Size(float64(p.Plain)), display.Size(float64(p.Link)), ratio)
	}
	if len(t.Rows) > 0 {
		t.Write(w)
		fmt.Fprintln(w)
	}
	total := 0
	var states []string
	for _, state := range slices.Backward(engine.PeerStates) {
		if n := list.States[state]; n > 0 {
			total, states = total+n, append(states, display.Number(uint64(n))+" "+state)
		}
	}
	if total == 0 {
		fmt.Fprintln(w, `The gateway has no peers. Add one with "sheaf invite" or "sheaf peer add".`)
		return
	}
	fmt.Fprintf(w, "  %s: %s", display.Count(uint64(total), "peer"), strings.Join(states, ", "))
	if list.Matched < total {
		fmt.Fprintf(w, "; %s matching", display.Number(uint64(list.Matched)))
	}
	if len(list.Peers) < list.Matched {
		fmt.Fprintf(w, "; %s shown", display.Number(uint64(len(list.Peers))))
	}
	fmt.Fprintln(w)
}
