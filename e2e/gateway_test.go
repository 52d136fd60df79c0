package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"sheaf/engine"
)

// A programBuild is one build of the program. It is made once for all tests, unless a variable names it.
type programBuild struct {
	variable, tags string

	once      sync.Once
	dir, path string
	err       error
}

var (
	fullProgram = programBuild{variable: "E2E_SHEAF"}
	slimProgram = programBuild{variable: "E2E_SHEAF_SLIM", tags: "slim"}
)

// sheaf returns the path of the program.
func sheaf(t *testing.T) string { return fullProgram.get(t) }

// slimSheaf returns the path of the slim build.
func slimSheaf(t *testing.T) string { return slimProgram.get(t) }

func (b *programBuild) get(t *testing.T) string {
	b.once.Do(func() { b.err = b.build() })
	if b.err != nil {
		t.Fatal(b.err)
	}
	return b.path
}

func (b *programBuild) build() (err error) {
	b.path = os.Getenv(b.variable)
	if b.path != "" {
		return nil
	}
	b.dir, err = os.MkdirTemp("", namespaces+"bin")
	if err != nil {
		return err
	}
	if err := os.Chmod(b.dir, 0o755); err != nil { // Some gateways are not root.
		return err
	}
	b.path = filepath.Join(b.dir, "sheaf")
	_, err = download(exec.Command("go", "build", "-tags="+b.tags, "-o", b.path, "sheaf/tools/sheaf"))
	return err
}

// removeProgram removes the builds that the tests have made.
func removeProgram() {
	os.RemoveAll(fullProgram.dir)
	os.RemoveAll(slimProgram.dir)
}

// A gateway is the sheaf process of a site.
type gateway struct {
	site        *site
	config      string // config is the path of the configuration file.
	control     string // control is the path of the control socket.
	fingerprint string
	program     string   // program is the path of another build, or empty.
	nobody      bool     // nobody runs the gateway as the user nobody, who owns its files.
	env         []string // env holds extra environment variables as NAME=VALUE.
	cores       string   // cores lists the cores that it may use, as for taskset(1), or is empty.
	*process
}

// longQueue is a configuration line for tests that allow no drops during bursts of work. With
// the default queue time, a gateway drops packets if the machine stalls it for half a second.
const longQueue = "queue.time = '30s'\n"

// tunnelOptions are what tests vary in the configuration.
type tunnelOptions struct {
	outside6 bool   // outside6 makes the gateways connect over IPv6.
	offload  bool   // offload enables offloads on the TUN interfaces.
	top      string // top holds extra top-level lines for each file.
	program  string // program is the path of another build, or empty.
	mtu      int
	fallback string           // fallback sets what happens to packets while the gateway is down.
	subnets  bool             // subnets allows only the peers' LANs, without their tunnel addresses.
	endpoint string           // endpoint overrides the address that the clients' gateways dial.
	tables   map[*site]string // tables holds extra TOML tables for each site.
	ports    map[*site]string // ports replaces a site's [tun] table.
}

// tunnel starts all gateways and waits until all lanes are up. The broker's gateway listens, and the others
// dial it.
func (l *lab) tunnel(o tunnelOptions) []*gateway {
	l.t.Helper()
	gateways := l.configure(o)
	for _, g := range gateways {
		g.start()
	}
	l.waitUp(gateways...)
	return gateways
}

// configure makes keys and configuration files, in the order of the sites.
func (l *lab) configure(o tunnelOptions) []*gateway {
	l.t.Helper()
	var all []*gateway
	for _, s := range l.sites {
		g := &gateway{site: s, program: o.program, config: filepath.Join(l.dir, s.gw.name+".toml"), control: filepath.Join(l.dir, s.gw.name+".sock")}
		out, err := exec.Command(sheaf(l.t), "keygen", filepath.Join(l.dir, s.gw.name+".key")).Output()
		if err != nil {
			l.t.Fatalf("keygen: %v", err)
		}
		g.fingerprint = strings.TrimSpace(string(out))
		all = append(all, g)
	}
	broker := all[1]
	for i, g := range all {
		b := &strings.Builder{}
		s := g.site
		fmt.Fprintf(b, "key = %q\ncontrol = %q\nlog = \"debug\"\n%s\n", s.gw.name+".key", g.control, o.top)
		if g == broker {
			fmt.Fprintln(b, `listen = ":4747"`)
		}
		if ports, ok := o.ports[s]; ok {
			b.WriteString(ports)
		} else {
			o.device(b, s)
		}
		for j, p := range all {
			if i == j || g != broker && p != broker {
				continue
			}
			fmt.Fprintf(b, "[[peer]]\nname = %q\nfingerprint = %q\n", p.site.gw.name, p.fingerprint)
			if o.subnets {
				fmt.Fprintf(b, "allowed = [%q, %q]\n", p.site.net4, p.site.net6)
			} else {
				fmt.Fprintf(b, "allowed = [%q, %q, \"%s/32\", \"%s/128\"]\n", p.site.net4, p.site.net6, p.site.own4, p.site.own6)
			}
			if p == broker {
				outside := p.site.wan4.String()
				if o.outside6 {
					outside = "[" + p.site.wan6.String() + "]"
				}
				fmt.Fprintf(b, "endpoint = %q\n", cmp.Or(o.endpoint, outside+":4747"))
			}
		}
		b.WriteString(o.tables[s])
		if err := os.WriteFile(g.config, []byte(b.String()), 0o600); err != nil {
			l.t.Fatal(err)
		}
	}
	return all
}

