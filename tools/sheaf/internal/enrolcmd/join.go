package enrolcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/internal/usertext"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/doctor"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// maxTokenInput is how many bytes of standard input may hold a token.
const maxTokenInput = 4 << 10

// defaultTimeout allows for several failed attempts on the worst supported link.
const defaultTimeout = 5 * time.Minute

type joinCommand struct {
	target
	suffix   string
	endpoint string
	timeout  time.Duration
	yes      bool
	// updated means that an existing configuration was edited, and changed that a setting in it was.
	updated, changed bool
}

func newJoin(host func() *hostsetup.Host) *cobra.Command {
	var c joinCommand
	cmd := &cobra.Command{
		Use:   "join [TOKEN]",
		Short: "Set up a site with a token from its hub",
		Long: `Create this site's key, enrol it at the hub, write its configuration and check the
path. The key never leaves this host. If the command is interrupted, repeat it with
the same token.

A site that was removed can join its hub again with a new token. join then updates
the addresses in the configuration, keeps all other settings, and saves a copy of the
previous file. It overwrites no file that it did not write.

If TOKEN is omitted or "-", it is read from standard input. That keeps it out of the
process list and the shell's history.

join offers to enable IP forwarding and the service, and prints the firewall rules
and LAN routes that remain. Without a terminal and without --yes, it only prints them.

The exit code is 0 on success, 1 if the hub did not answer or the path check failed,
and 2 after any other error, such as a refused token.`,
		Example: `  sudo sheaf join TOKEN
  sudo sheaf join TOKEN --endpoint gw2.example.net
  sudo sheaf join --yes --timeout 1h <token`,
	}
	f := cmd.Flags()
	f.StringVar(&c.endpoint, "endpoint", "", "dial the hub at `HOST[:PORT]` instead of the token's address, now and later")
	f.StringVar(&c.suffix, "suffix", "", "with a token for several sites, end this site's name in `TEXT` instead of a number")
	f.Var(cli.Duration(&c.timeout, defaultTimeout), "timeout", "maximum time to try to enrol, and then to check the path")
	f.BoolVarP(&c.yes, "yes", "y", false, yesUsage)
	c.bind(cmd, host, c.run)
	return cmd
}

func (c *joinCommand) run(cmd *cobra.Command, args []string) error {
	if c.timeout <= 0 {
		return cli.UsageError(cmd, fmt.Errorf("--timeout %v: expected more than 0", c.timeout))
	}
	token, err := readToken(cmd, args)
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("endpoint") {
		if c.endpoint, err = overrideEndpoint(token.Endpoint, c.endpoint); err != nil {
			return cli.UsageError(cmd, err)
		}
	}
	grant, err := c.enrol(cmd, token)
	if errors.Is(err, engine.ErrHubUnreachable) {
		cli.PrintError(cmd.ErrOrStderr(), fmt.Errorf("%s; check that the hub is running and its port is open for UDP or TCP, then repeat the command", display.OneLine(err.Error())))
		return cli.ExitCode(cli.ExitFailing)
	} else if err != nil {
		return suggestRoot(err)
	}
	w := cmd.OutOrStdout()
	g := hostsetup.Gateway{Config: c.config, LANs: grant.Subnets, Remote: grant.Routes, Changed: c.changed}
	started, err := c.host.Prepare(cmd.Context(), g, consent(cmd, c.yes), w)
	if err != nil {
		return err
	}
	fmt.Fprint(w, "\nChecking the path:\n")
	return doctor.CheckSite(cmd.Context(), doctor.Site{Config: c.config, Timeout: c.timeout, Started: started, Outdated: c.changed && !started, Brokers: grant.Brokers}, w)
}

func (c *joinCommand) enrol(cmd *cobra.Command, token engine.Token) (*engine.Grant, error) {
	ctx, cancel := context.WithTimeout(cmd.Context(), c.timeout)
	defer cancel()
	w := cmd.OutOrStdout()
	fmt.Fprintf(w, "Joining the hub at %s.\n", cmp.Or(c.endpoint, token.Endpoint))
	g, created, err := engine.Join(ctx, engine.JoinOptions{
		Token: token, Config: c.config, Endpoint: c.endpoint, Suffix: c.suffix, Attached: c.host.Attached, NoIPv6: c.host.LacksIPv6(),
		Retrying: func(err error) { fmt.Fprintln(cmd.ErrOrStderr(), "Trying again:", display.OneLine(err.Error())) },
		Updated: func(previous string, changes []string) {
			c.updated, c.changed = true, len(changes) > 0
			fmt.Fprintf(w, "Updated %s, and saved the previous file as %s.\n", c.config, previous)
			for _, change := range changes {
				fmt.Fprintf(w, "  %s\n", change)
			}
			fmt.Fprintln(w, "All other settings are kept.")
		},
	})
	if err != nil {
		return nil, err
	}
	if !c.updated {
		c.reportConfig(w, created)
	}
	fmt.Fprintf(w, "This site is %s, with the tunnel address %s. It sends %s through the tunnel.\n", g.Name, display.List(g.Addresses), display.List(g.Routes))
	if c.host.LacksIPv6() {
		fmt.Fprintln(w, "IPv6 is turned off on this host, so the tunnel carries only IPv4.")
	}
	for i, mapped := range g.Mapped {
		if mapped != g.Subnets[i] {
			fmt.Fprintf(w, "The hub sees %v as %v.\n", g.Subnets[i], mapped)
		}
	}
	if len(g.Brokers) > 0 {
		fmt.Fprintf(w, "Clients find the broker at %s.\n", display.List(g.Brokers))
	}
	return g, nil
}

// readToken takes the token from the arguments, into which a shell may have split it, or from
// standard input.
func readToken(cmd *cobra.Command, args []string) (engine.Token, error) {
	if text := strings.Join(args, ""); len(args) > 0 && text != "-" {
		return engine.ParseToken(text)
	}
	in := io.LimitReader(cmd.InOrStdin(), maxTokenInput+1)
	if isTerminal(cmd.InOrStdin()) {
		return promptToken(in, cmd.ErrOrStderr())
	}
	b, err := io.ReadAll(in)
	if len(b) > maxTokenInput {
		err = fmt.Errorf("it has more than %d bytes", maxTokenInput)
	}
	if err != nil {
		return engine.Token{}, fmt.Errorf("reading the token from standard input: %w", err)
	}
	return engine.ParseToken(string(usertext.Decode(b)))
}

// promptToken reads lines until they make up a token or one is empty, because a mail program
// may have wrapped the token.
func promptToken(in io.Reader, out io.Writer) (engine.Token, error) {
	fmt.Fprint(out, "Token: ")
	var text string
	for lines := bufio.NewScanner(in); lines.Scan() && lines.Text() != ""; {
		text += lines.Text()
		if token, err := engine.ParseToken(text); err == nil {
			return token, nil
		}
		fmt.Fprint(out, "Rest of the token, if any: ")
	}
	return engine.ParseToken(text)
}
