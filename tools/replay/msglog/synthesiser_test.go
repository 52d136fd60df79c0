package msglog

import (
	"bytes"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

func TestExchange(t *testing.T) {
	s := NewSynthesiser(NewReader(strings.NewReader(`{"t":0,"topic":"a","payload":"x"}
		{"t":1,"topic":"a","payload":"x","qos":1}
		{"t":2,"topic":"a","payload":"`+strings.Repeat("x", 3000)+`"}`), 0).Next)
	var got []string // Each entry has the milliseconds, the direction and the payload length.
	for p, err := s.Next(); err == nil; p, err = s.Next() {
		tcp := header.TCP(header.IPv4(p.Data).Payload())
		arrow := map[bool]string{true: ">", false: "<"}[tcp.DestinationPort() == brokerPort]
		got = append(got, fmt.Sprint(p.Time.UnixMilli(), arrow, len(tcp.Payload())))
	}
	const want = "[0>0 0<0 0>0 0>14 0<4 0>6 0<0 1000>8 1000<4 1040>0 2000>1448 2000>1448 2000<0 2000>110 2000<0]"
	if fmt.Sprint(got) != want {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// A stream is one direction of a connection, reassembled.
type stream struct {
	bytes.Buffer
	next, acked uint32
}

// reassemble checks that the packets are valid TCP, and returns the streams by their addresses.
func reassemble(t *testing.T, s *Synthesiser) map[[2]netip.Addr]*stream {
	streams := map[[2]netip.Addr]*stream{}
	var now time.Time
	for p, err := s.Next(); err == nil; p, err = s.Next() {
		ip := header.IPv4(p.Data)
		tcp, src, dst := header.TCP(ip.Payload()), ip.SourceAddress(), ip.DestinationAddress()
		data, key := tcp.Payload(), [2]netip.Addr{src, dst}
		if p.Time.Before(now) || len(ip) > 1500 || !ip.IsChecksumValid() || !tcp.IsChecksumValid(src, dst, checksum.Checksum(data, 0), uint16(len(data))) {
			t.Fatalf("invalid packet %+v", p)
		}
		now = p.Time
		if tcp.Flags().Contains(header.TCPFlagSyn) {
			streams[key] = &stream{next: tcp.SequenceNumber() + 1}
			continue
		}
		if tcp.SequenceNumber() != streams[key].next {
			t.Fatalf("packet %d is out of sequence", p.Number)
		}
		streams[key].Write(data)
		streams[key].next += uint32(len(data))
		streams[[2]netip.Addr{dst, src}].acked = tcp.AckNumber()
	}
	return streams
}

// FuzzLog checks that a broker would receive exactly the messages that precede the first bad line.
func FuzzLog(f *testing.F) {
	for _, c := range logs {
		f.Add(c.text, uint8(c.rate))
	}
	f.Add(strings.Repeat(feedLine+`{"t":10,"dev":"b","qos":2,"topic":"a","hex":"`+strings.Repeat("ab", mss)+"\"}\n", 2), uint8(0))
	f.Fuzz(func(t *testing.T, text string, rate uint8) {
		all, err := readAll(NewReader(strings.NewReader(text), float64(rate)))
		if err != nil && (!strings.HasPrefix(err.Error(), "line ") || strings.ContainsAny(err.Error(), "\x1b\r\n")) {
			t.Errorf("error %q", err)
		}
		got, want := map[string][]string{}, map[string][]string{}
		for _, m := range all {
			want[m.Client] = append(want[m.Client], m.Topic, string(m.Payload))
		}
		for _, s := range reassemble(t, NewSynthesiser(NewReader(strings.NewReader(text), float64(rate)).Next)) {
			if s.acked != s.next {
				t.Error("data was not acknowledged")
			}
			for client := ""; s.Len() > 0; {
				packet, err := packets.ReadPacket(s)
				if err != nil {
					t.Fatal(err)
				}
				switch p := packet.(type) {
				case *packets.ConnectPacket:
					client = p.ClientIdentifier
				case *packets.PublishPacket:
					got[client] = append(got[client], p.TopicName, string(p.Payload))
				}
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
