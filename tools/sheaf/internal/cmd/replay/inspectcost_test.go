//go:build !slim

package replay

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/parsers/parsertest"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/clitest"
)

// A printedCost is a row of the table that ends the list of --topic.
type printedCost struct{ messages, body, headers, link, all float64 }

func lastRow(t *testing.T, text string) (c printedCost) {
	t.Helper()
	row := regexp.MustCompile(`[\d,]+( +\d+\.\d\d){4}\n\n`).FindString(text)
	if _, err := fmt.Sscan(strings.ReplaceAll(row, ",", ""), &c.messages, &c.body, &c.headers, &c.link, &c.all); err != nil {
		t.Fatalf("reading the five figures of the last row: %v:\n%s", err, text)
	}
	return c
}

// periodic writes a capture of 20 writes to an MQTT broker. Each call of random returns new bytes.
func periodic(t *testing.T, interval time.Duration, write func(random func(n int) string) string) string {
	source := rand.NewChaCha8([32]byte{})
	random := func(n int) string {
		b := make([]byte, n)
		source.Read(b)
		return string(b)
	}
	writes := []string{mqttLogin}
	for range 20 {
		writes = append(writes, write(random))
	}
	return packetCapture(t, interval, stream(0, 1883, writes...)...)
}

func TestTopicCostsWhatReplaySays(t *testing.T) {
	neighbours := periodic(t, time.Second, func(random func(int) string) string {
		return mqttPublish("door", "closed") + mqttPublish("wave", random(600))
	})
	for topic, file := range map[string]string{
		"door":           neighbours,
		"wave":           neighbours,
		"file":           logOf(t, logged{"file", noise(5000)}, logged{"other", "1"}),
		"plant/4/alarms": capture(t, "fanout-10-ipv6.pcap.gz"),
	} {
		var report replay.Report
		clitest.Must(t, json.Unmarshal([]byte(clitest.Run(t, New(), nil, "--json", file).Stdout), &report))
		want := report.Protocols["mqtt"].Events[topic]
		got := lastRow(t, inspect(t, "--topic", topic, file))
		// The decoder charges the count of a packet's messages to the first one, whereas replay divides it.
		isNear := func(each, sum float64) bool { return math.Abs(each-sum/got.messages) < 0.1+each/1000 }
		if got.messages != float64(want.Messages) || !isNear(got.body+got.headers, want.BytesFrames) || !isNear(got.all, want.BytesWire) {
			t.Errorf("%s: got %+v, and replay has %+v", topic, got, want)
		}
	}
}

func TestRemedyFitsTheLargestPart(t *testing.T) {
	constant := func(func(int) string) string { return mqttPublish("t", "closed") }
	randomBody := func(random func(int) string) string { return mqttPublish("t", random(300)) }
	randomDigits := func(random func(int) string) string { return mqttPublish("t", fmt.Sprint([]byte(random(100)))) }
	randomTopic := func(random func(int) string) string { return mqttPublish(fmt.Sprintf("t/%x", random(100)), "closed") }
	var segments, datagrams [][]byte
	for client := range 100 {
		segments = append(segments, segment(client, 1883, 0, mqttPublish("t", "closed")))
		datagram := parsertest.UDPPacket(5683, "\x50\x02\x00\x01\xb1t\xffclosed")
		datagram[21] = byte(client) // This is the low byte of the source port.
		datagrams = append(datagrams, datagram)
	}
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{periodic(t, time.Second, constant)}, lengthenWindow},
		{[]string{periodic(t, 5*time.Minute, constant)}, sendFewerKeepalives},
		{[]string{periodic(t, time.Second, randomBody)}, sendPlainBodies},
		{[]string{periodic(t, time.Second, randomDigits)}, sendFewerChanges},
		{[]string{periodic(t, time.Second, randomTopic)}, keepHeadersConstant},
		{[]string{periodic(t, time.Second, randomTopic), "--isolate", "flows"}, keepHeadersConstant},
		{[]string{packetCapture(t, time.Microsecond, segments...)}, useSplitMode},
		{[]string{packetCapture(t, time.Microsecond, datagrams...)}, sendFewerDatagrams},
	} {
		_, summary, _ := strings.Cut(inspect(t, append(test.args, "--topic", "t/#")...), "\n\n")
		if !strings.HasSuffix(strings.Join(strings.Fields(summary), " "), test.want) {
			t.Errorf("want %q:\n%s", test.want, summary)
		}
		if strings.Contains(summary, "several topics") != (test.want == keepHeadersConstant) {
			t.Errorf("the number of topics is wrong:\n%s", summary)
		}
	}
}

