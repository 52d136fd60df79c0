package enrol

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
)

var errBadForward = errors.New(
	"expected a local port, and optionally the server's IP address and port, such as 1883 or 1883=10.2.0.10:1883")

// addForward parses a value of --forward. It runs before the enrolment, so a mistake does not use up the token.
func (c *joinCommand) addForward(value string) error {
	from, to, hasServer := strings.Cut(value, "=")
	from = strings.TrimPrefix(strings.TrimSpace(from), "tcp:")
	if !strings.Contains(from, ":") {
		from = "127.0.0.1:" + from
	}
	host, port, _ := net.SplitHostPort(from)
	_, err := netip.ParseAddr(host)
	validHost := err == nil || host == "" || host == "localhost"
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || !validHost {
		return errBadForward
	}
	f := engine.Forward{From: "tcp:" + from}
	if hasServer {
		server, err := netip.ParseAddrPort(strings.TrimSpace(to))
		if err != nil || server.Port() == 0 {
			return errBadForward
		}
		f.To = server.String()
	}
	if slices.ContainsFunc(c.forward, func(other engine.Forward) bool { return other.From == f.From }) {
		return fmt.Errorf("%s appears twice: give each server its own port", from)
	}
	c.forward = append(c.forward, f)
	return nil
}

// checkForwards warns of --forward flags that an earlier configuration does not have.
func (c *joinCommand) checkForwards(cmd *cobra.Command) {
	if len(c.forward) == 0 {
		return
	}
	cfg, err := cli.LoadConfig(c.config)
	if err != nil { // The next step reports that.
		return
	}
	for _, f := range c.forward {
		matches := func(have engine.Forward) bool { return have.From == f.From && have.To == cmp.Or(f.To, have.To) }
		if !slices.ContainsFunc(cfg.Forward, matches) {
			cmd.PrintErrf(
				"sheaf: warning: --forward applies only to the first join: add or edit the [[forward]] table with from = %q in %s\n",
				f.From, c.config)
		}
	}
}

// describeForwards says where the clients of a site in userspace mode connect.
func (c *joinCommand) describeForwards(w io.Writer) {
	cfg, err := cli.LoadConfig(c.config)
	if err != nil { // The path check reports that.
		return
	}
	for _, f := range cfg.Forward {
		fmt.Fprintf(w, "Clients connect to %s, which leads to %s.\n", strings.TrimPrefix(f.From, "tcp:"), f.To)
	}
}
