// Package bridge implements sheaf bridge, which configures a site's mosquitto to store and forward.
package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

type command struct {
	*cobra.Command
	host                 *hostsetup.Host
	config               string
	install, remove, yes bool
	// given holds the values of the flags.
	given                            mosquitto.Recipe
	passwordFile, devicePasswordFile string
	listen                           []string
}

// New returns the subcommand.
func New() *cobra.Command { return newCommand(hostsetup.Local) }

func newCommand(host func() *hostsetup.Host) *cobra.Command {
	c := &command{}
	c.Command = &cobra.Command{
		Use:   "bridge [BROKER]",
		Short: "Make a site's mosquitto store and forward its messages",
		Long: `Print the configuration of a mosquitto at this site, which stores the devices' messages
and forwards them to the central broker. By default, the commands below cmd/SITE/ come in,
and all topics go out, except those that begin with $. To forward those too, name them, as
in --out '#' --out '$aws/#'.

BROKER is the central broker, as HOST[:PORT] or mqtts://HOST[:PORT]. You can leave it out
if the hub offers one MQTT broker. At a terminal, the command asks for the accounts.

At a site that has joined with --tls, a bridge that logs in with one of the site's
identities needs --certificate and --key. --install gives mosquitto a copy of them.

With --install, it writes the file, restarts mosquitto, and checks that the bridge delivers
and can save its queue. If mosquitto does not start, its earlier configuration is restored.
Unless mosquitto has listeners or access rules already, it gets a listener with a password
for the user "device", which clients on this host then need too. Other options in
mosquitto's own files stay in effect. Unless the bridge has TLS, it passes through the
gateway, which lets it use MQTT 5. If a long round trip would make the bridge slow, the
command names the limit on messages in flight that would do.

That listener serves loopback, and this host's addresses in the LANs that the site was
invited with. Without such LANs, it serves the private addresses of the interfaces that
have no default route. --listen names other addresses, or all with 0.0.0.0. --install sets
the sysctl ip_nonlocal_bind, so that mosquitto can start before a LAN has its address.

When you repeat the command, the queue is kept, and so are the values that you leave out.
It overwrites no file that it did not write, or that you have edited. It does not restart a
mosquitto that cannot save its queue.

With --remove, it deletes the file, the queue, and the session at the central broker. It asks
first if that would drop messages or leave the session behind.

The exit code is 0 on success, 1 if the file is installed but the bridge does not deliver,
and 2 after any other error.`,
		Example: `  sudo sheaf bridge --install
  sudo sheaf bridge 10.2.0.10 --install --out 'site/#' --in 'cmd/all/#'
  sudo sheaf bridge --install --user site --password-file hub.pw --device-password-file device.pw`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(_ *cobra.Command, args []string) error {
			c.host = host()
			return cli.SuggestRoot(c.run(strings.Join(args, "")))
		},
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&c.install, "install", false, "install the file, restart mosquitto and check the bridge")
	f.BoolVar(&c.remove, "remove", false, "remove the bridge, its queue and its session, and restart mosquitto")
	f.BoolVarP(&c.yes, "yes", "y", false, "with --remove, drop undelivered messages without asking")
	f.StringVar(&c.given.User, "user", "", "log in to the central broker as `NAME`")
	f.StringVar(&c.passwordFile, "password-file", "", "read the password for the central broker from `FILE`")
	f.StringVar(&c.devicePasswordFile, "device-password-file", "",
		"with --install, read the devices' password from `FILE`")
	f.StringSliceVar(&c.listen, "listen", nil,
		"serve the devices on this `ADDRESS` and on loopback; may be repeated (default: in the site's LANs)")
	f.StringVar(&c.given.ClientID, "client-id", "", "connect with this client `ID` (default: the site's name)")
	f.StringArrayVar(&c.given.Out, "out", nil, "forward only the topics that match `FILTER`; may be repeated")
	f.StringArrayVar(&c.given.In, "in", nil,
		"receive the topics that match `FILTER` instead, or none if it is empty; may be repeated")
	f.Var(cli.Size(&c.given.MaxSize, 0), "max-size",
		"largest packet that the central broker accepts (default: 2MB, or 128KiB for a managed broker)")
	f.StringVar(&c.given.CA, "broker-ca", "",
		"verify an mqtts broker with the CA in this PEM `FILE` (default: the public CAs)")
	f.StringVar(&c.given.Certificate, "certificate", "",
		"log in with the client certificate in `FILE`, through this site's TLS server or to an mqtts broker")
	f.StringVar(&c.given.Key, "key", "", "`FILE` with that certificate's private key")
	f.StringVarP(&c.config, "config", "c", cli.DefaultConfig(), "configuration `FILE`")
	return c.Command
}

