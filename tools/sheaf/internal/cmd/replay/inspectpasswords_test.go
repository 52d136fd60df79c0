//go:build !slim

package replay

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine/aggregate"
	"sheaf/parsers/parsertest"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/clitest"
)

const (
	// Every three bytes of the password contain the mark, so a test also finds a piece of it.
	password      = "zqzqzqzqzqzq"
	mark          = "zq"
	sensorReading = "21.5 degrees"
)

// The digits at the end of these names look like the start of a PUBLISH, whose topic is the next field.
var mqttLogin = mqttMessage(0x10, sized(2, "MQTT")+"\x04\xc2\x00\x3c"+sized(2, "meter01")+sized(2, "sensor10")+sized(2, password))

// The length of this password makes that PUBLISH complete.
var longMQTTLogin = mqttMessage(0x10, sized(2, "MQTT")+"\x04\xc2\x00\x3c"+sized(2, "meter")+sized(2, "sensor02")+sized(2, strings.Repeat(mark, 24)))

// An opener prints every frame in every format, which would take the command a replay for each.
type opener struct{ inspector }

func (o *opener) Flushed(at time.Duration, d replay.Direction, why aggregate.Reason) error {
	f := o.Describe(at, d, why)
	o.Open++
	writeLine(o.stdout, f, o.topics)
	frameView{}.write(o.stdout, f)
	return o.write(f)
}

func allOutput(t *testing.T, packets ...[]byte) string {
	t.Helper()
	var text strings.Builder
	o := opener{inspector{json: true, stdout: &text}}
	o.Open = 1
	clitest.Must(t, newPlayer(new(cobra.Command))(packetCapture(t, 10*time.Millisecond, packets...), &o))
	return text.String()
}

func wantNoPassword(t *testing.T, text string) {
	t.Helper()
	if at := strings.Index(text, mark); at >= 0 {
		t.Errorf("the password is shown:\n%s", text[max(at-500, 0):min(at+500, len(text))])
	}
}

// divisions returns connections that divide a login at each byte. The second piece is resent, or overtakes the first.
func divisions(port uint16, greeting, login string) (packets [][]byte) {
	for cut := 1; cut < len(login); cut++ {
		resent := stream(2*cut, port, greeting, login[:cut], login[cut:])
		swapped := stream(2*cut+1, port, greeting, login[:cut], login[cut:])
		packets = append(packets, resent[0], resent[1], resent[2], resent[2], swapped[0], swapped[2], swapped[1])
	}
	return packets
}

