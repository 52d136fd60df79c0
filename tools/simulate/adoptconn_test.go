//go:build linux

package simulate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/internal/testbed/mqttclient"
)

// banner is what a broker that speaks first sends.
const banner = "220 ready\r\n"

// An mqttConn is the end of a connection at an adopted device or at its broker.
type mqttConn struct {
	*tcpConn
	stream   net.Conn // stream is the mqttConn itself, or TLS on top of it.
	progress *sendProgress

	// sent and got are owned, and have the bytes of the packets without the pings. The writer and the reader each own one.
	sent, got []byte
	writes    []write
}

// A write records how many bytes had been sent after it, and how many the socket had then taken.
type write struct{ sent, offset int }

func newMQTTConn(m *machine, local netip.AddrPort, conn *tcpConn) *mqttConn {
	c := &mqttConn{tcpConn: conn, progress: m.progressOf(local, netip.MustParseAddrPort(conn.RemoteAddr().String()))}
	c.stream = c
	return c
}

// sawBareFIN reports whether TLS has read up to a FIN, which it does not do after a close_notify. A reset can also
// read like an end of file.
func (c *mqttConn) sawBareFIN() bool {
	return c.stream != net.Conn(c) && c.sawEOF.Load() && c.progress.hasFIN()
}

// send writes packets in one piece. The reader notices if the connection has failed.
func (c *mqttConn) send(all ...packets.ControlPacket) {
	var b []byte
	for _, p := range all {
		b = append(b, mqttclient.Encode(p)...)
	}
	if !isPing(all[0]) {
		c.sent = append(c.sent, b...)
	}
	if _, err := c.stream.Write(b); err == nil {
		c.writes = append(c.writes, write{len(c.sent), int(c.written.Load())})
	}
}

// isPing reports whether a packet is one that a gateway may add or remove.
func isPing(p packets.ControlPacket) bool {
	switch p.(type) {
	case *packets.PingreqPacket, *packets.PingrespPacket:
		return true
	}
	return false
}

func (c *mqttConn) readPacket() (packets.ControlPacket, error) {
	var raw bytes.Buffer
	p, err := packets.ReadPacket(io.TeeReader(c.stream, &raw))
	if err == nil && !isPing(p) {
		c.got = append(c.got, raw.Bytes()...)
	}
	return p, err
}

// acknowledged returns how many bytes of sent the other TCP has acknowledged. It is called after the run.
func (c *mqttConn) acknowledged() (bytes int) {
	offset := c.progress.acknowledgedBy(never)
	for _, w := range c.writes {
		if w.offset <= offset {
			bytes = w.sent
		}
	}
	return bytes
}

// misses reports whether bytes that were acknowledged to a sender have not arrived. It is called after the run.
func (c *mqttConn) misses(sender *mqttConn) bool {
	due := sender.acknowledged()
	return len(c.got) < due && !c.progress.hasLeftUnread(c.tcpConn, due)
}

// A reception is a packet, or the error that has ended a connection.
type reception struct {
	packet packets.ControlPacket
	err    error
}

// receive reads packets until the connection fails or ctx ends.
func (c *mqttConn) receive(ctx context.Context) <-chan reception {
	received := make(chan reception)
	go func() {
		for {
			packet, err := c.readPacket()
			select {
			case received <- reception{packet, err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return received
}

func reasonOf(err error) endReason {
	if errors.Is(err, errFirmware) {
		return endedByFirmware
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return endedByTimeout
	}
	return endedByNetwork
}

func payloadOf(device, number int) []byte {
	return fmt.Appendf(nil, `{"device":%d,"number":%d,"level":%d}`, device, number, number*number%997)
}

// publication records that a message is sent on an attempt's connection, and returns its packet.
func (t *adoptionTrial) publication(a *deviceAttempt, number int, qos byte) packets.ControlPacket {
	t.locked(func() { a.sent[number] = t.w.now() })
	p := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
	p.Qos, p.MessageID, p.TopicName, p.Payload = qos, uint16(1+number), "plant/level", payloadOf(a.device, number)
	return p
}

// noteArrival records a message that has arrived on an attempt's connection.
func (t *adoptionTrial) noteArrival(a *deviceAttempt, p *packets.PublishPacket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var device, number int
	_, _ = fmt.Sscanf(string(p.Payload), `{"device":%d,"number":%d`, &device, &number) // The comparison below finds any error.
	_, wasSent := a.sent[number]
	switch {
	case !wasSent || string(p.Payload) != string(payloadOf(a.device, number)):
		t.w.find(wrongMessage, "%q on %v", p.Payload, a)
	case a.arrived[number] != 0:
		t.w.find(repeated, "message %d on %v", number, a)
	default:
		t.w.note("device %d, attempt %d: message %d arrives", a.device, a.serial, number)
		a.arrived[number] = t.w.now()
	}
}
