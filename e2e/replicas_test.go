//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"syscall"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// A replicaLab has one site, and two replicas that share /etc/sheaf, the peers and the invitations.
//
//	site 192.0.2.1 -- balancer 192.0.2.2 --+-- replica 10.3.0.10
//	                  broker   10.3.0.1    +-- replica 10.3.0.11
//
// The balancer sends the site's addresses 192.0.2.1 and 192.0.2.101 to the first and the second replica.
type replicaLab struct {
	*lab.Lab
	site, balancer *userhost.Host
	replicas       [2]*userhost.Host
	chain          lab.Chain
}

func newReplicaLab(t *testing.T, initFlags string) *replicaLab {
	l := new(replicaLab)
	l.site, l.balancer = installedGateways(t)
	l.Lab = l.site.Lab
	l.balancer.IP("link add lan0 type bridge", "addr add 10.3.0.1/24 dev lan0", "link set lan0 up")
	l.balancer.Sysctl("net.ipv4.ip_forward=1")
	l.balancer.Run("nft", `table ip balancer { chain before { type nat hook prerouting priority -100;
		ip daddr 192.0.2.2 dnat to ip saddr map { 192.0.2.1 : 10.3.0.10, 192.0.2.101 : 10.3.0.11 }; }; }`)
	l.chain = l.NewECDSAChain("broker.test")
	broker := &lab.Site{LAN: l.balancer.Node, Host4: netip.MustParseAddr("10.3.0.1"), Host6: netip.IPv6Loopback()}
	broker.StartMosquitto("listener 8883 10.3.0.1", "certfile "+l.chain.Certificate, "keyfile "+l.chain.Key)
	const nameBroker = "echo 10.3.0.1 broker.test >>/etc/hosts"
	for i := range l.replicas {
		h := userhost.New(l.Lab, fmt.Sprint("replica", i))
		l.replicas[i] = h
		h.IP(fmt.Sprintf("link add eth0 type veth peer name port%d netns %s", i, l.balancer.Namespace), "link set eth0 up",
			fmt.Sprintf("addr add 10.3.0.1%d/24 dev eth0", i), "route add default via 10.3.0.1")
		l.balancer.IP(fmt.Sprintf("link set port%d master lan0 up", i))
		h.Sh("install " + lab.Sheaf(t) + " /usr/bin/sheaf && " + nameBroker)
		h.Sh(fmt.Sprintf("for d in /etc/sheaf /var/lib/sheaf/{peers,invitations}; do mkdir -p $d %s$d && mount --bind %[1]s$d $d; done", l.Dir))
		if i == 0 {
			h.Sh("sheaf init --endpoint 192.0.2.2 --broker mqtt://broker.test " + initFlags)
		}
		h.Gateway = h.Start("exec sheaf up")
	}
	for _, h := range l.replicas {
		h.AwaitOutput("sheaf status", "one of 2 replicas")
	}
	l.site.Peer = l.replicas[0]
	l.site.IP("route add default via 192.0.2.2")
	l.site.Sh(nameBroker + " && sheaf join " + l.replicas[1].Sh("sheaf invite plant 2>/dev/null"))
	l.site.StartGateway("exec sheaf up")
	return l
}

// moveSite replaces the site's address, so that it reaches the other replica.
func (l *replicaLab) moveSite(to int) {
	l.site.IP("addr flush dev wan0", fmt.Sprintf("addr add 192.0.2.%d/24 dev wan0", 1+100*to), "route replace default via 192.0.2.2")
	l.site.Peer = l.replicas[to]
}

// The device has no keepalive and a generated identifier, so only its previous replica can cause its will.
func TestReplicaReleasesAMovedSite(t *testing.T) {
	lab.ParallelUnlimited(t)
	for name, flags := range map[string]string{"split": "--metered --userspace", "packets": "", "userspace": "--userspace"} {
		t.Run(name, func(t *testing.T) {
			l := newReplicaLab(t, flags)
			if name == "split" {
				l.site.AwaitSplit("plant")
			}
			observer := userhost.BrokerAccess{Host: l.balancer, From: "10.3.0.1", Broker: "10.3.0.1:1883"}.Connect("observer", nil)
			observer.SubscribeTo("state")
			connect := func() *lab.MQTTClient {
				access := userhost.BrokerAccess{Host: l.site, From: "10.99.0.2", Broker: "10.99.0.1:1883"}
				device := access.Connect("", func(o *mqtt.ClientOptions) { o.SetKeepAlive(0).SetWill("state", "will", 1, false) })
				device.Send("state", 1, "online")
				observer.Want("online")
				return device
			}
			device := connect()
			for _, to := range []int{1, 0} {
				began := time.Now()
				l.moveSite(to)
				device.Publish("reading", 1, false, "21.5")
				observer.Want("will")
				device.WantClosed()
				device = connect()
				t.Logf("the device was back after %v", time.Since(began))
				l.replicas[1-to].AwaitOutput("sheaf peer list", "(?s)plant +not here.*sees only its own sites")
			}
		})
	}
}

// Each command runs on the replica that the site does not use.
func TestReplicasFollowCommands(t *testing.T) {
	l := newReplicaLab(t, "--metered")
	first, second := l.replicas[0], l.replicas[1]
	second.WantOutput("sheaf set split.window=7s", "Not connected to this hub.*1 other replica.*exit 0")
	l.site.AwaitOutput("sheaf set", "split.window +7s")
	second.WantOutput("sheaf status", "state +not here")
	second.WantOutput("sheaf status --json", `"other_replicas": 1.*"state": "down"`)
	second.Sh(`sed -i 's/"7s"/"2s"/' /etc/sheaf/sheaf.toml && sheaf reload`)
	l.site.AwaitOutput("sheaf set", "split.window +2s")

	second.Sh("sheaf set adopt+=broker.test:8883" + l.chain.Flags())
	wantTLSAtSite := func() {
		l.site.AwaitOutput(echoMessage+"broker.test -p 8883 --cafile "+l.chain.Authority, "returned")
		device := l.site.Start("exec stdbuf -oL mosquitto_sub -d -t command -h broker.test -p 8883 --cafile " + l.chain.Authority)
		device.AwaitOutput("SUBACK")
		l.site.Peer.AwaitOutput("sheaf status", "decrypted at the site")
		device.Stop(syscall.SIGKILL)
	}
	wantTLSAtSite()

	second.Sh("sheaf rotate-key")
	first.AwaitOutput("sheaf status --json", second.Status().Fingerprint)
	second.WantOutput("sheaf rotate-key --finish", "old key was kept.*sees only its own sites.*exit 1")
	first.AwaitOutput("sheaf rotate-key --finish", "Deleted the old key")
	l.moveSite(1)
	second.AwaitOutput("sheaf peer list", "plant +up")
	wantTLSAtSite()

	first.Sh("sheaf peer remove plant")
	second.Gateway.AwaitOutput("peer removed")
}
