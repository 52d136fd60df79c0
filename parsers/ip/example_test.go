package ip_test

import (
	"fmt"
	"log"

	"sheaf/parsers/ip"
)

// A Header borrows the packet, and can be used again for the next one.
func ExampleHeader() {
	packet := []byte("\x45\x00\x00\x1c\x00\x00\x00\x00\x40\x11\x66\xcf\x0a\x00\x00\x02\x0a\x00\x00\x01" + // IPv4
		"\x9c\x40\x16\x33\x00\x08\x00\x00") // UDP
	var h ip.Header
	if err := h.Parse(packet); err != nil {
		log.Fatal(err)
	}
	from, to := h.Ports()
	fmt.Printf("%v port %d to %v port %d, UDP: %v\n", h.Src(), from, h.Dst(), to, h.Proto == ip.UDP)
	// Output: 10.0.0.2 port 40000 to 10.0.0.1 port 5683, UDP: true
}