func TestTopicTakesTheFiltersOfUrgent(t *testing.T) {
	file := packetCapture(t, time.Second,
		segment(1, 5672, 0, amqpPublish("plant.4.alarms", "1")),
		segment(2, 61613, 0, stompSend("/topic/door.open", "1")),
		segment(3, 6379, 0, redisCommand("PUBLISH", "room:7", "1")),
		segment(4, 5556, 0, zmtpGreeting+zmtpPublish("weather", "1")),
		segment(5, 1883, 0, mqttPublish("weather/plant.4.alarms", "1")),
	)
	for filter, want := range map[string]string{"plant.4.alarms": "amqp", "plant.#": "amqp", "door.>": "stomp", "room:?": "redis", "wea": "zmtp"} {
		if got := frames(t, "--topic", filter, file); len(got) != 1 || got[0].Groups[0].Messages[0].Protocol != want {
			t.Errorf("%s must select only %s: %+v", filter, want, got)
		}
	}
}

// A broker delivers from two queues to a consumer that has given both links the same target.
func TestTopicTakesEitherAddressOfALink(t *testing.T) {
	deliver := func(handle, queue string) string {
		source := amqp10List("\x28", "\xa1"+sized(1, queue))
		target := amqp10List("\x29", "\xa1"+sized(1, "consumer"))
		return amqp10Frame("\x00", amqp10List("\x12", "\xa1\x01l", handle, "\x42", "\x40", "\x40", source, target)) +
			amqp10Frame("\x00", amqp10List("\x14", handle, "\x43", "\xa0\x01t")+"\x00\x53\x77\xa1"+sized(1, sensorReading))
	}
	alarm := deliver("\x43", "alarm.fire")
	cut := len(alarm) - 3
	file := packetCapture(t, time.Second, stream(0, 5672, "AMQP\x00\x01\x00\x00", alarm[:cut], alarm[cut:], deliver("\x52\x01", "news"))...)
	for filter, want := range map[string]int{"alarm.>": 2, "news": 1, "consumer": 3} {
		if got := len(frames(t, "--topic", filter, file)); got != want {
			t.Errorf("%s selects %d frames, want %d", filter, got, want)
		}
	}
}

func TestTopicsOfReplaysTableAreFound(t *testing.T) {
	topics := []string{noise(60) + "/up", noise(60) + "/down", "…" + strings.Repeat("温", 30), "\x1b" + noise(50), noise(400)}
	var messages []logged
	for _, topic := range topics {
		messages = append(messages, logged{topic, "1"})
	}
	file := logOf(t, messages...)
	_, table, _ := strings.Cut(clitest.Run(t, New(), nil, file).Stdout, "by topic")
	clitest.WantWords(t, table, "sheaf inspect --topic")
	for _, row := range strings.Split(table, "\n")[1 : 1+len(topics)] {
		printed := strings.Fields(row)[3]
		if got := len(frames(t, "--topic", printed, file)); got != 1 {
			t.Errorf("%s selects %d frames", printed, got)
		}
	}
}

func TestNotificationsHaveNoPath(t *testing.T) {
	file := packetCapture(t, time.Second,
		parsertest.UDPPacket(5683, "\x41\x01\x00\x01\xfe\x60\x54temp"),
		parsertest.UDPPacket(5683, "\x51\x45\x00\x02\xfe\x61\x07\xff21.5"),
	)
	clitest.WantWords(t, clitest.Run(t, NewInspect(), nil, "--topic", "temp", file).Stderr, "1 CoAP notification", "no path")
	if r := clitest.Run(t, NewInspect(), nil, "--topic", `\xfe`, file); r.Stderr != "" || !strings.Contains(r.Stdout, "Notification") {
		t.Errorf("the token must select the notification: %+v", r)
	}
}

func TestOpenedJSONHasOnlyTheTopic(t *testing.T) {
	var packets [][]byte
	for client := range 6 {
		packets = append(packets, segment(client, 1883, 0, mqttPublish(strconv.Itoa(client), "closed")))
	}
	f := frames(t, "--packet", "6", "--topic", "5", packetCapture(t, time.Microsecond, packets...))[0]
	if len(f.Groups) != 1 || f.Groups[0].Messages[0].Topic != "5" || f.Overhead.OtherGroups == 0 {
		t.Errorf("got %+v", f)
	}
	wantCostsToAddUp(t, &f)
}