func TestLoginsAreHiddenAndMessagesShown(t *testing.T) {
	const (
		plain       = "\x00user\x00" + password
		natsLogin   = `CONNECT {"pass":"` + password + "\"}\r\n"
		stompLogin  = "CONNECT\npasscode:" + password + "\n\n\x00"
		kafkaClient = "\x00\x00\x00\x01\x00\x03app"
	)
	publish := mqttPublish("plant/temp", sensorReading)
	for name, test := range map[string]struct {
		port                     uint16
		greeting, login, message string
	}{
		"MQTT":                 {1883, "", mqttLogin, publish},
		"MQTT with a long one": {1883, "", longMQTTLogin, publish},
		"MQTT on another port": {1884, "", mqttLogin, publish},
		"MQTT after PROXY":     {1883, "", "PROXY UNKNOWN\r\n" + mqttLogin, publish},
		"MQTT control topic":   {1883, "", mqttPublish("$CONTROL/dynamic-security/v1", password), publish},
		"MQTT in WebSocket":    {80, webSocketUpgrade("mqtt"), webSocketFrame(mqttLogin[:29]) + webSocketFrame(mqttLogin[29:]), webSocketFrame(publish)},
		"STOMP in WebSocket":   {80, webSocketUpgrade("v12.stomp"), webSocketFrame(stompLogin), ""},
		"NATS in WebSocket":    {80, webSocketUpgrade("nats"), webSocketFrame(natsLogin), ""},
		"WebSocket upgrade":    {80, "", webSocketUpgrade("mqtt\r\nCookie: " + password), ""},
		"HTTP":                 {80, "", "GET /?key=" + password + " HTTP/1.1\r\n\r\n", ""},
		"NATS":                 {4222, "", natsLogin, "PUB temp 12\r\n" + sensorReading + "\r\n"},
		"STOMP":                {61613, "", stompLogin, stompSend("temp", sensorReading)},
		"STOMP error":          {61613, "", "ERROR\n\n" + stompLogin, ""},
		"Redis":                {6379, redisCommand("PING"), redisCommand("AUTH", "user", password), redisCommand("PUBLISH", "temp", sensorReading)},
		"Redis inline":         {6379, redisCommand("PING"), "HELLO 3 AUTH user " + password + "\r\n", ""},
		"Redis command":        {6379, "", redisCommand("CONFIG", "SET", "requirepass", password), ""},
		"AMQP": {
			5672, "AMQP\x00\x00\x09\x01",
			"\x01\x00\x00" + sized(4, "\x00\x0a\x00\x0b\x00\x00\x00\x00\x05PLAIN"+sized(4, plain)+"\x02en") + "\xce", amqpPublish("temp", sensorReading),
		},
		"AMQP 1.0": {
			5672, "AMQP\x03\x01\x00\x00",
			amqp10Frame("\x01", amqp10List("\x41", "\xa3\x05PLAIN", "\xa0"+sized(1, plain))), amqp10Publish("temp", sensorReading),
		},
		"AMQP 1.0 token":  {5672, "AMQP\x00\x01\x00\x00", amqp10Publish("$cbs", password), ""},
		"RabbitMQ token":  {5672, "AMQP\x00\x01\x00\x00", amqp10Publish("/management", password), ""},
		"Kafka":           {9092, "", sized(4, "\x00\x24\x00\x01"+kafkaClient+sized(4, plain)), ""},
		"Kafka raw token": {9092, sized(4, "\x00\x11\x00\x00"+kafkaClient+sized(2, "PLAIN")), sized(4, plain), ""},
		"ZeroMQ":          {5556, zmtpGreeting, "\x04" + sized(1, "\x05HELLO\x04user"+sized(1, password)), zmtpPublish("temp", sensorReading)},
	} {
		t.Run(name, func(t *testing.T) {
			whole := stream(0, test.port, test.greeting, test.login, test.message)
			text := allOutput(t, slices.Concat(whole, divisions(test.port, test.greeting, test.login))...)
			wantNoPassword(t, text)
			// The text and the JSON each have the body under "sent once" and in the packet.
			if n := strings.Count(text, sensorReading); test.message != "" && n != 4 {
				t.Errorf("the message is shown %d times, want 4", n)
			}
			clitest.WantWords(t, inspect(t, "--all-bytes", "--json", packetCapture(t, time.Second, whole...)), password)
		})
	}
}

// Replay counts topics as a gateway's status does.
func TestPieceOfARedisLoginIsNoTopic(t *testing.T) {
	for _, login := range []string{redisCommand("AUTH", "user", password), "HELLO 3 AUTH user " + password + "\r\n"} {
		file := packetCapture(t, time.Millisecond, divisions(6379, redisCommand("PUBLISH", "temp", sensorReading), login)...)
		report := clitest.Run(t, New(), nil, "--check", "--json", file).Stdout
		clitest.WantWords(t, report, `"temp"`)
		wantNoPassword(t, report)
	}
}

func TestUnrecognisedDatagramNeedsAllBytes(t *testing.T) {
	packet := parsertest.UDPPacket(7000, strings.Repeat("é", 720)+password+"\xff"+strings.Repeat("-", 200))
	text := allOutput(t, packet, parsertest.UDPPacket(7000, password))
	wantNoPassword(t, text)
	clitest.WantWords(t, text, "--all-bytes shows them", `"hidden":true`)
	clitest.WantWords(t, inspect(t, "--all-bytes", "--packet", "1", packetCapture(t, 0, packet)), password+`\xff`)
}

func TestMessagesAfterAGapAreShown(t *testing.T) {
	begun := func(topic, body string) string { return mqttPublish(topic, body+noise(50))[:40] }
	text := allOutput(t,
		segment(0, 1883, 0, mqttLogin),
		segment(0, 1883, 1000, mqttPublish("plant/temp", "is whole")),
		segment(0, 1883, 2000, begun("plant/temp", "has a known topic")),
		segment(0, 1883, 3000, begun("plant/other", password)),
	)
	clitest.WantWords(t, text, "is whole", "has a known topic")
	wantNoPassword(t, text)
}
