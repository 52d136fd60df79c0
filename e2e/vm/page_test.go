//go:build linux

package vm

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// A pageLab has the hosts of docs/vm.md. For comparison, each guest has a second NIC that the site's kernel routes.
//
//	guests 10.1.7.0/24 --- ports ---+
//	       10.9.N.2 ------ TAP ---- site 192.0.2.1 ~~~ hub 192.0.2.2 --- broker 10.2.0.10
//	device 192.168.1.10 ------------+
type pageLab struct {
	*lab.Lab
	site, hub *userhost.Host
	guests    []*stockGuest
	publisher *lab.MQTTClient
	// blocks holds the page's blocks of commands that have not been run yet.
	blocks [][]string
}

const (
	guestsPage   = "docs/vm.md"
	brokerName   = "broker.example.net"
	firstMessage = "through the tunnel\n"
)

var (
	commandBlock = regexp.MustCompile("(?ms)^```sh\n(?:# on (.*?)\n)?(.*?)^```$")
	pageCommand  = regexp.MustCompile(`.*<<EOF\n(?s:.*?)\nEOF|.+`)
	qemuLine     = regexp.MustCompile(`(?m)^-.*`)
)

// TestStockGuestsFollowThePage runs every block of commands in docs/vm.md, with two guests behind a metered hub.
func TestStockGuestsFollowThePage(t *testing.T) {
	lab.Parallel(t)
	l := newPageLab(t)
	l.follow(l.hub, l.nextBlock("the hub"))
	l.follow(l.site, l.nextBlock("the site"))
	l.site.AwaitSplit("plant-7")
	l.bootGuests(l.nextBlock("the site"))
	echo := strings.TrimSpace(l.nextBlock("a guest"))
	l.wantEcho(echo)
	l.site.WantOutput("sysctl -n net.ipv4.ip_forward", "^0\n")
	l.site.WantOutput("sheaf doctor", "no problems found.*exit 0")
	l.follow(l.site, l.nextBlock("the site"))
	l.follow(l.site, l.nextBlock("the site"))

	l.subscribe(brokerName, "command", 1)
	l.checkRefresh()
	l.checkPause()
	l.checkRestart()
	l.compareFanOuts()
	l.checkIsolation()
	l.wantEcho(echo)
	if len(l.blocks) > 0 {
		t.Errorf("these commands were not run: %q", l.blocks)
	}
}

// TestJoinedSiteAddsGuests begins with a token that has only the site's LAN.
func TestJoinedSiteAddsGuests(t *testing.T) {
	lab.Parallel(t)
	l := newPageLab(t)
	l.hub.Enrol("sheaf invite plant-7 --subnet 192.168.1.0/24")
	l.site.WantOutput("sheaf join --vm "+l.hub.Token, "has joined as plant-7.*peer add-subnet plant-7.*exit 2")
	l.site.StartGateway("sheaf up")
	l.site.WantOutput("sheaf port add meter-1", "sheaf join --vm.*exit 2")
	l.hub.Enrol("sheaf peer add-subnet plant-7 10.1.7.0/24")
	l.site.WantOutput("sheaf join --vm --yes", "Updated.*addresses in 10.1.7.0/24.*start it again.*exit 0")
	l.site.StartGateway("sheaf up")
	l.site.Sh("sheaf port add meter-1")
	l.site.WantOutput("sheaf join --vm --yes", "unchanged.*keeps running.*exit 0")
	l.site.WantOutput("sheaf port list", "meter-1")
	l.site.LAN.WantOutput("mosquitto_rr -W 60 -h 10.2.0.10 -t a -e a -m returned", "returned")
}

