//go:build !slim

package set

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"sheaf/internal/testbed/certtest"
	"sheaf/tools/sheaf/internal/clitest"
)

// udpPort is the only port at which a testHub has a UDP server.
const udpPort = 1700

// A testHub is a stopped hub at 172.31.0.5, with the public address 192.0.2.2 and the sites a and b.
type testHub struct {
	t         *testing.T
	dir, path string
	// listeners has the TLS settings at each address. Those without any do not speak TLS.
	listeners map[string]*tls.Config
	nat       map[netip.AddrPort]netip.AddrPort
	accepted  []string
	// ruleset is what nft lists. If it is "?", nft fails.
	ruleset string
	// sourceFault is the result of the test from the sites' addresses.
	sourceFault error
}

func newTestHub(t *testing.T) *testHub {
	h := &testHub{t: t, dir: t.TempDir(), listeners: map[string]*tls.Config{}}
	h.path = filepath.Join(h.dir, "sheaf.toml")
	clitest.NewKey(t, h.dir+"/key")
	clitest.Must(t, os.Mkdir(h.dir+"/peers", 0o700))
	clitest.WriteText(t, h.path, `key = "key"
listen = ":4747"
control = "off"
peers_dir = "peers"
[tun]
address = "10.99.0.1/24"
[enrol]
directory = "invitations"
endpoint = "192.0.2.2:4747"
pool = "10.99.0.0/24"
routes = "10.99.0.1"
`)
	for i, name := range []string{"a", "b"} {
		clitest.WriteText(t, h.dir+"/peers/"+name+".toml", fmt.Sprintf("fingerprint = %q\nallowed = ['10.99.0.%d']\n", clitest.NewKey(t, h.dir+"/"+name), i+2))
	}
	return h
}

func (h *testHub) lookup(_ context.Context, _, host string) (all []netip.Addr, _ error) {
	addresses := map[string]string{
		"mqtt.example.net": "192.0.2.3", "www.example.net": "192.0.2.3", "gw.example.net": "192.0.2.2", "self.example.net": "127.0.1.1",
		"office.example.net": "fd00::9 172.31.0.9", "carrier.example.net": "100.64.0.9", "both.example.net": "172.31.0.9 2001:db8::9",
	}[host]
	if addresses == "" {
		return nil, &net.DNSError{Err: "no answer", IsNotFound: host != "slow.example.net"}
	}
	for address := range strings.FieldsSeq(addresses) {
		all = append(all, netip.MustParseAddr(address))
	}
	return all, nil
}

// dial connects to a new listener on loopback.
func (h *testHub) dial(_ context.Context, _, address string) (net.Conn, error) {
	cfg, listens := h.listeners[address]
	if !listens {
		return nil, errors.New("connection refused")
	}
	h.accepted = append(h.accepted, address)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(h.t, err)
	go func() {
		defer l.Close()
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		if cfg != nil {
			_, _ = io.Copy(io.Discard, tls.Server(c, cfg))
		}
	}()
	return net.Dial("tcp", l.Addr().String())
}

// set runs the command, and returns its output.
func (h *testHub) set(line string, code int, wants ...string) string {
	h.t.Helper()
	root := &cobra.Command{Use: "sheaf"}
	root.AddCommand(newCommand(network{
		lookup: h.lookup, dial: h.dial, firewall: h.firewall(), trySources: h.trySources,
		alias: func(_ context.Context, host string) (string, error) {
			return strings.Replace(host, "iot.example.net", "a1-ats.iot.eu-west-1.amazonaws.com.", 1), nil
		},
		source:     func(net.Addr) netip.Addr { return netip.MustParseAddr("172.31.0.5") },
		natTargets: func(netip.AddrPort) map[netip.AddrPort]netip.AddrPort { return h.nat },
		servesUDP:  func(address netip.AddrPort) bool { return address.Port() == udpPort },
	}))
	h.accepted = nil
	got := clitest.Run(h.t, root, nil, slices.Concat([]string{"set", "-c", h.path}, strings.Fields(line))...)
	if got.Code != code {
		h.t.Fatalf("set %s gives %+v, want the exit code %v", line, got, code)
	}
	clitest.WantWords(h.t, got.Stdout+got.Stderr, wants...)
	return got.Stdout
}

