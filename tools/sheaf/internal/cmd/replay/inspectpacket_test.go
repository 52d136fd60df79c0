//go:build !slim

package replay

import (
	"fmt"
	"testing"
	"time"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestPacketsHaveTheirNumbersInTheCapture(t *testing.T) {
	// Each packet's port ends in its number. The two topics become groups, which changes the packets' order.
	var packets [][]byte
	for i, topic := range "cc-ababaaa" {
		packets = append(packets, segment(i+1, 1883, 0, mqttPublish(string(topic), "closed")))
	}
	packets[2] = packets[2][:10] // The third packet is skipped.
	file := packetCapture(t, time.Microsecond, packets...)
	for _, g := range frames(t, "--packet", "10", file)[0].Groups {
		for _, p := range g.Rebuilt {
			if p.From != fmt.Sprint("10.0.0.2:", 40000+p.Number) {
				t.Errorf("the packet from %s has the number %d", p.From, p.Number)
			}
		}
	}
	clitest.WantWords(t, inspect(t, "--packet", "8", file), "numbers 4, 6, 8-10 first", "numbers 5, 7 first", "chosen packet number 8 IPv4", "TCP 40008 > ")
	for number, want := range map[string]string{"3": "was skipped, so it is in no frame", "11": "has only 10 packets"} {
		r := clitest.Run(t, NewInspect(), nil, "--packet", number, file)
		clitest.WantWords(t, r.Stderr, want)
		if r.Code != cli.ExitUnusable || r.Stdout != "" {
			t.Errorf("--packet %s: %+v", number, r)
		}
	}
}
