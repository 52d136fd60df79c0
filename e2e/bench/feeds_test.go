//go:build linux

package bench

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
	"sheaf/pcap"
	"sheaf/tools/replay/msglog"
)

var benchFeedDir = flag.String("feeds", "", "bench-live: the folder of message logs for the scenarios feeds and windows")

// A feedRun publishes the start of a message log through two gateways to mosquitto.
type feedRun struct {
	feed   string
	qos    uint8
	window time.Duration
	// tolerance is the percentage by which the link bytes may differ from replay. Zero means any.
	tolerance float64
}

// benchFeeds checks that replay predicts the link bytes of real payloads. It needs an idle
// machine, because gateways that run late put more messages in each frame.
func benchFeeds(t *testing.T) {
	for _, feed := range []string{"coinbase", "mavlink", "sparkplug"} {
		t.Run(feed, feedRun{feed: feed, window: 5 * time.Millisecond, tolerance: 10}.run)
	}
}

// benchWindows measures link bytes against delay, with hosts that retransmit when it is long.
func benchWindows(t *testing.T) {
	for _, r := range []feedRun{{feed: "mavlink"}, {feed: "mavlink", qos: 1}, {feed: "can-n2k", qos: 1}, {feed: "sparkplug", qos: 1}} {
		var all sync.WaitGroup
		for _, millis := range []time.Duration{5, 20, 100, 500, 1000, 2000} {
			r.window = millis * time.Millisecond
			name, run := fmt.Sprintf("%s,qos%d,%v", r.feed, r.qos, r.window), r.run
			all.Go(func() { t.Run(name, run) })
		}
		all.Wait()
	}
}

func (r feedRun) run(t *testing.T) {
	messages := r.load(t, cmp.Or(*benchLength, time.Minute))
	l := cell{Workload: "telemetry-10"}.build(t) // The workload only selects the broker.
	gateways := l.Configure(lab.TunnelOptions{Offload: true, Top: fmt.Sprintf("window = %q", r.window)})
	connectQuietly(l, gateways[0], gateways[1])
	tracker := receiveFeed(l)
	clients := map[string]mqtt.Client{}
	for _, m := range messages {
		if clients[m.Client] == nil {
			clients[m.Client] = l.Clients().LAN.ConnectMQTT(m.Client, l.Clients().Host(len(clients)), l.BrokerAddress(), withoutPings)
		}
	}
	settle := time.Second + 2*r.window
	time.Sleep(settle)
	before, start := takeReadout(gateways[0]), time.Now()
	first := messages[0].Time
	for i, m := range messages {
		lab.SleepUntil(start.Add(m.Time.Sub(first)))
		messages[i].Time = time.Now() // A publisher that wakes late sends a burst, and so must replay.
		tracker.Sent(m.Payload, feedKey{m.Topic, string(m.Payload)})
		clients[m.Client].Publish(m.Topic, r.qos, false, m.Payload)
	}
	lab.Eventually(t, lab.HangGuard, tracker.Missing)
	delay := check.NewQuantiles(tracker.Latencies())
	time.Sleep(settle)
	live, predicted := takeReadout(gateways[0]).steady()-before.steady(), r.predict(t, messages, gateways[0].Config)
	lab.LogGateways(t, gateways...)
	lab.WantNothingLost(t, gateways...)

	n := float64(len(messages))
	lab.Observe(t, lab.Sample{What: "bytes per message, beside replay", Value: live / n, Baseline: predicted / n})
	lab.Observe(t, lab.Sample{What: "difference from replay, %", Value: 100 * math.Abs(live/predicted-1), Limit: r.tolerance})
	lab.ObserveTime(t, "p50", delay.P50, 0)
	lab.ObserveTime(t, "p99", delay.P99, 0)
}

// load returns the feed's messages up to a length of time.
func (r feedRun) load(t *testing.T, length time.Duration) (messages []msglog.Message) {
	if *benchFeedDir == "" {
		t.Skip("no message logs: FEEDS names their folder")
	}
	file, err := os.Open(filepath.Join(*benchFeedDir, r.feed+".jsonl.zst"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	text, err := pcap.Decompress(file)
	if err != nil {
		t.Fatal(err)
	}
	for log := msglog.NewReader(text, 0); ; {
		m, err := log.Next()
		if len(messages) > 0 && (errors.Is(err, io.EOF) || m.Time.Sub(messages[0].Time) >= length) {
			return messages
		} else if err != nil {
			t.Fatal(err)
		}
		messages = append(messages, m)
	}
}

// predict returns replay's link bytes for the messages. To exclude connection set-up, each client
// first sends an empty message, and the cost of that part is subtracted.
func (r feedRun) predict(t *testing.T, messages []msglog.Message, config string) float64 {
	const line = `{"t":%f,"dev":%q,"topic":%q,"qos":%d,"hex":"%x"}` + "\n"
	var setUp, traffic []byte
	connected := map[string]bool{}
	for _, m := range messages {
		if !connected[m.Client] {
			setUp, connected[m.Client] = fmt.Appendf(setUp, line, 0.0, m.Client, "hello", 0, ""), true
		}
		traffic = fmt.Appendf(traffic, line, 10+m.Time.Sub(messages[0].Time).Seconds(), m.Client, m.Topic, r.qos, m.Payload)
	}
	return replayedBytes(t, config, append(setUp, traffic...)) - replayedBytes(t, config, setUp)
}

// replayedBytes returns the link bytes that replay reports for a capture or log on the lab's link.
func replayedBytes(t *testing.T, config string, input []byte) float64 {
	cmd := exec.Command(lab.Sheaf(t), "replay", "--json", "--rtt", "1ms", "--client-keepalive", "0", "-c", config, "-")
	cmd.Stdin = bytes.NewReader(input)
	var report struct {
		Bytes float64 `json:"bytes_wire"`
	}
	if text, err := cmd.Output(); err != nil || json.Unmarshal(text, &report) != nil {
		t.Fatalf("replay: %v: %s", err, text)
	}
	return report.Bytes
}

// withoutPings gives a client a keepalive that outlasts the measurement.
func withoutPings(o *mqtt.ClientOptions) { o.SetKeepAlive(time.Hour) }

// A feedKey identifies a message by its content, because several clients may publish to one topic.
type feedKey struct{ topic, payload string }

// receiveFeed subscribes beside the broker, and reports each message to the tracker that it returns.
func receiveFeed(l *lab.Lab) *lab.Tracker[feedKey] {
	tracker := new(lab.Tracker[feedKey])
	c := l.Broker().LAN.ConnectMQTT("receiver", l.Broker().Host4, l.BrokerAddress(), withoutPings)
	c.SubscribeFunc("#", 0, func(_ mqtt.Client, m mqtt.Message) {
		tracker.Arrived(m.Payload(), feedKey{m.Topic(), string(m.Payload())})
	})
	return tracker
}
