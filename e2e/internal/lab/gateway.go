//go:build linux

package lab

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/internal/testbed/supervisor"
)

// A Gateway is the sheaf process of a site.
type Gateway struct {
	Site         *Site
	Config       string // Config is the path of the configuration file.
	Control      string // Control is the path of the control socket.
	Fingerprint  string
	Program      string   // Program is the path of another build, or empty.
	Unprivileged bool     // Unprivileged runs the gateway as the user nobody, who owns its files.
	Env          []string // Env holds extra environment variables as NAME=VALUE.
	Cores        string   // Cores lists the cores that it may use, as for taskset(1), or is empty.
	// Store stands in for systemd's store of file descriptors. It may be nil.
	Store *supervisor.Store
	*Process
}

// LongQueue is a configuration line for tests that allow no drops during bursts of work. With
// the default queue time, a gateway drops packets if the machine stalls it for half a second.
const LongQueue = "queue.time = '30s'\n"

// TunnelOptions are what tests vary in the configuration.
type TunnelOptions struct {
	OverIPv6 bool   // OverIPv6 makes the gateways connect over IPv6.
	Offload  bool   // Offload enables offloads on the TUN interfaces.
	Top      string // Top holds extra top-level lines for each file.
	Program  string // Program is the path of another build, or empty.
	MTU      int
	Fallback string           // Fallback sets what happens to packets while the gateway is down.
	Subnets  bool             // Subnets allows only the peers' LANs, without their tunnel addresses.
	Endpoint string           // Endpoint overrides the address that the clients' gateways dial.
	Tables   map[*Site]string // Tables holds extra TOML tables for each site.
	Ports    map[*Site]string // Ports replaces a site's [tun] table.
}

// Tunnel starts all gateways and waits until all lanes are up. The broker's gateway listens, and the others
// dial it.
func (l *Lab) Tunnel(o TunnelOptions) []*Gateway {
	l.T.Helper()
	gateways := l.Configure(o)
	l.StartAll(gateways...)
	return gateways
}

// StartAll starts the gateways, and waits until all lanes are up. The broker's gateway starts first, because a site
// whose first attempt over QUIC goes unanswered may connect over TLS.
func (l *Lab) StartAll(gateways ...*Gateway) {
	l.T.Helper()
	for _, g := range gateways {
		if g.Site == l.Broker() {
			g.Start()
			g.AwaitControlSocket()
		}
	}
	for _, g := range gateways {
		if g.Site != l.Broker() {
			g.Start()
		}
	}
	l.WaitUp(gateways...)
}

// Configure makes keys and configuration files, in the order of the sites.
func (l *Lab) Configure(o TunnelOptions) []*Gateway {
	l.T.Helper()
	var all []*Gateway
	for _, s := range l.Sites {
		g := &Gateway{
			Site:    s,
			Program: o.Program,
			Config:  filepath.Join(l.Dir, s.Router.Name+".toml"),
			Control: filepath.Join(l.Dir, s.Router.Name+".sock"),
		}
		out, err := exec.Command(Sheaf(l.T), "keygen", filepath.Join(l.Dir, s.Router.Name+".key")).Output()
		if err != nil {
			l.T.Fatalf("keygen: %v", err)
		}
		g.Fingerprint = strings.TrimSpace(string(out))
		all = append(all, g)
	}
	broker := all[1]
	for i, g := range all {
		b := &strings.Builder{}
		s := g.Site
		fmt.Fprintf(b, "key = %q\ncontrol = %q\nlog = \"debug\"\n%s\n", s.Router.Name+".key", g.Control, o.Top)
		if g == broker {
			fmt.Fprintln(b, `listen = ":4747"`)
		}
		if ports, ok := o.Ports[s]; ok {
			b.WriteString(ports)
		} else {
			o.writeTUN(b, s)
		}
		for j, p := range all {
			if i == j || (g != broker && p != broker) {
				continue
			}
			fmt.Fprintf(b, "[[peer]]\nname = %q\nfingerprint = %q\n", p.Site.Router.Name, p.Fingerprint)
			if o.Subnets {
				fmt.Fprintf(b, "allowed = [%q, %q]\n", p.Site.Net4, p.Site.Net6)
			} else {
				fmt.Fprintf(b, "allowed = [%q, %q, \"%s/32\", \"%s/128\"]\n",
					p.Site.Net4, p.Site.Net6, p.Site.Tunnel4, p.Site.Tunnel6)
			}
			if p == broker {
				outside := p.Site.WAN4.String()
				if o.OverIPv6 {
					outside = "[" + p.Site.WAN6.String() + "]"
				}
				fmt.Fprintf(b, "endpoint = %q\n", cmp.Or(o.Endpoint, outside+":4747"))
			}
		}
		b.WriteString(o.Tables[s])
		if err := os.WriteFile(g.Config, []byte(b.String()), 0o600); err != nil {
			l.T.Fatal(err)
		}
	}
	return all
}

