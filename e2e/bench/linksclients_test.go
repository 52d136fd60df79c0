//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/sites"
)

// linkClients are the MQTT clients of a [sites.Load]: the devices at the site, and an
// application beside the broker. They have persistent sessions and reconnect when necessary.
type linkClients struct {
	lab         *lab.Lab
	load        sites.MatrixLoad
	publishers  []mqtt.Client
	subscribers int

	mu       sync.Mutex
	ready    map[string]time.Time   // ready holds when each client first connected and subscribed.
	messages map[string]linkMessage // messages holds what was published, by body.
	unknown  []string               // unknown lists bodies that arrived but were never published.
}

type linkMessage struct {
	due       time.Time
	latencies map[string]time.Duration // latencies holds the first delivery to each subscriber.
}

// connectLinkClients starts the clients without waiting for their connections.
func connectLinkClients(l *lab.Lab, load sites.MatrixLoad) *linkClients {
	c := &linkClients{lab: l, load: load, ready: map[string]time.Time{}, messages: map[string]linkMessage{}}
	l.T.Cleanup(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.unknown) > 0 {
			l.T.Errorf("messages arrived that were never published: %q", c.unknown)
		}
	})
	c.connect(l.Broker(), l.Broker().Host4, "app", load.Commands)
	for i := range load.Devices {
		c.connect(l.Clients(), l.Clients().Host(i), fmt.Sprintf("dev-%03d", i), !load.Commands)
	}
	return c
}

func (c *linkClients) connect(at *lab.Site, from netip.Addr, name string, publishes bool) {
	options := mqttclient.Options("tcp://"+c.lab.BrokerAddress().String(), at.LAN.Dial(from), name).
		SetProtocolVersion(4).SetCleanSession(false).SetConnectTimeout(time.Minute).
		SetConnectRetry(true).SetConnectRetryInterval(time.Second).
		SetAutoReconnect(true).SetMaxReconnectInterval(time.Second).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { c.receive(name, string(m.Payload())) })
	client := mqtt.NewClient(options.SetOnConnectHandler(func(client mqtt.Client) {
		if !publishes {
			if token := client.Subscribe("site/#", 1, nil); token.Wait() && token.Error() != nil {
				return // The client subscribes again when it has reconnected.
			}
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.ready[name] = cmp.Or(c.ready[name], time.Now())
	}))
	client.Connect()
	c.lab.T.Cleanup(func() { client.Disconnect(0) })
	if publishes {
		c.publishers = append(c.publishers, client)
	} else {
		c.subscribers++
	}
}

// publish sends each publisher's messages between two times, and returns after the last.
func (c *linkClients) publish(from, to time.Time) {
	var all sync.WaitGroup
	for i, client := range c.publishers {
		all.Go(func() {
			random := rand.New(rand.NewPCG(uint64(i), 0))
			due := from.Add(lab.RandomBelow(random, c.load.Interval))
			for seq := 0; due.Before(to); seq, due = seq+1, due.Add(c.load.Interval) {
				body := fmt.Sprintf(`{"id":"dev-%03d","seq":%d,"ts":%d,"temp":%.2f,"hum":%.1f,"state":"ok"}`,
					i, seq, due.Unix(), 21+random.NormFloat64(), 45+2*random.NormFloat64())
				c.mu.Lock()
				c.messages[body] = linkMessage{due, map[string]time.Duration{}}
				c.mu.Unlock()
				lab.SleepUntil(due)
				client.Publish(fmt.Sprintf("site/dev-%03d/data", i), 1, false, body)
			}
		})
	}
	all.Wait()
}

func (c *linkClients) receive(subscriber, body string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m, ok := c.messages[body]; ok {
		m.latencies[subscriber] = cmp.Or(m.latencies[subscriber], time.Since(m.due))
	} else {
		c.unknown = append(c.unknown, body)
	}
}

// deliveries returns the latencies of the messages that were due from the given time on.
func (c *linkClients) deliveries(from time.Time) (r sites.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.messages {
		if !m.due.Before(from) {
			r.Expected += c.subscribers
			r.Latencies = slices.AppendSeq(r.Latencies, maps.Values(m.latencies))
		}
	}
	return r
}

// readyAfter returns the seconds from start until all clients were ready, or infinity.
func (c *linkClients) readyAfter(start time.Time) float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.ready) < len(c.publishers)+c.subscribers {
		return math.Inf(1)
	}
	return slices.MaxFunc(slices.Collect(maps.Values(c.ready)), time.Time.Compare).Sub(start).Seconds()
}