// newPageLab returns a running hub and broker, and a site that has only a local DNS server.
func newPageLab(t *testing.T) *pageLab {
	l := &pageLab{Lab: lab.New(t, 0), blocks: commandBlock.FindAllStringSubmatch(lab.RepositoryFile(t, guestsPage), -1)}
	l.RequireProgram("sudo", "sudo")
	l.site, l.hub = userhost.NewGateways(l.Lab)
	for h, network := range map[*userhost.Host]string{l.site: "192.168.1", l.hub: "10.2.0"} {
		h.LAN = userhost.New(l.Lab, h.Name+"-lan")
		h.IP("link add lan0 type veth peer name eth0 netns "+h.LAN.Namespace, "link set lan0 up", "addr add "+network+".1/24 dev lan0")
		h.LAN.IP("link set eth0 up", "addr add "+network+".10/24 dev eth0", "route add default via "+network+".1")
		h.DisableOffloads("wan0")
		h.Sh("install " + lab.Sheaf(t) + " /usr/bin/sheaf && rm -f /etc/resolv.conf && echo nameserver 127.0.0.1 >/etc/resolv.conf")
	}
	l.site.Start("exec dnsmasq -d -C /dev/null -R -z -a 127.0.0.1 --local=/example.net/ --host-record=" + brokerName + ",10.2.0.10").AwaitOutput("started")
	broker := &lab.Site{LAN: l.hub.LAN.Node, Host4: netip.MustParseAddr("10.2.0.10"), Host6: netip.IPv6Loopback()}
	l.publisher = broker.LAN.ConnectMQTT("publisher", broker.Host4, broker.StartMosquitto(), nil)
	l.follow(l.hub, "sheaf init --metered --endpoint gw.example.net --subnet 10.2.0.0/24 --yes\nsheaf up")
	return l
}

// nextBlock returns the page's next commands, which must be for the given host.
func (l *pageLab) nextBlock(host string) string {
	l.T.Helper()
	if len(l.blocks) == 0 || l.blocks[0][1] != host {
		l.T.Fatalf("%s does not continue on %s: %q", guestsPage, host, l.blocks)
	}
	block := l.blocks[0][2]
	l.blocks = l.blocks[1:]
	return block
}

func (l *pageLab) follow(h *userhost.Host, block string) (output string) {
	for _, line := range pageCommand.FindAllString(block, -1) {
		line, _, _ = strings.Cut(line, "    # ")
		printed := h.Follow(line)
		l.T.Logf("%s$ %s\n%.1000s", h.Name, line, printed)
		output += printed
	}
	return output
}

// bootGuests adds a port for each guest, and starts QEMU with the printed arguments.
func (l *pageLab) bootGuests(addPort string) {
	image := stockImage(l.Lab)
	for n := range 2 {
		name := fmt.Sprint("meter-", n+1)
		printed := qemuLine.FindString(l.follow(l.site, strings.ReplaceAll(addPort, "meter-1", name)))
		plainNIC := nic{kind: "tap", path: tapName(n), mac: guestID{1, n}.mac(device)}.arguments(1)
		l.guests = append(l.guests, startStockGuest(l.site, image, name, printed+" "+strings.Join(plainNIC, " ")))
	}
	for _, g := range l.guests {
		g.AwaitOutputCount("has booted", 1, bootLimit)
	}
}

func (l *pageLab) wantEcho(command string) {
	for _, g := range l.guests {
		if got := g.sh(command); !strings.Contains(got, firstMessage) {
			l.T.Errorf("%s: got %q", command, got)
		}
	}
}

// retain publishes a message that also reaches a subscriber that connects later.
func (l *pageLab) retain(topic, message string) {
	l.hub.LAN.Run("mosquitto_pub", "-h", "10.2.0.10", "-q", "1", "-r", "-t", topic, "-m", message)
}

// await waits until each guest has printed a message n times.
func (l *pageLab) await(message string, n int) {
	l.T.Helper()
	for _, g := range l.guests {
		g.AwaitOutputCount(message, n, askLimit)
	}
}

// subscribe starts n subscribers in each guest. They send nothing after their subscription, not even a ping.
func (l *pageLab) subscribe(broker, topic string, n int) {
	greeting := "subscribed to " + topic
	l.retain(topic, greeting)
	for _, g := range l.guests {
		g.sh(fmt.Sprintf("for i in $(seq %d); do mosquitto_sub -h %s -k 3600 -t %s & done", n, broker, topic))
	}
	l.await(greeting, n)
}

func (l *pageLab) checkRefresh() {
	l.site.Sh("sheaf port add unsaved")
	l.site.WantOutput("sheaf join --refresh --yes", "unchanged.*keeps running.*exit 0")
	l.site.Sh("sheaf port remove unsaved")
	l.publisher.Send("command", 1, "after the refresh")
	l.await("after the refresh", 1)
}

// checkPause checks that a paused guest does not hold up the other, and loses nothing.
func (l *pageLab) checkPause() {
	const message, count = "during the pause", 5
	l.guests[0].control("stop", "STOP")
	for n := range count {
		l.publisher.Send("command", 1, message)
		l.guests[1].AwaitOutputCount(message, n+1, askLimit)
		time.Sleep(time.Second) // The pause must outlast several retransmissions.
	}
	l.guests[0].control("cont", "RESUME")
	l.await(message, count)
}