// writeTUN writes the [tun] table of a site's gateway.
func (o *TunnelOptions) writeTUN(b *strings.Builder, s *Site) {
	fmt.Fprintf(b, "[tun]\nname = \"sheaf0\"\naddress = [\"%s/24\", \"%s/64\"]\noffload = %v\n",
		s.Tunnel4, s.Tunnel6, o.Offload)
	if o.Fallback != "" {
		fmt.Fprintf(b, "fallback = %q\n", o.Fallback)
	}
	if o.MTU > 0 {
		fmt.Fprintf(b, "mtu = %d\n", o.MTU)
	}
}

// Start runs the program.
func (g *Gateway) Start() {
	t := g.Site.Router.Lab.T
	t.Helper()
	up := []string{cmp.Or(g.Program, Sheaf(t)), "up", "-c", g.Config}
	if g.Unprivileged {
		up = append(asNobody, up...)
	}
	if g.Cores != "" {
		up = append([]string{"taskset", "--cpu-list", g.Cores}, up...)
	}
	cmd := g.Site.Router.Command(up[0], up[1:]...)
	cmd.Env = append(os.Environ(), g.Env...)
	if g.Store != nil {
		files, env := g.Store.Inheritance()
		cmd.ExtraFiles = files
		cmd.Env = append(cmd.Env, env...)
	}
	g.Process = Launch(t, "sheaf on "+g.Site.Router.Name, cmd)
}

// Nobody is the ID of Debian's unprivileged user and group.
const Nobody = 65534

// asNobody is a command prefix that drops all privileges. It sets the parent-death signal again, because a
// change of user clears it (prctl(2)).
var asNobody = []string{
	"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
	"--bounding-set=-all", "--inh-caps=-all", "--no-new-privs", "--pdeathsig=KILL",
}

// Kill ends the program without giving it a chance to tidy up.
func (g *Gateway) Kill() { g.Stop(syscall.SIGKILL) }

// Terminate asks the program to end, as a service manager does.
func (g *Gateway) Terminate() {
	g.T.Helper()
	g.stopCleanly(syscall.SIGTERM)
}

// Interrupt asks the program to end, as systemd does for a restart.
func (g *Gateway) Interrupt() {
	g.T.Helper()
	g.stopCleanly(syscall.SIGINT)
}

func (g *Gateway) stopCleanly(by syscall.Signal) {
	g.T.Helper()
	g.Stop(by)
	if g.Err != nil {
		g.T.Errorf("%s after the signal %q: %v", g.Name, by, g.Err)
	}
}

// Status fetches the gateway's status from its control socket.
func (g *Gateway) Status() (engine.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), HangGuard)
	defer cancel()
	return engine.NewClient(g.Control).Status(ctx)
}

// MustStatus is like Status, but fails the test on an error.
func (g *Gateway) MustStatus() engine.Status {
	g.T.Helper()
	s, err := g.Status()
	if err != nil {
		g.T.Fatalf("%s: asking for the status: %v", g.Name, err)
	}
	return s
}

