package replay_test

import (
	"fmt"
	"log"
	"os"

	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
	"sheaf/pcap"
	"sheaf/tools/replay"
)

// This example replays a capture of MQTT traffic, and reports what the tunnel would save.
func Example() {
	f, err := os.Open("../../testdata/fanout-10-ipv6.pcap.gz")
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close()
	capture, err := pcap.NewReader(f)
	if err != nil {
		log.Fatal(err)
	}
	r, err := replay.New(replay.Config{
		Lane:     aggregate.Config{Registry: builtin.Registry()},
		Overhead: 60, // This estimates the headers of each packet on the link.
	})
	if err != nil {
		log.Fatal(err)
	}
	if _, _, err := r.Run(capture); err != nil {
		log.Fatal(err)
	}
	total := r.Total() // Replay.Report has the details by protocol and topic.
	fmt.Println(total.Identical, "of", total.Packets, "packets came out identical")
	fmt.Println("saves more than half:", total.BytesWire < total.BytesIn/2)
	// Output:
	// 943 of 943 packets came out identical
	// saves more than half: true
}
