//go:build !slim

package netstack_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"

	"sheaf/netstack"
)

// This example relays a connection between two userspace stacks, as two gateways do. It copies their packets directly,
// where a gateway would send them through its tunnel.
func Example() {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	go greet(server)

	near, far := newStack("10.99.0.1/24"), newStack("10.99.0.2/24")
	defer near.Close()
	defer far.Close()
	go copyPackets(far, near)
	go copyPackets(near, far)

	// The far stack accepts the connections for 10.2.0.10, and relays them to the server.
	_, err = far.Terminate(netstack.TerminateConfig{
		Prefixes: []netip.Prefix{netip.MustParsePrefix("10.2.0.10/32")},
		Map:      func(netip.AddrPort) netip.AddrPort { return server.Addr().(*net.TCPAddr).AddrPort() },
	})
	if err != nil {
		log.Fatal(err)
	}

	// The near stack listens on a local port once that address has answered.
	reachable := make(chan error, 2)
	forwarder, err := near.Forward(context.Background(), netstack.ForwardConfig{
		From:    "tcp:127.0.0.1:0",
		To:      netip.MustParseAddrPort("10.2.0.10:1883"),
		Changed: func(err error) { reachable <- err },
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := <-reachable; err != nil {
		log.Fatal(err)
	}

	client, err := net.Dial("tcp", forwarder.Addr().String())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	greeting, err := io.ReadAll(client)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", greeting)
	// Output: hello
}

func newStack(address string) *netstack.Stack {
	s, err := netstack.NewStack(netstack.StackConfig{Addresses: []netip.Prefix{netip.MustParsePrefix(address)}})
	if err != nil {
		log.Fatal(err)
	}
	return s
}

// copyPackets passes the packets of one stack to the other, until the source is closed.
func copyPackets(dst, src *netstack.Stack) {
	bufs, sizes := make([][]byte, src.BatchSize()), make([]int, src.BatchSize())
	for i := range bufs {
		bufs[i] = make([]byte, netstack.MaxPacket)
	}
	for {
		n, err := src.Read(bufs, sizes)
		if err != nil {
			return
		}
		for i := range n {
			dst.Input([][]byte{bufs[i][:sizes[i]]})
		}
	}
}

// greet answers each client, until the listener is closed.
func greet(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		fmt.Fprint(c, "hello")
		c.Close()
	}
}