// WaitUp waits until every lane of the gateways is up.
func (l *Lab) WaitUp(gateways ...*Gateway) {
	l.T.Helper()
	Eventually(l.T, HangGuard, func() string {
		for _, g := range gateways {
			if !g.Running() {
				return g.Name + " has ended"
			}
			s, err := g.Status()
			if err != nil {
				return err.Error()
			}
			for _, p := range s.Peers {
				for _, lane := range p.Lanes {
					if !lane.Up {
						return fmt.Sprintf("%s: lane %s to %s is down: %s", g.Name, lane.Class, p.Name, p.Error)
					}
				}
			}
		}
		return ""
	})
}

// WantNothingLost fails the test if a gateway dropped or refused anything.
func WantNothingLost(t *testing.T, gateways ...*Gateway) {
	t.Helper()
	for _, g := range gateways {
		s := g.MustStatus()
		for _, p := range s.Peers {
			if p.Refused > 0 {
				t.Errorf("%s: %d packets from %s refused", g.Name, p.Refused, p.Name)
			}
			for _, lane := range p.Lanes {
				if lane.Dropped > 0 || lane.Epochs != 1 {
					t.Errorf("%s: lane %s to %s: %d dropped, %d epochs (%s)",
						g.Name, lane.Class, p.Name, lane.Dropped, lane.Epochs, lane.Ended)
				}
			}
		}
	}
}

// LogGateways logs what the gateways count.
func LogGateways(t *testing.T, gateways ...*Gateway) {
	t.Helper()
	for _, g := range gateways {
		t.Logf("%s: %v of a processor, %d MB resident", g.Site.Router.Name, g.CPUTime(), g.Memory()>>20)
		for _, p := range g.MustStatus().Peers {
			for _, lane := range p.Lanes {
				flushes := map[string]uint64{}
				for why, n := range lane.Flushes {
					if n > 0 {
						flushes[why] = n
					}
				}
				t.Logf("%s to %s: %s flushes %v, verbatim %d",
					g.Site.Router.Name, p.Name, lane.Class, flushes, lane.Verbatim)
				if lane.TLS.Connections > 0 {
					t.Logf("%s to %s: %s TLS %+v", g.Site.Router.Name, p.Name, lane.Class, lane.TLS)
				}
			}
			t.Logf("%s to %s: sent %+v", g.Site.Router.Name, p.Name, p.Sent)
		}
	}
}

// EditAndReload applies pairs of old and new text to the gateway's configuration, and reloads it.
func (g *Gateway) EditAndReload(replace ...string) {
	g.T.Helper()
	text, err := os.ReadFile(g.Config)
	if err == nil {
		err = os.WriteFile(g.Config, []byte(strings.NewReplacer(replace...).Replace(string(text))), 0o600)
	}
	if err != nil {
		g.T.Fatal(err)
	}
	reloads := func() int { return strings.Count(g.Log.String(), "msg=reloaded") }
	before := reloads()
	_ = g.Cmd.Process.Signal(syscall.SIGHUP)
	Eventually(g.T, HangGuard, func() string { return MissingUnless(reloads() > before, g.Name+" has not reloaded") })
}

// ReplaceInConfig replaces a text in the configuration of a gateway, which need not run.
func (g *Gateway) ReplaceInConfig(old, with string) {
	t := g.Site.Router.Lab.T
	t.Helper()
	text, err := os.ReadFile(g.Config)
	if err == nil {
		err = os.WriteFile(g.Config, []byte(strings.Replace(string(text), old, with, 1)), 0o600)
	}
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("replacing %q: %v\n%s", old, err, text)
	}
}

// Sheaf runs a subcommand on the gateway's machine and returns its output.
func (g *Gateway) Sheaf(args ...string) (string, error) {
	g.T.Helper()
	return g.Site.Router.Try(Sheaf(g.T), args...)
}

// AwaitControlSocket waits until the gateway answers a request for its status.
func (g *Gateway) AwaitControlSocket() {
	Eventually(g.T, time.Minute, func() string {
		_, err := g.Status()
		return MissingUnless(err == nil, fmt.Sprint(g.Name, ": ", err))
	})
}
