//go:build linux

package twins

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/certtest"
)

var (
	brokerAddress = netip.MustParseAddrPort("203.0.113.10:8883")
	// plainAddress is for the lab's own clients, which do not use TLS.
	plainAddress = netip.AddrPortFrom(brokerAddress.Addr(), 1883)
)

const (
	// A device's client ID follows readingTopic and willTopic.
	readingTopic    = "readings/"
	willTopic       = "wills/"
	commandTopic    = "commands"
	commandInterval = 2 * time.Second
)

// A Broker is mosquitto with an application beside it, which records the devices' messages and sends them commands.
type Broker struct {
	node    *lab.Node
	process *lab.Process
	ca      *certtest.CA
	// These are paths of PEM files.
	authority, certificate, key string

	// arrived has the readings and the wills by topic, and commands what the application has sent.
	arrived  journals
	commands journal
}

func startBroker(n *lab.Node, s Setup) *Broker {
	l := n.Lab
	b := &Broker{node: n, ca: certtest.NewCA(l.T, "CA")}
	leaf := certtest.Leaf{Hosts: []string{brokerAddress.Addr().String()}, Until: time.Now().AddDate(1, 0, 0)}
	if s.TLSAtHub {
		leaf.Hosts = append(leaf.Hosts, lab.ServerName)
	}
	b.certificate, b.key = certtest.Write(l.T, l.Dir, "broker", b.ca.Issue(l.T, leaf))
	b.authority = l.WriteLines("ca.pem", string(certtest.PEM("CERTIFICATE", b.ca.Certificate.Raw)))
	config := l.WriteLines("broker.conf", "user root", "allow_anonymous true",
		fmt.Sprint("listener ", plainAddress.Port()),
		fmt.Sprint("listener ", brokerAddress.Port()), "certfile "+b.certificate, "keyfile "+b.key)
	b.process = lab.Launch(l.T, "mosquitto", n.Command("mosquitto", "-c", config))
	b.process.AwaitOutput("running")

	application := n.ConnectMQTT("application", brokerAddress.Addr(), plainAddress, nil)
	record := func(_ mqtt.Client, m mqtt.Message) { b.arrived.of(m.Topic()).add(numberOf(string(m.Payload()))) }
	application.SubscribeFunc(readingTopic+"#", 1, record)
	application.SubscribeFunc(willTopic+"#", 1, record)
	repeat(l.T, commandInterval, func(i int) {
		b.commands.add(i)
		application.Publish(commandTopic, 1, false, fmt.Sprintf(`%d {"command":"set_point","value":%d}`, i, 20+i%5))
	})
	return b
}

// numberOf returns the number with which a reading or a command starts, or zero.
func numberOf(payload string) int {
	number, _, _ := strings.Cut(payload, " ")
	n, _ := strconv.Atoi(number)
	return n
}

// repeat calls f with the numbers from 1, at each multiple of an interval, until the test ends.
// All sites thus have the same phases, however long their devices take to start. The phases decide which
// messages share a frame, and so the bill.
func repeat(t *testing.T, interval time.Duration, f func(i int)) {
	go func() {
		for i := 1; ; i++ {
			next := time.Now().Truncate(interval).Add(interval)
			select {
			case <-time.After(time.Until(next)):
				f(i)
			case <-t.Context().Done():
				return
			}
		}
	}()
}

var connectedLine = regexp.MustCompile(`New client connected from (\S+):\d+ as (\S+) `)

// sourcesOf returns the address of each connection with which a client has logged in.
func (b *Broker) sourcesOf(id string) (sources []netip.Addr) {
	for _, m := range connectedLine.FindAllStringSubmatch(b.process.Log.String(), -1) {
		if m[2] == id {
			sources = append(sources, netip.MustParseAddr(m[1]))
		}
	}
	return sources
}
