//go:build linux

package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/mqttclient"
)

// A sourceLab is a brokerLab whose broker has TLS, and belongs to the hub's host.
type sourceLab struct {
	*brokerLab
	// dial has the flags of mosquitto's clients.
	dial string
}

const adoptOnHub = "sheaf set adopt+=" + tlsBrokerOnHub

// adopt starts the broker on a host, and adopts it. The hub keeps its own address until its firewall is opened.
func (l *sourceLab) adopt(host *userhost.Host, hubSource string) {
	ca, caFile := certtest.NewCA(l.T, "CA"), l.Dir+"/ca.crt"
	certtest.WriteFile(l.T, caFile, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	leaf := certtest.Leaf{Hosts: []string{"gw.example.net"}, Until: time.Now().AddDate(1, 0, 0)}
	certificate, key := certtest.Write(l.T, l.Dir, "broker", ca.Issue(l.T, leaf))
	l.broker = startListeners(host, "listener 8883\nallow_anonymous true\ncertfile "+certificate+"\nkeyfile "+key+"\n")
	l.dial = "-h gw.example.net -p 8883 --cafile " + caFile

	out := l.hub.Enrol(adoptOnHub + " --certificate " + certificate + " --key " + key) // This pastes the printed rules.
	const change = adoptOnHub + " device_addresses=true"
	if !strings.Contains(out, "keeps its own address") || !strings.Contains(out, change) {
		l.T.Fatalf("set overlooks the firewall:\n%s", out)
	}
	l.awaitSource(l.dial, hubSource)
	if out := l.hub.Sh(change); strings.Contains(out, "Warning") {
		l.T.Errorf("the printed rules are not enough:\n%s", out)
	}
	l.awaitSource(l.dial, mappedDevice)
}

// wantOnlySiteTLS checks that no connection has taken a costlier way through the tunnel.
func (l *sourceLab) wantOnlySiteTLS() {
	l.T.Helper()
	if a := l.hub.Status().Adopted[0]; a.TLSAtSites == 0 || len(a.TLSAtHub)+len(a.TLSEncrypted) > 0 {
		l.T.Errorf("not all TLS has ended at the site: %+v", a)
	}
}

// wantResetAfterCrash checks that a restarted hub ends the connection that the broker still has. The device is stopped,
// so that it cannot take its session over.
func (l *sourceLab) wantResetAfterCrash() {
	l.T.Helper()
	subscriber := l.device.Start("exec stdbuf -oL mosquitto_sub -d -k 600 -t x -i listener " + l.dial)
	subscriber.AwaitOutput("Subscribed")
	l.OrFatal(subscriber.Cmd.Process.Signal(syscall.SIGSTOP))
	defer subscriber.Stop(syscall.SIGKILL)
	l.hub.Gateway.Stop(syscall.SIGKILL)
	l.hub.Gateway = nil
	l.hub.StartGateway("exec sheaf up")
	l.broker.AwaitOutput("Client listener ")
}

func TestBrokerSeesEachDevice(t *testing.T) {
	lab.ParallelUnlimited(t)
	t.Run("on the hub", testSourcesOnTheHub)
	t.Run("behind a NAT", func(t *testing.T) {
		l := &sourceLab{brokerLab: newBrokerLab(t, true)}
		l.join()
		l.adopt(l.hub, "172.31.0.5")
		l.wantOnlySiteTLS()
		l.wantResetAfterCrash()
	})
	t.Run("in a container", func(t *testing.T) {
		l := &sourceLab{brokerLab: newBrokerLab(t, false)}
		container := userhost.New(l.Lab, "container")
		addLAN(l.hub.Node, container.Node, "172.17.0.1", "172.17.0.2")
		l.hub.Run("nft", `table ip nat {
			chain published { iifname != lan0 tcp dport 8883 dnat to 172.17.0.2; }
			chain in { type nat hook prerouting priority -100; fib daddr type local jump published; }
			chain own { type nat hook output priority -100; fib daddr type local jump published; }
		}`)
		l.join()
		l.adopt(container, hubAddress)
		l.wantOnlySiteTLS()
		l.wantResetAfterCrash()
	})
}

func testSourcesOnTheHub(t *testing.T) {
	l := &sourceLab{brokerLab: newBrokerLab(t, false)}
	for i, h := range []*userhost.Host{l.site, l.hub} {
		h.IP(fmt.Sprintf("addr add 2001:db8::%d/64 dev wan0", i+1))
	}
	l.site.Sysctl("net.ipv6.conf.all.forwarding=1")
	l.site.IP("addr add fd00:1::1/64 dev lan0")
	l.device.IP("addr add fd00:1::10/64 dev eth0", "route add default via fd00:1::1", "addr add 10.1.0.11/24 dev eth0")
	l.hub.Sh("echo 2001:db8::2 gw.example.net >>/etc/hosts")
	l.join()
	l.hub.Sh("sheaf peer add-subnet plant fd00:1::/64")
	l.site.Sh("sheaf join --refresh")
	l.adopt(l.hub, hubAddress)
	l.awaitSource(l.dial+" -h 2001:db8::2 --insecure", "fd00:1::10")
	l.wantOnlySiteTLS()
	for range 2 { // The first run's handshakes must leave nothing in the tunnel.
		l.hub.WantOutput("sheaf doctor", "ok +broker [^\n]*TLS handshake.*no problems found")
	}

	// A source rule sends the broker's replies to the uplink, which no rule of the firewall shows. It names the site's
	// subnet, because the gateway overrides a wider rule.
	const rule = "from " + hubAddress + " to 10.128.0.0/24 lookup 100"
	l.hub.IP("route add default dev wan0 table 100", "rule add "+rule)
	l.hub.WantOutput("sheaf doctor", "warn +broker +device_addresses is on.*device_addresses=false")
	l.hub.IP("rule del " + rule)

	// A banned device falls back to the direct path, and its neighbour stays in the tunnel.
	l.hub.Sh("nft insert rule inet closed input ip saddr 10.128.0.11 reject")
	l.awaitSource(l.dial+" -A 10.1.0.11", siteAddress)
	l.device.Sh("mosquitto_pub -q 1 -t x -m x -i neighbour " + l.dial)
	l.broker.AwaitOutput("as neighbour")
	if all := newClient.FindAllStringSubmatch(l.broker.Log.String(), -1); all[len(all)-1][1] != mappedDevice {
		t.Errorf("the ban has moved the neighbour:\n%s", l.broker.Log.String())
	}

	l.hub.Sh(adoptOnHub + " device_addresses=false")
	l.awaitSource(l.dial, hubAddress)
	l.hub.Sh(adoptOnHub + " device_addresses=true split.enabled=false")
	l.site.AwaitOutput("sheaf status --json", `"off": true`)
	l.awaitSource(l.dial, hubAddress)
}

// The hub has memory for at most 192 devices. The others must get in too, without disturbing those.
func TestFullHubLeavesDevicesAnotherWay(t *testing.T) {
	l := &sourceLab{brokerLab: newBrokerLab(t, false)}
	l.hub.Sh(`printf '[memory]\nprocess = "24 MiB"\n' >>/etc/sheaf/sheaf.toml`)
	l.join()
	l.adopt(l.hub, hubAddress)
	devices := make([]net.Conn, 210)
	wantAnswer := func(i int, request []byte, want string) {
		t.Helper()
		devices[i].SetDeadline(time.Now().Add(lab.HangGuard))
		_, _ = devices[i].Write(request) // The read reports a broken connection.
		got := make([]byte, len(want))
		if _, err := io.ReadFull(devices[i], got); string(got) != want {
			t.Fatalf("device %d gets %q: %v", i, got, err)
		}
	}
	const connack, puback = "\x20\x02\x00\x00", "\x40\x02\x00\x01"
	for i := range devices {
		c, err := l.device.Dial(netip.MustParseAddr("10.1.0.10"))(t.Context(), "tcp", hubAddress+":8883")
		l.OrFatal(err)
		defer c.Close()
		devices[i] = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
		wantAnswer(i, mqttclient.ConnectPacket(fmt.Sprint("idle-", i), true, time.Hour), connack)
	}
	for i := range devices {
		wantAnswer(i, mqttclient.PublishPacket(1, "x", nil), puback)
	}
	const limit = "the hub has reached its memory limit"
	l.hub.WantOutput("sheaf status", limit)
	l.hub.WantOutput("sheaf doctor", "costlier way, because "+limit)
	l.hub.Gateway.AwaitOutput(limit)
}
