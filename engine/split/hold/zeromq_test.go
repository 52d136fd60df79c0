package hold

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/split/stream"
)

var zeroMQGreeting = "\xff\x00\x00\x00\x00\x00\x00\x00\x01\x7f\x03\x01NULL" + strings.Repeat("\x00", 48)

// zeroMQCommand returns a command whose metadata has the given names and values.
func zeroMQCommand(name string, properties ...string) string {
	body := withLength(1, name)
	for pair := range slices.Chunk(properties, 2) {
		body += withLength(1, pair[0]) + withLength(4, pair[1])
	}
	return string(binary.BigEndian.AppendUint64([]byte{6}, uint64(len(body)))) + body
}

func TestSocketTypeSaysWhetherAReplyCanCome(t *testing.T) {
	ready := func(kind string) string { return zeroMQCommand("READY", "Socket-Type", kind) }
	// padded returns a publisher's READY with which its handshake has the given size.
	padded := func(size int) string {
		empty := zeroMQGreeting + zeroMQCommand("READY", "Socket-Type", "PUB", "X-Pad", "")
		return zeroMQCommand("READY", "Socket-Type", "PUB", "X-Pad", strings.Repeat("x", size-len(empty)))
	}
	for name, test := range map[string]struct {
		commands string
		want     stream.Delivery
	}{
		"PUB":                    {ready("PUB"), long},
		"XPUB":                   {ready("XPUB"), long},
		"PUSH":                   {ready("PUSH"), long},
		"REQ":                    {ready("REQ"), confirm},
		"DEALER":                 {ready("DEALER"), confirm},
		"PAIR":                   {ready("PAIR"), confirm},
		"after another property": {zeroMQCommand("READY", "Identity", "PUB", "socket-type", "PUB"), long},
		"only in a value":        {zeroMQCommand("READY", "Identity", "\x0bSocket-Type\x00\x00\x00\x03PUB", "Socket-Type", "REQ"), confirm},
		"a client of PLAIN":      {zeroMQCommand("HELLO") + zeroMQCommand("INITIATE", "Socket-Type", "PUSH"), long},
		"no type":                {zeroMQCommand("READY"), confirm},
		"the longest handshake":  {padded(maxZeroMQHandshake), long},
		"a longer one":           {padded(maxZeroMQHandshake + 1), confirm},
	} {
		for _, size := range []int{10, 4096} {
			c := newClient(t, 5556)
			for part := range slices.Chunk([]byte(zeroMQGreeting+test.commands), size) {
				c.send(string(part))
			}
			if got := c.send("\x01\x04pump\x00\x02on"); got != test.want {
				t.Errorf("%s in parts of %d bytes: %+v, want %+v", name, size, got, test.want)
			}
			if got := c.send("\x01\x07alarm/a\x00\x02on"); got != urgent {
				t.Errorf("%s: an alarm gets %+v", name, got)
			}
		}
	}
}

func FuzzSocketType(f *testing.F) {
	f.Add(zeroMQCommand("READY", "Socket-Type", "PUB"), 70)
	f.Fuzz(func(t *testing.T, commands string, cut int) {
		b := []byte(zeroMQGreeting + commands)
		cut = min(max(cut, 0), len(b))
		var whole, parts socketType
		whole.sent(b)
		parts.sent(b[:cut])
		parts.sent(b[cut:])
		if whole.isOneWay != parts.isOneWay || len(parts.handshake) >= maxZeroMQHandshake {
			t.Errorf("%+v at once, and %+v in two parts", whole, parts)
		}
	})
}
