//go:build linux

package lab

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/testbed/check"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/pubsub"
)

// Publisher configures the publish role, in which one client sends readings at a constant rate.
type Publisher struct {
	Protocol string
	Broker   netip.AddrPort
	From     netip.Addr
	Topic    string
	QoS      byte
	Rate     int // messages a second
	For      time.Duration
	Extend   bool // Publishing continues after For until the test ends it.
	Trace    int  // Trace is the number of random characters in each reading.
	TLS      *Credentials
}

// published is the result of the report role.
type published struct {
	Sent    int
	Failed  int             // not acknowledged
	Latency check.Quantiles // Latency is the time until the acknowledgement.
}

// A sensor generates readings that follow a random walk.
type sensor struct {
	device string
	seq    int
	value  float64
	trace  int // bytes
	random *rand.Rand
}

// next returns the next reading's body, about 120 bytes beside the trace.
func (s *sensor) next() []byte {
	s.value += s.random.Float64() - 0.5
	b, _ := json.Marshal(reading{
		Device: s.device, Seq: s.seq, Sent: time.Now().UnixNano(),
		Temperature: float64(int(s.value*100)) / 100, State: "running", Trace: RandomText(s.random, s.trace),
	})
	s.seq++
	return b
}

// RandomText returns n characters that nothing can predict or compress much.
func RandomText(random *rand.Rand, n int) string {
	b := RandomBytes(random, (3*n+3)/4)
	return base64.RawStdEncoding.EncodeToString(b)[:n]
}

func publish(a Publisher) (*check.Log, error) {
	p := &check.Log{}
	s := &sensor{device: "plant-7/line-3/press-12", value: 180, trace: a.Trace, random: RandomFor("press")}
	bodies := func(yield func([]byte) bool) {
		SignalReady()
		tick := time.NewTicker(time.Second / time.Duration(a.Rate))
		defer tick.Stop()
		var finished atomic.Bool
		go func() { AwaitFinish(); finished.Store(true) }()
		for n := int(a.For.Seconds() * float64(a.Rate)); n > 0 || (a.Extend && !finished.Load()); n-- {
			<-tick.C
			body := s.next()
			p.Events = append(p.Events, check.NewEvent(body))
			if !yield(body) {
				return
			}
		}
	}
	name := "publisher-" + a.From.String()
	config, err := a.TLS.Config(name)
	if err != nil {
		return nil, err
	}
	c := pubsub.Caller{Broker: a.Broker, Dial: DialerFrom(a.From).DialContext, TLS: config, Name: name, QoS: a.QoS}
	if err := ProtocolOf(a.Protocol).Publish(c, a.Topic, bodies); err != nil {
		return nil, err
	}
	return p, nil
}

// Reporters configures the report role, in which many devices publish periodically at QoS 1, each from its
// own address.
type Reporters struct {
	Broker netip.AddrPort
	First  netip.Addr
	Count  int
	Every  time.Duration
	For    time.Duration
	TLS    *Credentials
}

func reportTelemetry(a Reporters) (*published, error) {
	type device struct {
		publish func() error
		phase   time.Duration
	}
	devices := make([]device, a.Count)
	err := InParallel(a.Count, func(i int) error {
		from := AddressAfter(a.First, i)
		name := "device-" + from.String()
		config, err := a.TLS.Config(name)
		if err != nil {
			return err
		}
		caller := pubsub.Caller{Broker: a.Broker, Dial: DialerFrom(from).DialContext, TLS: config, Name: name}
		c, err := mqttclient.Connect(caller.MQTTOptions())
		s := &sensor{device: fmt.Sprintf("meter-%05d", 10000+i), value: 20, random: RandomFor(name)}
		devices[i] = device{func() error {
			return mqttclient.Wait(c.Publish(fmt.Sprintf("meters/%05d/reading", 10000+i), 1, false, s.next()),
				10*time.Second)
		}, RandomBelow(s.random, a.Every)}
		return err
	})
	if err != nil {
		return nil, err
	}
	SignalReady()
	AwaitFinish()
	p := &published{}
	var mu sync.Mutex
	var all sync.WaitGroup
	var took []time.Duration
	start := time.Now()
	for _, d := range devices {
		all.Go(func() {
			for at := d.phase; at < a.For; at += a.Every {
				SleepUntil(start.Add(at))
				sent := time.Now()
				err := d.publish()
				mu.Lock()
				p.Sent++
				if err != nil {
					p.Failed++
				}
				took = append(took, time.Since(sent))
				mu.Unlock()
			}
		})
	}
	all.Wait()
	p.Latency = check.NewQuantiles(took)
	return p, nil
}

// ProtocolOf returns a protocol by name, and MQTT for none.
func ProtocolOf(name string) pubsub.Protocol {
	if name == "" {
		name = "mqtt"
	}
	return pubsub.Protocols[name]
}