func (c *command) run(broker string) error {
	if err := c.checkRemovalFlags(broker); err != nil {
		return cli.UsageError(c.Command, err)
	}
	if c.devicePasswordFile != "" && !c.install {
		return cli.UsageError(c.Command, errors.New("--device-password-file needs --install"))
	}
	if (c.given.Certificate == "") != (c.given.Key == "") {
		return cli.UsageError(c.Command, errors.New("expected both --certificate and --key"))
	}
	s, err := loadSite(c.Context(), c.config)
	if err != nil {
		return err
	}
	plan, err := c.host.PlanBridge(c.Context(), s.forwardedPorts())
	if err == nil && c.remove {
		return c.removeBridge(s, plan)
	}
	if err == nil && c.install {
		err = plan.Check()
	}
	if err != nil {
		return err
	}
	r, err := c.recipe(s, plan, broker)
	if err != nil {
		return err
	}
	if conflict := plan.Supersede(r); conflict != nil && c.install {
		return conflict
	} else if conflict != nil {
		c.warn("%v", conflict)
	}
	if r.Listen, err = c.listenAddresses(s, plan); err != nil {
		return err
	}
	if err := c.readAccount(&r); err != nil {
		return err
	}
	if err := r.Check(); err != nil {
		return err
	}
	if servers := c.host.Resolve(c.Context(), r.Address); len(servers) > 0 && !slices.ContainsFunc(servers, s.carries) {
		c.warn("%s is not known to be behind the hub, so the bridge may not use the tunnel", r.Address)
		c.warnOfQuota(r.Address)
	}
	c.adviseCertificate(s, r)
	for _, hazard := range plan.Hazards() {
		c.warn("%s; %s", hazard.Problem, hazard.Repair)
	}
	if c.install {
		return c.installRecipe(s, plan, r)
	}
	c.warnOfLimits(r, plan.Setting)
	return c.print(r.Render(plan.Setting), r.Password != "")
}

// warnOfQuota says what a bridge risks if it dials a managed broker itself, so that no hub paces its messages.
func (c *command) warnOfQuota(address string) {
	host, _, _ := net.SplitHostPort(address) // The recipe's address is valid.
	if rate := brokeraddr.PublishRate(host); rate > 0 {
		c.warn("%s takes %d messages a second, so a backlog can lose messages unless the hub makes the connection; see docs/cloud.md",
			brokeraddr.Provider(host), rate)
	}
}

// warnOfLimits says what a bridge cannot do with this host's mosquitto.
func (c *command) warnOfLimits(r mosquitto.Recipe, s mosquitto.Setting) {
	const upgrade = "install 2.0.13 or a later 2.0 release, and repeat this command"
	switch {
	case r.SendsSingly(s):
		c.warn("with mosquitto %v and a managed broker, the bridge sends one message at a time, devices cannot use QoS 2, "+
			"and the broker must permit retained messages on %s; for a lower bill, %s",
			s.Release, r.StateTopic(), upgrade)
	case r.OutrunsQuota(s):
		c.warn("mosquitto %v sends a backlog faster than a managed broker may accept it; %s", s.Release, upgrade)
	case r.CanStall(s):
		c.warn("mosquitto %v stalls once it has max_inflight_messages retained messages; remove that option, or %s",
			s.Release, upgrade)
	}
	if r.BlocksOnLargeCommand(s) {
		c.warn("one command above mosquitto's own max_packet_size would block the bridge; remove that option, and repeat this command")
	}
}

func (c *command) warn(format string, args ...any) {
	c.PrintErrln("sheaf: warning:", display.OneLine(fmt.Sprintf(format, args...)))
}

// recipe returns the previous recipe with the site's current facts and the flags.
func (c *command) recipe(s *site, plan *hostsetup.BridgePlan, argument string) (mosquitto.Recipe, error) {
	r := plan.Previous
	previous := broker{address: r.Address, tls: r.TLS}
	b, err := s.broker(argument, previous, c.given.Certificate != "")
	if err != nil {
		return r, err
	}
	isSameBroker := s.isSameBroker(b, previous)
	if !isSameBroker { // These belong to the previous broker.
		r.User = ""
		r.Password = ""
		r.CA = ""
		r.Certificate = ""
		r.Key = ""
		r.MaxSize = 0
		r.Refused = mosquitto.Refusals{}
		r.GetsDuplicates = false
	}
	if b, err = s.route(b, cmp.Or(c.given.Certificate, r.Certificate) != ""); err != nil {
		return r, err
	}
	r.Site = s.facts.Name
	r.Address = b.address
	r.TLS = b.tls
	r.IsLocalTLS = b.localChain != ""
	r.Managed = b.managed
	if err := c.addCertificates(&r, b, plan); err != nil {
		return r, err
	}
	r.ClientID = cmp.Or(c.given.ClientID, r.ClientID)
	r.MaxSize = cmp.Or(c.given.MaxSize, r.MaxSize)
	c.applyTopics(&r, plan.Previous, isSameBroker)
	if r.Identifier() == "" {
		return r, fmt.Errorf(
			"%s does not say what the hub calls this site; add --client-id with a name that no other site has",
			c.config)
	}
	return r, r.Check()
}

// print writes the file to standard output. If it holds a password and goes to a file,
// other users lose their access to that.
func (c *command) print(text string, hasPassword bool) error {
	out := display.Raw(c.OutOrStdout()) // An escape would change a value, and the values have no control characters.
	if f, isFile := out.(*os.File); isFile && hasPassword {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && system.Grants(info, 0o007) {
			if err := f.Chmod(info.Mode() &^ 0o007); err != nil {
				return fmt.Errorf("all users could read the password in the output: %w", err)
			}
			c.warn("the output holds a password, so only its owner and group can now read it; give it mosquitto's group")
		}
	}
	_, err := io.WriteString(out, text)
	return err
}
