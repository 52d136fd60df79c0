package replay

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

// A helloRecorder is a connection that keeps what is written to it, and then fails.
type helloRecorder struct {
	net.Conn
	written []byte
}

func (r *helloRecorder) Write(b []byte) (int, error) {
	r.written = append(r.written, b...)
	return 0, io.ErrClosedPipe
}

// helloCapture returns a capture of two seconds, in which a client twice sends the first segment of a
// ClientHello for a name to a port of 192.0.2.2.
func helloCapture(name string, port uint16) string {
	const segmentSize = 1200
	packet := func(clientPort byte) []byte {
		recorder := new(helloRecorder)
		_ = tls.Client(recorder, &tls.Config{ServerName: name}).Handshake() // It fails after the ClientHello.
		p := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, 6, 0, 0, 10, 1, 1, 1, 192, 0, 2, 2},
			[]byte{0x90, clientPort, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 5 << 4, 0x18, 0xff, 0xff, 0, 0, 0, 0}, recorder.written[:min(segmentSize, len(recorder.written))])
		binary.BigEndian.PutUint16(p[2:], uint16(len(p)))
		binary.BigEndian.PutUint16(p[22:], port)
		return p
	}
	const fileHeader = 24
	later := classic(101, packet(2))[fileHeader:]
	later[0] += 2 // This is the lowest byte of the packet's time in seconds.
	return string(append(classic(101, packet(1)), later...))
}

func TestVerdictRecommendsASetUp(t *testing.T) {
	const aws, azure, certificate = "a1-ats.iot.eu-west-1.amazonaws.com", "fleet.azure-devices.net", " --certificate FILE --key FILE\n"
	file := func(name string) string { return clitest.ReadText(t, captured(name)) }
	for _, c := range []struct{ name, input, page, command string }{
		{"unencrypted", file("telemetry-40.pcap.gz"), "docs/existing-fleet.md", "set adopt+=10.2.0.10:1883\n"},
		{"own broker", helloCapture("MQTT.example.net", 8883), "docs/existing-fleet.md", "set adopt+=mqtt.example.net:8883" + certificate},
		{"no name", helloCapture("192.0.2.2", 8883), "docs/existing-fleet.md", "set adopt+=192.0.2.2:8883" + certificate},
		{"invalid name", helloCapture("a;b\x1b.hivemq.cloud", 8883), "docs/existing-fleet.md", "set adopt+=192.0.2.2:8883" + certificate},
		{"provider", helloCapture(aws, 8883), "AWS IoT Core (see docs/cloud.md)", "--broker mqtts://" + aws + "\n"},
		{"provider on port 443", helloCapture(aws, 443), "docs/cloud.md", "--broker mqtts://" + aws + "\n"},
		{"provider with AMQP", helloCapture(azure, 5671), "docs/cloud.md", "--broker amqps://" + azure + "\n"},
		{"log", sensorLog(1, 10, 30), "docs/getting-started.md", "init --metered --endpoint PUBLIC_NAME\n"},
	} {
		_, advice, _ := strings.Cut(replayText(t, c.input), "\nNext")
		if !strings.Contains(advice, c.page) || !strings.Contains(advice, c.command) {
			t.Errorf("%s: got %q, want %q and %q", c.name, advice, c.page, c.command)
		}
	}
}

// init refuses two cloud brokers whose clients would share a port of the hub.
func TestOnlyOneCloudBrokerIsAdvised(t *testing.T) {
	const fileHeader = 24
	report := replayText(t, helloCapture("a.hivemq.cloud", 8883)+helloCapture("b.hivemq.cloud", 8884)[fileHeader:])
	clitest.WantWords(t, report, "--broker mqtts://a.hivemq.cloud ", "counts in full")
}

func TestIPv6BrokerIsQuoted(t *testing.T) {
	clitest.WantWords(t, replayText(t, clitest.ReadText(t, captured("fanout-10-ipv6.pcap.gz"))), "set 'adopt+=[", "]:1883'")
}

// The figures for encrypted messages must not pass for those of the recommended set-up.
func TestVerdictSaysThatTLSStaysEncrypted(t *testing.T) {
	const assumption = "TLS stays encrypted"
	encrypted := replayText(t, helloCapture("mqtt.example.net", 8883), "--compress", "off", "--similarity", "none")
	clitest.WantWords(t, encrypted, "unless it decrypts TLS", assumption, "--certificate")
	decrypted := replayText(t, clitest.ReadText(t, securedFile("mqtt-tls13-reconnect-5")))
	if strings.Contains(decrypted, assumption) || !strings.Contains(decrypted, "--certificate") {
		t.Errorf("want --certificate, but not the assumption %q, in:\n%s", assumption, decrypted)
	}
}