func (h *testHub) files() string {
	copies, _ := filepath.Glob(h.dir + "/sheaf.certificates*/*")
	return fmt.Sprint(clitest.ReadText(h.t, h.path), clitest.ReadText(h.t, h.dir+"/peers/a.toml"), clitest.ReadText(h.t, h.dir+"/peers/b.toml"), copies)
}

func (h *testHub) flags(name string, c tls.Certificate) string {
	certificate, key := certtest.Write(h.t, h.dir, name, c)
	return " --certificate " + certificate + " --key " + key + " "
}

func TestCertificateLastsAsLongAsASiteAdoptsItsServer(t *testing.T) {
	const adopt = "adopt+=mqtts://MQTT.example.net"
	h, ca := newTestHub(t), certtest.NewCA(t, "CA")
	own := ca.Issue(t, certtest.Leaf{Hosts: []string{"mqtt.example.net"}})
	h.listeners["192.0.2.3:8883"] = &tls.Config{Certificates: []tls.Certificate{own}}
	h.set("--site a "+adopt, 0, "saves little", "sudo sheaf set --site a", "--certificate FILE --key FILE")
	h.set("--site a"+h.flags("own", own)+adopt, 0, "each site terminates TLS for mqtt.example.net:8883")
	if len(h.accepted) != 1 {
		t.Errorf("one check has made the connections %q", h.accepted)
	}
	if out := h.set("--site b "+adopt, 0); strings.Contains(out, "saves little") {
		t.Errorf("want no warning that the adoption saves little in:\n%s", out)
	}
	h.set("--site a adopt-=mqtt.example.net:8883", 0)
	clitest.WantWords(t, h.files(), "[[adoption]]", `private_key = "`+h.dir+`/own.key"`, "mqtt.example.net_8883.pem")
	for _, giveBack := range []string{"--site b adopt-=mqtt.example.net:8883", "adopt-=mqtt.example.net:8883", "--unset adopt"} {
		h.set(giveBack, 0, "forgotten its certificate")
		if files := h.files(); strings.Contains(files, "adoption") || strings.Contains(files, ".pem") {
			t.Errorf("%s leaves:\n%s", giveBack, files)
		}
		h.set(adopt+h.flags("own", own), 0)
	}
}

func TestBroadCertificateKeepsTerminationAtTheHub(t *testing.T) {
	const adopt, atSites = "adopt+=mqtt.example.net:8883", "each site terminates TLS"
	h, ca := newTestHub(t), certtest.NewCA(t, "CA")
	flagsFor := func(hosts ...string) string {
		own := ca.Issue(t, certtest.Leaf{Hosts: append(hosts, "mqtt.example.net")})
		h.listeners["192.0.2.3:8883"] = &tls.Config{Certificates: []tls.Certificate{own}}
		return h.flags("own", own)
	}
	h.set(flagsFor("192.0.2.3", "localhost", "127.0.0.1", "::1")+adopt, 0, atSites)
	for _, other := range []string{"*.example.net", "www.example.net", "192.0.2.4"} {
		h.set(flagsFor(other)+adopt, 0, "The hub terminates TLS", `also valid for "`+other+`"`, "crosses the link", "sudo sheaf set adopt+=mqtt.example.net:8883 sign=true -c ")
	}
	h.set(adopt+" sign=true", 0, atSites, `although the certificate is also valid for "192.0.2.4"`)
	h.set(flagsFor("*.example.net")+adopt, 0, atSites)
	clitest.WantWords(t, h.files(), "sign = true")
	h.set(flagsFor()+adopt+" sign=off", 0, "The hub terminates TLS", "--unset sign")
	clitest.WantWords(t, h.files(), "sign = false")
	h.set(adopt+" --unset sign", 0, atSites)
	if files := h.files(); strings.Contains(files, "sign =") {
		t.Errorf("want no key sign in the files:\n%s", files)
	}
}

