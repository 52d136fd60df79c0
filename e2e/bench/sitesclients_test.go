//go:build linux

package bench

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/pubsub"
	"sheaf/internal/testbed/sites"
)

// siteClients are the clients of a [sites.Load]: the devices, and an application beside the broker.
type siteClients struct {
	lab      *lab.Lab
	load     sites.Load
	protocol *siteProtocol                     // protocol is nil for MQTT over TCP.
	server   netip.AddrPort                    // server is the address that devices connect to.
	tls      func(clientID string) *tls.Config // tls is nil unless devices use TLS.
	sources  []sites.Source
	app      siteClient
	tracker  lab.Tracker[string] // tracker is keyed by topic.
}

// connect returns a client that does not reconnect.
func (c *siteClients) connect(at *lab.Site, from netip.Addr, name string, keepalive time.Duration) (siteClient, error) {
	server, secure := c.server, c.tls
	if at == c.lab.Broker() && c.protocol == nil {
		server, secure = c.lab.BrokerAddress(), nil
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := at.LAN.Dial(from)(ctx, network, address)
		if err != nil {
			return nil, err
		}
		_ = conn.(*net.TCPConn).SetKeepAlive(false) // Go turns TCP keepalives on, but devices do not.
		return conn, nil
	}
	lost := func(err error) { c.tracker.Faultf("%s lost its connection: %v", name, err) }
	login := siteLogin{pubsub.Caller{Broker: server, Dial: dial, Name: name, Lost: lost}, keepalive, c.tracker.Arrived}
	if secure != nil {
		login.TLS = secure(name)
	}
	if c.protocol != nil {
		return c.protocol.connect(login)
	}
	return connectMQTT(login)
}

func (c *siteClients) connectDevice(i int) (siteClient, error) {
	at := c.lab.Clients()
	return c.connect(at, at.Host(i), sites.ClientID(i), c.load.Keepalive(i))
}

// publish sends a message, and waits for its acknowledgement if it has one.
func (c *siteClients) publish(client siteClient, qos byte, next sites.Source) error {
	topic, body := next()
	c.tracker.Sent(body, topic)
	return client.publish(topic, qos, body)()
}

// train connects the application, and sends as many of the site's messages as a compressor would
// have seen after some time in service.
func (c *siteClients) train() {
	l := c.lab
	var err error
	c.app, err = c.connect(l.Broker(), l.Broker().Host4, "app", time.Minute)
	l.OrFatal(err)
	l.T.Cleanup(c.app.close)
	l.OrFatal(c.app.subscribe("site/#", 0))
	l.OrFatal(c.app.subscribe("spBv1.0/#", 0))
	if c.load.Idle {
		return
	}
	trainer, err := c.connectDevice(c.load.Devices)
	l.OrFatal(err)
	defer trainer.close()
	for i := range sites.Training {
		l.OrFatal(c.publish(trainer, 0, c.sources[i%len(c.sources)]))
		time.Sleep(sites.TrainingInterval)
	}
	lab.Eventually(l.T, lab.HangGuard, c.tracker.Missing)
}

// run plays the load from now until end. The devices stay connected until the test ends.
func (c *siteClients) run(warmup time.Duration, end time.Time) {
	var all sync.WaitGroup
	start := time.Now()
	for i, schedule := range c.load.Schedules(warmup) {
		all.Go(func() {
			if err := c.runDevice(i, start.Add(schedule.Connect), start.Add(schedule.First), end); err != nil {
				c.tracker.Faultf("device %d: %v", i, err)
			}
		})
	}
	if c.load.Idle {
		all.Wait()
		commands := c.load.Commands()
		err := c.repeat(start.Add(warmup*9/10), end, func() error { return c.publish(c.app, c.load.QoS, commands) })
		c.lab.OrFatal(err)
	}
	all.Wait()
}

func (c *siteClients) runDevice(i int, connectAt, first, end time.Time) error {
	if c.load.Wakes {
		return c.repeat(first, end, func() error {
			client, err := c.connectDevice(i)
			if err != nil {
				return err
			}
			defer client.close()
			return c.publish(client, c.load.QoS, c.sources[i])
		})
	}
	lab.SleepUntil(connectAt)
	client, err := c.connectDevice(i)
	if err != nil {
		return err
	}
	c.lab.T.Cleanup(client.close)
	if c.load.Idle {
		return client.subscribe(sites.CommandTopic(i), c.load.QoS)
	}
	// A device does not wait for one acknowledgement before it sends the next message.
	var publishing sync.WaitGroup
	defer publishing.Wait()
	send := func() error {
		topic, body := c.sources[i]()
		c.tracker.Sent(body, topic)
		wait := client.publish(topic, c.load.QoS, body)
		publishing.Go(func() {
			if err := wait(); err != nil {
				c.tracker.Faultf("device %d: %v", i, err)
			}
		})
		return nil
	}
	for first.Before(time.Now()) {
		first = first.Add(c.load.Interval)
	}
	_ = send() // A device reports when it has connected.
	return c.repeat(first, end, send)
}

// repeat calls f once per interval from first until end, or until it fails.
func (c *siteClients) repeat(first, end time.Time, f func() error) error {
	for at := first; at.Before(end); at = at.Add(c.load.Interval) {
		lab.SleepUntil(at)
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}

// siteSource returns the messages of a device. A PLC sends the sparkplug feed, if the feeds are present.
func siteSource(t *testing.T, load sites.Load, device int) sites.Source {
	if !load.Sparkplug || *benchFeedDir == "" {
		return load.Readings(device)
	}
	feed, n := feedRun{feed: "sparkplug"}.load(t, 24*time.Hour), 0
	return func() (string, []byte) {
		m := feed[n%len(feed)]
		n++
		return m.Topic, m.Payload
	}
}
