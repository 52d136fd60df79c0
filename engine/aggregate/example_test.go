package aggregate_test

import (
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"

	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
)

// This example encodes the packets in which a broker sends one MQTT message to 20 subscribers, and
// decodes them at the other end.
func Example() {
	// Both ends need the same configuration.
	cfg := aggregate.Config{Registry: builtin.Registry()}
	sender, err := aggregate.NewLane(cfg)
	if err != nil {
		log.Fatal(err)
	}
	receiver, err := aggregate.NewLane(cfg)
	if err != nil {
		log.Fatal(err)
	}

	// The codec has no clock, so the caller supplies the time. A frame must be flushed once its
	// deadline has come, before the next packet is added.
	var now time.Duration
	var stream []byte
	sent := map[string]bool{}
	for subscriber := range byte(20) {
		packet := publishTo(subscriber)
		sent[string(packet)] = true
		if err := sender.Merger.Add(now, packet); err != nil {
			log.Fatal(err)
		}
		if at, why, ok := sender.Merger.Deadline(); ok && at <= now {
			stream = sender.Merger.Flush(stream, now, why)
		}
	}
	if at, why, ok := sender.Merger.Deadline(); ok {
		stream = sender.Merger.Flush(stream, at, why)
	}
	fmt.Println("less than half the size:", len(stream) < 20*len(publishTo(0))/2)

	// Frames must arrive in order. Packets keep their order within each flow.
	identical := 0
	for len(stream) > 0 {
		packets, n, err := receiver.Expander.Expand(stream)
		if err != nil {
			log.Fatal(err)
		}
		for _, packet := range packets { // They are valid until the next call of Expand.
			if sent[string(packet)] {
				identical++
			}
		}
		stream = stream[n:]
	}
	fmt.Println("identical packets:", identical)
	// Output:
	// less than half the size: true
	// identical packets: 20
}

// publishTo returns an IP packet with an MQTT PUBLISH.
func publishTo(subscriber byte) []byte {
	const topic, payload = "plant/7/temperature", `{"celsius":21.5}`
	message := slices.Concat([]byte{0x30, byte(2 + len(topic) + len(payload)), 0, byte(len(topic))}, []byte(topic+payload))
	ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolTCP, SrcIP: []byte{10, 2, 0, 10}, DstIP: []byte{10, 1, 0, 10 + subscriber}}
	tcp := &layers.TCP{SrcPort: 1883, DstPort: 40000, Seq: 1, Ack: 1, ACK: true, PSH: true, Window: 512}
	if err := tcp.SetNetworkLayerForChecksum(ip); err != nil {
		log.Fatal(err)
	}
	b := gopacket.NewSerializeBuffer()
	if err := gopacket.SerializeLayers(b, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}, ip, tcp, gopacket.Payload(message)); err != nil {
		log.Fatal(err)
	}
	return b.Bytes()
}