func TestAdoptedAddressStandsForTheCertificatesOnlyName(t *testing.T) {
	h, ca := newTestHub(t), certtest.NewCA(t, "CA")
	for name, want := range map[string]string{"mqtt.example.net": "each site terminates TLS", "gw.example.net": "sign=true", "slow.example.net": "sign=true"} {
		own := ca.Issue(t, certtest.Leaf{Hosts: []string{name}})
		h.listeners["192.0.2.3:8883"] = &tls.Config{Certificates: []tls.Certificate{own}}
		h.set(h.flags("own", own)+"adopt+=192.0.2.3:8883", 0, want)
	}
}

func TestSetNamesTheAddressesAndWarnsOfPrivateOnes(t *testing.T) {
	h := newTestHub(t)
	for host, c := range map[string]struct {
		addresses []string
		warns     bool
	}{
		"mqtt.example.net":    {[]string{"192.0.2.3"}, false},
		"both.example.net":    {[]string{"172.31.0.9", "2001:db8::9"}, false},
		"office.example.net":  {[]string{"172.31.0.9", "fd00::9"}, true},
		"carrier.example.net": {[]string{"100.64.0.9"}, true},
		"172.31.0.9":          {nil, false},
	} {
		if out := h.set("adopt+="+host+":1883", 0, c.addresses...); strings.Contains(out, "only private addresses") != c.warns {
			t.Errorf("%s: want a warning of private addresses: %v, in:\n%s", host, c.warns, out)
		}
	}
}

// Without a common cipher suite, a listener sends the same alert as one for pre-shared keys.
func TestListenerThatShowsNoCertificateGetsNoAdviceOfOne(t *testing.T) {
	h := newTestHub(t)
	flags := h.listen(&tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256}})
	if out := h.set(adoptTLS, 0, "saves little", "pre-shared keys", "key log"); strings.Contains(out, "--certificate") {
		t.Errorf("want no advice of --certificate in:\n%s", out)
	}
	h.set(flags+adoptTLS, 2, "pre-shared keys", "without --certificate")
	h.listeners["192.0.2.3:8883"] = &tls.Config{} // This one does not know the server name.
	h.set("adopt+=192.0.2.3:8883", 0, brokerFlags)
}

// mosquitto completes the chain of its certfile from its cafile.
func TestBrokersOwnFileNeedsNoIntermediate(t *testing.T) {
	h, listener, root := newTestHub(t), new(tls.Config), newAuthority(t, "Root", nil)
	flags := h.listen(listener)
	presented := &listener.Certificates[0]
	presented.Certificate = append(presented.Certificate, newAuthority(t, "Intermediate", &root).Leaf.Raw)
	h.set(flags+adoptTLS, 0, "each site terminates TLS")
}

func TestWhatCannotBeAdoptedChangesNothing(t *testing.T) {
	h, ca := newTestHub(t), certtest.NewCA(t, "CA")
	leaf := certtest.Leaf{Hosts: []string{"mqtt.example.net"}}
	own, other := ca.Issue(t, leaf), ca.Issue(t, leaf)
	leaf.Until = time.Now().Add(-time.Minute)
	for port, cfg := range []*tls.Config{
		4: {Certificates: []tls.Certificate{other}}, 6: nil, 8883: {},
	} {
		if cfg != nil && cfg.Certificates == nil {
			cfg.Certificates = []tls.Certificate{own}
		}
		if cfg != nil || port == 6 {
			h.listeners[fmt.Sprint("192.0.2.3:", port)] = cfg
		}
	}
	const adopt = "adopt+=mqtt.example.net:"
	flags, before := h.flags("own", own), h.files()
	h.flags("other", other)
	for line, want := range map[string]string{
		adopt + "8883 sign=true":  "has no certificate",
		adopt + "8883 sign=maybe": "expected true or false",
		adopt + "8883 sign+=true": "apply only to",
		"sign=true":               "needs adopt+=",
		flags + adopt + "4":       "name the broker's own files",
		flags + adopt + "6":       "does not answer with TLS",
		flags + adopt + "7":       "cannot check the certificate",
		strings.Replace(flags, "own.key", "other.key", 1) + adopt + "8883":   "other.key does not match the certificate",
		strings.Replace(flags, "own.key", "missing.key", 1) + adopt + "8883": "missing.key",
		h.flags("expired", ca.Issue(t, leaf)) + adopt + "8883":               "expired",
		"--key own.key " + adopt + "8883":                                    "belong together",
		flags + "window=1s":                                                  "need adopt+=",
		adopt + "1700":                                                       "uses UDP",
		"adopt+=typo.example.net:1883":                                       "has no address",
		"adopt+=self.example.net:1883":                                       "/etc/hosts",
		"adopt+=iot.example.net:8883":                                        "AWS IoT Core",
	} {
		h.set("--site a "+line, 2, want)
		if after := h.files(); after != before {
			t.Fatalf("%s leaves:\n%s", line, after)
		}
	}
	h.set(adopt+"7 adopt+=slow.example.net:1883", 0, "cannot connect to mqtt.example.net:7", "the DNS does not answer",
		"only TCP can be adopted")

	h.listeners["192.0.2.3:1700"] = nil
	h.set(adopt+"1700", 0)
}