// checkRestart checks that the silent subscribers come back by themselves, after a stop and after a crash.
func (l *pageLab) checkRestart() {
	l.site.StopGateway()
	l.site.Sh("mv /run/sheaf /run/kept && sheaf up --check && mv -T /run/kept /run/sheaf") // A reboot would remove the sockets' directory.
	l.retain("command", "after the restart")
	l.site.StartGateway("exec sheaf up")
	l.await("after the restart", 1)

	l.site.RestartOffline(syscall.SIGKILL)
	l.retain("command", "after the crash")
	l.await("after the crash", 1)
}

// compareFanOuts measures the figures of docs/development/benchmarks.md.
func (l *pageLab) compareFanOuts() {
	l.site.Sysctl("net.ipv4.ip_forward=1")
	l.hub.Sysctl("net.ipv4.ip_forward=1") // The path without the tunnel crosses the uplink, for which init has not enabled it.
	l.hub.IP("route add 10.9.0.0/16 via 192.0.2.1")
	l.hub.Run("nft", "table ip plain { chain in { type nat hook prerouting priority -100; ip daddr 192.0.2.2 tcp dport 1883 dnat to 10.2.0.10; }; }")
	for n, g := range l.guests {
		l.site.IP(fmt.Sprintf("addr add 10.9.%d.1/24 dev %s", n, tapName(n)), "link set up dev "+tapName(n))
		g.sh(fmt.Sprintf("ip link set eth1 up && ip addr add 10.9.%d.2/24 dev eth1 && ip route add 192.0.2.2 via 10.9.%[1]d.1", n))
	}
	plain := l.fanOut("192.0.2.2", "tariff/a")
	tunnelled := l.fanOut(brokerName, "tariff/b")
	l.T.Logf("bytes for each delivery: %.1f with plain routing, and %.1f with sheaf", plain, tunnelled)
	lab.WantAtMost(l.T, "bytes for each delivery", tunnelled, plain/4)
	for _, g := range l.guests {
		g.sh("ip link set eth1 down")
	}
}

// fanOut returns the link's bytes for each delivery. A message is published only when all subscribers have the
// previous one, so the machine's speed does not decide how many messages share a packet.
func (l *pageLab) fanOut(broker, topic string) float64 {
	const subscribers, messages = 10, 50
	l.subscribe(broker, topic, subscribers)
	random := lab.RandomFor("tariff")
	before := l.SentBytes()
	for n := range messages {
		message := fmt.Sprintf(`{"source":%q,"time":%d,"price":%.4f,"limit_kw":%.1f,"currency":"EUR"}`, topic, 1_800_000_000+n, random.Float64(), 10+80*random.Float64())
		l.publisher.Send(topic, 0, message)
		l.await(message, subscribers)
		time.Sleep(200 * time.Millisecond) // This is the longest delay of an ACK.
	}
	return float64(l.SentBytes()-before) / float64(messages*subscribers*len(l.guests))
}

// checkIsolation checks that vm.host opens only the host, and that vm.routed opens the LAN and the uplink in both
// directions.
func (l *pageLab) checkIsolation() {
	g := l.guests[0]
	address := l.site.Status().Guests.Ports[0].Addresses[0].String()
	l.hub.IP("route add 10.1.7.0/24 via 192.0.2.1")
	restartWith := func(key string) {
		l.site.Sh(`sed -i '/^\[vm\]/a ` + key + ` = true' /etc/sheaf/sheaf.toml`)
		l.site.StartGateway("exec sheaf up")
		l.retain("command", "with vm."+key)
		l.await("with vm."+key, 1)
	}
	outsiders := map[string]*userhost.Host{"192.168.1.10": l.site.LAN, "192.0.2.2": l.hub}

	restartWith("host")
	g.sh("ping -c 1 -W 60 192.168.1.1")
	l.site.Sh("ping -c 1 -w 60 " + address)
	// A ping fails if either direction is closed, so the requests and replies that come from the guests are counted too.
	l.site.Run("nft", "table ip seen { chain early { type filter hook forward priority -10; ip saddr 10.1.7.0/24 icmp type { echo-request, echo-reply } counter; }; }")
	for outside, h := range outsiders {
		g.sh("! ping -c 1 -W 1 " + outside)
		h.Sh("! ping -c 1 -W 1 " + address)
	}
	l.site.WantOutput("nft list table ip seen", "packets 0 ")

	restartWith("routed")
	for outside, h := range outsiders {
		g.sh("ping -c 1 -W 60 " + outside)
		h.Sh("ping -c 1 -w 60 " + address)
	}
}
