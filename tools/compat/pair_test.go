package compat

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"sheaf/internal/testbed/logtest"
	"sheaf/internal/testbed/porttest"
)

// A pair holds the files and addresses of two gateways on loopback. Any build can run either one.
//
//	clients -> site ==tunnel==> hub -> echo server
type pair struct {
	dir           string
	entry         string // entry is where clients connect to the site.
	server        string // server is where the hub passes them on to.
	metrics, page string // The hub serves these addresses.

	listen, siteFingerprint string
	// launcher, if it is set, is a command that runs the gateways.
	launcher []string
}

const siteConfig = `key = "site.key"
control = "site.sock"
carrier = [%q]
address = "10.99.0.1"
peer = [{ name = "hub", fingerprint = %q, endpoint = %q, allowed = "10.2.0.0/24" }]
forward = [{ from = "tcp:%s", to = "10.2.0.10:1883" }]
`

const hubConfig = `key = "hub.key"
control = "hub.sock"
carrier = [%q]
peer = [{ name = "site", fingerprint = %q, allowed = "10.99.0.1" }]
listen = %q
metrics = %q
terminate = { prefixes = ["10.2.0.10", "10.2.0.11"], map = { "10.2.0.10:1883" = %q } }
`

// hubFeatures turns on everything that adds metrics or status fields.
const hubFeatures = `http = %q
http_token_file = "http_token_file"
price = "4 EUR/GB"
budget = "1 GB/month"
month_file = "month"
vm = { address = "10.7.0.1/24", port = [{ name = "nic", at = "stream:nic" }, { name = "vsock", at = "vhost-user-vsock:vsock", cid = 3 }] }
tls = [
  { server = ["10.2.0.10:8883"], keylog = "keylog" },
  { server = ["10.2.0.11:8883"], to = %q, certificate = "certificate", private_key = "private_key" },
]
`

// newPair writes configurations that old understands. Each of the two builds creates one key.
func newPair(t *testing.T, old, next *build, transport string) *pair {
	p := &pair{dir: t.TempDir(), entry: porttest.Free(t), metrics: porttest.Free(t), page: porttest.Free(t), listen: porttest.Free(t)}
	p.siteFingerprint = next.keygen(t, p.path("site.key"))
	p.server = echoServer(t, nil)
	writeFile(t, p.dir, "site.toml", fmt.Sprintf(siteConfig, transport, old.keygen(t, p.path("hub.key")), p.listen, p.entry))
	hub := fmt.Sprintf(hubConfig, transport, p.siteFingerprint, p.listen, p.metrics, p.server)
	if transport != "plain" {
		writeCredentials(t, p.dir)
		writeFile(t, p.dir, "keylog", "")
		hub += fmt.Sprintf(hubFeatures, p.page, p.server)
	}
	writeFile(t, p.dir, "hub.toml", hub)
	return p
}

func (p *pair) path(name string) string { return filepath.Join(p.dir, name) }

// edit replaces text in the configuration of the "hub" or the "site".
func (p *pair) edit(t *testing.T, role, from, to string) {
	text := readFile(t, p.path(role+".toml"))
	if !strings.Contains(text, from) {
		t.Fatalf("the configuration of the %s does not contain %q", role, from)
	}
	writeFile(t, p.dir, role+".toml", strings.Replace(text, from, to, 1))
}

// extend appends text to the configuration of the "hub" or the "site".
func (p *pair) extend(t *testing.T, role, text string) {
	writeFile(t, p.dir, role+".toml", readFile(t, p.path(role+".toml"))+text)
}

// A gateway is a running "sheaf up".
type gateway struct {
	*build
	control string
	log     logtest.Buffer
	exited  chan struct{}
	stop    func() // stop shuts the gateway down and waits for it.
}

// status holds the fields of "sheaf status --json" that the checks read.
type status struct {
	Listen        string
	OtherReplicas int `json:"other_replicas"`

	Peers []struct {
		Up    bool
		Error string
		Lanes []struct{ TLS struct{ Records uint64 } }
		Split struct {
			Active        bool
			Why           string
			Opened        uint64
			PingsAnswered uint64 `json:"pings_answered"`
		}
		Allowed  []string
		Settings settings
	}
	Settings settings
	Month    struct {
		Bytes    uint64
		Previous struct{ Bytes uint64 }
	}
	Saved struct {
		Month struct {
			Name  string
			Since string
			Plain uint64 `json:"bytes_plain"`
			Link  uint64 `json:"bytes_link"`
		}
	}
}

type settings struct{ State, ID, Why string }

// start runs the "hub" or the "site" and waits until it answers on its control socket.
func (p *pair) start(t *testing.T, b *build, role string) *gateway {
	return p.startAt(t, b, role, p.path(role+".sock"))
}

