//go:build linux

package simulate

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"

	"sheaf/tunnel"
)

// An exchange is traffic that no parser knows. A client at the site sends requests to a server at the hub,
// and awaits each reply before it pauses.
type exchange struct {
	name           string
	class          tunnel.Class
	udp, v6        bool
	redials        bool // redials gives each request a socket of its own.
	request, reply int  // These are sizes in bytes. A reply of 0 is not sent.
	noise          int  // noise is the number of incompressible bytes in each of them.
	pause          time.Duration
}

// payload returns a request or reply of the given size.
func (x *exchange) payload(random *rand.ChaCha8, size int) []byte {
	b := make([]byte, size)
	random.Read(b[size-x.noise:])
	return b
}

// server returns the server's address.
func (x *exchange) server() netip.AddrPort {
	return netip.AddrPortFrom(hostAddr(1, x.v6), ports[x.class])
}

func fullAddress(a netip.AddrPort) *tcpip.FullAddress {
	return &tcpip.FullAddress{Addr: a.Addr(), Port: a.Port()}
}

// serveUDP answers requests until the simulation ends.
func (x *exchange) serveUDP(w *world) {
	c, err := gonet.DialUDP(w.sites[1].hosts.stack, fullAddress(x.server()), nil, protocolOf(x.server().Addr()))
	must(err)
	context.AfterFunc(w.ctx, func() { c.Close() })
	random := rand.NewChaCha8([32]byte{1})
	for {
		_, from, err := c.ReadFrom(make([]byte, x.request))
		if err != nil {
			return
		}
		if x.reply > 0 {
			c.WriteTo(x.payload(random, x.reply), from)
		}
	}
}

// serveTCP answers requests, on one connection at a time, until the simulation ends.
func (x *exchange) serveTCP(w *world) {
	closeAtEnd := func(c io.Closer) { context.AfterFunc(w.ctx, func() { c.Close() }) }
	listener := w.sites[1].hosts.listen(x.server().Port(), closeAtEnd)
	closeAtEnd(listener)
	random := rand.NewChaCha8([32]byte{1})
	for {
		c, err := listener.AcceptTCP()
		if err != nil {
			return
		}
		for err == nil {
			_, err = io.ReadFull(c, make([]byte, x.request))
			if err == nil && x.reply > 0 {
				_, err = c.Write(x.payload(random, x.reply))
			}
		}
		c.Close()
	}
}

func (x *exchange) dial(w *world) (net.Conn, error) {
	if x.udp {
		return gonet.DialUDP(w.sites[0].hosts.stack, nil, fullAddress(x.server()), protocolOf(x.server().Addr()))
	}
	return w.sites[0].hosts.dial(w.ctx, x.server(), 0)
}

// run starts the server and sends a number of requests. It returns the link's bytes for each of the
// later half, and the longest time that any reply took.
func (x *exchange) run(w *world, requests int) (bytes float64, slowest time.Duration) {
	if x.udp {
		go x.serveUDP(w)
	} else {
		go x.serveTCP(w)
	}
	time.Sleep(connected)
	random := rand.NewChaCha8([32]byte{})
	var c net.Conn
	var err error
	before := 0
	for i := range requests {
		if i == requests/2 {
			before = read(w, &w.offered)
		}
		if i == 0 || x.redials {
			c, err = x.dial(w)
			must(err)
		}
		began := time.Now()
		c.SetDeadline(began.Add(minute))
		c.Write(x.payload(random, x.request))
		if _, err := io.ReadFull(c, make([]byte, x.reply)); err != nil {
			w.find(lost, "reply %d: %v", i, err)
		}
		slowest = max(slowest, time.Since(began))
		if x.redials {
			c.Close()
		}
		time.Sleep(x.pause)
	}
	defer c.Close()
	return float64(read(w, &w.offered)-before) / float64(requests-requests/2), slowest
}