// device writes the [tun] table of a site's gateway.
func (o *tunnelOptions) device(b *strings.Builder, s *site) {
	fmt.Fprintf(b, "[tun]\nname = \"sheaf0\"\naddress = [\"%s/24\", \"%s/64\"]\noffload = %v\n", s.own4, s.own6, o.offload)
	if o.fallback != "" {
		fmt.Fprintf(b, "fallback = %q\n", o.fallback)
	}
	if o.mtu > 0 {
		fmt.Fprintf(b, "mtu = %d\n", o.mtu)
	}
}

// start runs the program.
func (g *gateway) start() {
	t := g.site.gw.lab.t
	t.Helper()
	up := []string{cmp.Or(g.program, sheaf(t)), "up", "-c", g.config}
	if g.nobody {
		up = append(asNobody, up...)
	}
	if g.cores != "" {
		up = append([]string{"taskset", "--cpu-list", g.cores}, up...)
	}
	cmd := g.site.gw.command(up[0], up[1:]...)
	cmd.Env = append(os.Environ(), g.env...)
	g.process = launch(t, "sheaf on "+g.site.gw.name, cmd)
}

// nobody is the ID of Debian's unprivileged user and group.
const nobody = 65534

// asNobody is a command prefix that drops all privileges. It sets the parent-death signal again, because a
// change of user clears it (prctl(2)).
var asNobody = []string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--bounding-set=-all", "--inh-caps=-all", "--no-new-privs", "--pdeathsig=KILL"}

// kill ends the program without giving it a chance to tidy up.
func (g *gateway) kill() { g.end(syscall.SIGKILL) }

// terminate asks the program to end, as a service manager does.
func (g *gateway) terminate() {
	g.t.Helper()
	g.end(syscall.SIGTERM)
	if g.err != nil {
		g.t.Errorf("%s after SIGTERM: %v", g.name, g.err)
	}
}

// status fetches the gateway's status from its control socket.
func (g *gateway) status() (engine.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangGuard)
	defer cancel()
	return engine.NewClient(g.control).Status(ctx)
}

// mustStatus is like status, but fails the test on an error.
func (g *gateway) mustStatus() engine.Status {
	g.t.Helper()
	s, err := g.status()
	if err != nil {
		g.t.Fatalf("%s: %v", g.name, err)
	}
	return s
}

// waitUp waits until every lane of the gateways is up.
func (l *lab) waitUp(gateways ...*gateway) {
	l.t.Helper()
	eventually(l.t, hangGuard, func() string {
		for _, g := range gateways {
			if !g.running() {
				return g.name + " has ended"
			}
			s, err := g.status()
			if err != nil {
				return err.Error()
			}
			for _, p := range s.Peers {
				for _, lane := range p.Lanes {
					if !lane.Up {
						return fmt.Sprintf("%s: lane %s to %s is down: %s", g.name, lane.Class, p.Name, p.Error)
					}
				}
			}
		}
		return ""
	})
}

// wantNothingLost fails the test if a gateway dropped or refused anything.
func wantNothingLost(t *testing.T, gateways ...*gateway) {
	t.Helper()
	for _, g := range gateways {
		s := g.mustStatus()
		for _, p := range s.Peers {
			if p.Refused > 0 {
				t.Errorf("%s: %d packets from %s refused", g.name, p.Refused, p.Name)
			}
			for _, lane := range p.Lanes {
				if lane.Dropped > 0 || lane.Epochs != 1 {
					t.Errorf("%s: lane %s to %s: %d dropped, %d epochs (%s)", g.name, lane.Class, p.Name, lane.Dropped, lane.Epochs, lane.Ended)
				}
			}
		}
	}
}
