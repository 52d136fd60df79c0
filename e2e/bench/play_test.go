//go:build linux

package bench

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/pubsub"
)

// playArgs configures the play role, which runs all clients of a workload at both sites. The role signals
// readiness once they have connected, and starts when it reads a line. It signals again when all messages are
// delivered or 30 s overdue, and exits when its input closes.
type playArgs struct {
	Workload string
	For      time.Duration
	First    netip.Addr // First is the address of client 0.
	Server   netip.Addr // Server is the broker or local bridge that the site's clients dial.
	Broker   netip.Addr
	BrokerNS string
}

// playResult is the result of the play role. A ping response counts as a delivery.
type playResult struct {
	Latency check.Quantiles // of all deliveries
	Faults  []string
}

// pingEvery is the keepalive of MQTT clients.
const pingEvery = time.Minute

// A player is the state of the play role.
type player struct {
	playArgs
	workload
	tracker lab.Tracker[subscription]
}

// A subscription identifies a client and one of its topics.
type subscription struct {
	client int
	topic  string
}

// A sendFunc publishes a message from one client. It takes ownership of the body.
type sendFunc func(topic string, body []byte)

func play(a playArgs) (*playResult, error) {
	p := &player{playArgs: a, workload: workloadNamed(a.Workload)}
	feeds, connect := p.allFeeds(), p.connectDriver
	switch {
	case p.idle > 0:
		feeds, connect = pingFeeds(p.idle), p.connectIdle
	case p.protocol == "mqtt":
		connect = p.connectMQTT
	}
	topics := map[int][]string{} // This maps each client to its subscriptions.
	for _, f := range feeds {
		if topics[f.from] == nil {
			topics[f.from] = []string{}
		}
		for _, to := range f.to {
			topics[to] = append(topics[to], f.topic)
		}
	}
	clients := slices.Sorted(maps.Keys(topics))
	senders := make([]sendFunc, len(clients))
	err := lab.InParallel(len(clients), func(i int) (err error) {
		senders[i], err = connect(clients[i], topics[clients[i]])
		return err
	})
	if err != nil {
		return nil, err
	}
	cues := cuesOf(feeds, a.For)
	lab.SignalReady()
	if _, err := fmt.Scanln(); err != nil {
		return nil, err
	}
	start := time.Now()
	for _, c := range cues {
		lab.SleepUntil(start.Add(c.at))
		body := c.body(c.seq, time.Now())
		p.tracker.Sent(body, c.subscriptions()...)
		senders[slices.Index(clients, c.from)](c.topic, body)
	}
	lab.Poll(time.Now().Add(30*time.Second), 50*time.Millisecond, p.tracker.Complete)
	lab.SignalReady()
	lab.AwaitFinish()
	return &playResult{check.NewQuantiles(p.tracker.Latencies()), p.tracker.Problems()}, nil
}

// A cue schedules one message of a feed.
type cue struct {
	*feed
	seq int
	at  time.Duration
}

// cuesOf returns the schedule for a run of the given length, sorted by time.
func cuesOf(feeds []feed, length time.Duration) (all []cue) {
	for i, f := range feeds {
		for seq, at := 0, f.phase; at < length; seq, at = seq+1, at+f.every {
			all = append(all, cue{&feeds[i], seq, at})
		}
	}
	slices.SortStableFunc(all, func(a, b cue) int { return cmp.Compare(a.at, b.at) })
	return all
}

// subscriptions returns the subscriptions that must receive each message of the feed.
func (f *feed) subscriptions() []subscription {
	all := make([]subscription, len(f.to))
	for i, client := range f.to {
		all[i] = subscription{client, f.topic}
	}
	return all
}

// caller returns a client by its number.
func (p *player) caller(client int) pubsub.Caller {
	port := lab.ProtocolOf(p.protocol).Port
	c := pubsub.Caller{Name: fmt.Sprintf("client-%04d", client), QoS: p.qos, Lost: func(err error) {
		p.tracker.Faultf("client %d: %v", client, err)
	}}
	if client < 0 {
		c.Broker, c.Dial = netip.AddrPortFrom(p.Broker, port), (&lab.Node{Namespace: p.BrokerNS}).Dial(p.Broker)
		return c
	}
	dialer := lab.DialerFrom(lab.AddressAfter(p.First, client))
	dialer.KeepAlive = -1 // Go enables TCP keepalives, which ordinary sockets do not have.
	c.Broker, c.Dial = netip.AddrPortFrom(p.Server, port), dialer.DialContext
	return c
}

// connectMQTT connects a client that has many topics and may both send and get.
func (p *player) connectMQTT(client int, topics []string) (sendFunc, error) {
	c := p.caller(client)
	conn, err := mqttclient.Connect(mqttclient.Options("tcp://"+c.Broker.String(), c.Dial, c.Name).
		SetKeepAlive(pingEvery).
		SetConnectionLostHandler(func(_ mqtt.Client, err error) { c.Lost(err) }).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { p.tracker.Arrived(m.Payload(), subscription{client, m.Topic()}) }))
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		if err := mqttclient.Wait(conn.Subscribe(topic, c.QoS, nil), 30*time.Second); err != nil {
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		}
	}
	return func(topic string, body []byte) { conn.Publish(topic, c.QoS, false, body) }, nil
}

// connectDriver connects a client of a workload that has one feed, in any protocol.
func (p *player) connectDriver(client int, topics []string) (sendFunc, error) {
	c, driver, topic := p.caller(client), lab.ProtocolOf(p.protocol), p.allFeeds()[0].topic
	if len(topics) > 0 {
		return nil, driver.Subscribe(c, topic, func(body []byte) { p.tracker.Arrived(body, subscription{client, topic}) })
	}
	bodies, outcome := make(chan []byte), make(chan error, 2)
	go func() {
		outcome <- driver.Publish(c, topic, func(yield func([]byte) bool) {
			outcome <- nil // connected
			for yield(<-bodies) {
			}
		})
		for range bodies { // Discard the remaining messages, which count as lost.
		}
	}()
	return func(_ string, body []byte) { bodies <- body }, <-outcome
}

// pingFeeds returns the ping schedules of idle clients. Random phases model different connection times.
func pingFeeds(clients int) (all []feed) {
	r := seeded()
	for i := range clients {
		all = append(all, feed{"", i, []int{i}, lab.RandomBelow(r, pingEvery), pingEvery, func(int, time.Time) []byte { return nil }})
	}
	return all
}

// connectIdle connects an MQTT client whose sendFunc sends a PINGREQ. A library's clients that connect
// together would also ping together, which is the easiest case for merging.
func (p *player) connectIdle(client int, _ []string) (sendFunc, error) {
	c := p.caller(client)
	conn, err := c.Connect()
	if err != nil {
		return nil, err
	}
	_, err = conn.Write(mqttclient.ConnectPacket(c.Name, true, pingEvery))
	if err := errors.Join(err, mqttclient.Expect[*packets.ConnackPacket](conn)); err != nil {
		return nil, err
	}
	go func() {
		for {
			if err := mqttclient.Expect[*packets.PingrespPacket](conn); err != nil {
				c.Lost(err)
				return
			}
			p.tracker.Arrived(nil, subscription{client: client})
		}
	}()
	return func(string, []byte) {
		if err := packets.NewControlPacket(packets.Pingreq).Write(conn); err != nil {
			c.Lost(err)
		}
	}, nil
}