func TestUDPServerIsFoundByItsSocket(t *testing.T) {
	server, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	clitest.Must(t, err)
	address := server.LocalAddr().(*net.UDPAddr).AddrPort()
	if !servesUDP(address) {
		t.Errorf("the server at %v was not found", address)
	}
	server.Close()
	if servesUDP(address) {
		t.Errorf("the closed server at %v was found", address)
	}
}

func TestHubFindsTheDevicesListener(t *testing.T) {
	const public, private, inLAN = "192.0.2.2:1883", "172.31.0.5:1883", "172.31.0.9:1883"
	forwarding := func(to string) map[netip.AddrPort]netip.AddrPort {
		return map[netip.AddrPort]netip.AddrPort{netip.MustParseAddrPort("198.51.100.2:40000"): netip.MustParseAddrPort(to)}
	}
	for name, c := range map[string]struct {
		host      string
		listeners []string
		nat       map[netip.AddrPort]netip.AddrPort
		to        string
	}{
		"a 1:1 NAT":                       {"gw.example.net", []string{private}, nil, private},
		"a router that leads back inside": {"gw.example.net", []string{public, private}, nil, ""},
		"another host that is down":       {"mqtt.example.net", []string{private}, nil, ""},
		"the hub's own port forwarding":   {"gw.example.net", []string{public, private, inLAN}, forwarding(inLAN), inLAN},
		"forwarding to loopback":          {"gw.example.net", []string{private, "127.0.0.1:1883"}, forwarding("127.0.0.1:1883"), ""},
	} {
		h := newTestHub(t)
		h.nat = c.nat
		for _, address := range c.listeners {
			h.listeners[address] = nil
		}
		for range 2 {
			h.set("adopt+="+c.host+":1883", 0)
			_, to, _ := strings.Cut(clitest.ReadText(t, h.path), "\nto = ")
			if strings.Trim(to, "\"\n") != c.to {
				t.Errorf("%s: the hub connects to %q", name, to)
			}
		}
	}
}

func TestChangeOfAdoptionWarnsOfWills(t *testing.T) {
	h := newTestHub(t)
	h.listeners["192.0.2.2:1883"] = nil

	h.set("adopt+=192.0.2.2:1883", 0, "publishes the wills")
	h.set("adopt-=192.0.2.2:1883", 0, "publishes the wills")
}

func TestPrivateAddressNamesTheKeyForItsDirectPath(t *testing.T) {
	for host, isPrivate := range map[string]bool{
		"172.31.0.9": true, "100.64.0.9": true, "[fd00::9]": true, "both.example.net": true, "carrier.example.net": true,
		"100.128.0.9": false, "mqtt.example.net": false,
	} {
		out := newTestHub(t).set("adopt+="+host+":1883", 0)
		if got := strings.Contains(out, `fallback = "plain" under [tun]`); got != isPrivate {
			t.Errorf("adopting %s names the key: %v, want %v\n%s", host, got, isPrivate, out)
		}
	}
}