// startAt is start for a gateway with the given control socket.
func (p *pair) startAt(t *testing.T, b *build, role, control string) *gateway {
	g := &gateway{build: b, control: control, exited: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	g.stop = func() { cancel(); <-g.exited }
	command := slices.Concat(p.launcher, b.commandLine("up", "--config", p.path(role+".toml")))
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stderr, cmd.WaitDelay = &g.log, hangGuard
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	must(t, cmd.Start())
	go func() { cmd.Wait(); close(g.exited) }()
	t.Cleanup(g.stop)
	g.status(t)
	return g
}

func (g *gateway) status(t *testing.T) status { return g.await(t, func(status) bool { return true }) }

// await returns the first status for which done is true.
func (g *gateway) await(t *testing.T, done func(status) bool) status {
	for deadline := time.After(hangGuard); ; {
		var s status
		out, err := g.sheaf("status", "--json", "--control", g.control)
		if json.Unmarshal([]byte(out), &s) == nil && len(s.Peers) > 0 && done(s) {
			return s
		}
		select {
		case <-g.exited:
			t.Fatalf("the gateway exited:\n%s", g.log.String())
		case <-deadline:
			t.Fatalf("gave up waiting: %+v, %v\n%s", s, err, g.log.String())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// connect starts the site of a running hub and sends traffic through both.
func (p *pair) connect(t *testing.T, b *build) (*gateway, error) {
	site := p.start(t, b, "site")
	if err := site.awaitPeer(t); err != nil {
		return site, err
	}
	return site, exchange(p.entry)
}

// awaitPeer waits until a site's peer is up and its clients can connect. It fails as soon as the two versions
// are reported not to match.
func (g *gateway) awaitPeer(t *testing.T) error {
	peer := g.await(t, func(s status) bool { return s.Peers[0].Up || mismatch.MatchString(s.Peers[0].Error) }).Peers[0]
	if !peer.Up {
		return errors.New(peer.Error)
	}
	g.awaitEntry(t)
	return nil
}

// awaitSplit waits until a site's clients can connect in split mode.
func (g *gateway) awaitSplit(t *testing.T) {
	g.await(t, func(s status) bool { return s.Peers[0].Up && s.Peers[0].Split.Active })
	g.awaitEntry(t)
}

// awaitEntry waits until a site listens for clients. A [[forward]] table opens its port only when a probe
// has reached the server, which is some time after the peer has come up.
func (g *gateway) awaitEntry(t *testing.T) {
	g.await(t, func(status) bool { return entryOpened.MatchString(g.log.String()) })
}

// entryOpened matches what a gateway logs when it has opened that port.
var entryOpened = regexp.MustCompile(`server (is reachable|answers)`)

var mismatch = regexp.MustCompile(`version|protocol`)

// echoServer returns the address of a server that sends back what it gets. secured may be nil.
func echoServer(t *testing.T, secured *tls.Config) string {
	return server(t, secured, func(c net.Conn) { io.Copy(c, c) })
}

// server returns the address of a server that calls serve for each connection. secured may be nil.
func server(t *testing.T, secured *tls.Config, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	if secured != nil {
		l = tls.NewListener(l, secured)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { serve(c); c.Close() }()
		}
	}()
	return l.Addr().String()
}

// exchangeConnections is the number of connections that exchange opens.
const exchangeConnections = 12

// exchange sends MQTT messages to the echo server and checks that they return unchanged. They
// are first sparse, then similar on many connections at once, and finally large and random.
func exchange(address string) error {
	var readings [][]byte
	for i := range 10 {
		readings = append(readings, fmt.Appendf(nil, `{"sequence":%d,"celsius":21.%d}`, i, i*7))
	}
	large := make([]byte, 100_000)
	rand.Read(large)
	if err := publish(address, readings...); err != nil {
		return err
	}
	var clients errgroup.Group
	for range exchangeConnections - 2 {
		clients.Go(func() error { return publish(address, readings...) })
	}
	return errors.Join(clients.Wait(), publish(address, large))
}

func publish(address string, payloads ...[]byte) error {
	c, err := net.DialTimeout("tcp", address, hangGuard)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(hangGuard))
	for _, payload := range payloads {
		if err := echo(c, payload); err != nil {
			return err
		}
	}
	return nil
}

// echo sends one MQTT message and checks that it returns unchanged.
func echo(c io.ReadWriter, payload []byte) error {
	const typePublish, topic = 0x30, "\x00\x07plant/1"
	sent := slices.Concat(binary.AppendUvarint([]byte{typePublish}, uint64(len(topic)+len(payload))), []byte(topic), payload)
	if _, err := c.Write(sent); err != nil {
		return err
	}
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(c, got); err != nil {
		return err
	}
	if !bytes.Equal(got, sent) {
		return errors.New("a message was changed")
	}
	return nil
}
