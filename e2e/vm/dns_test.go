//go:build linux

package vm

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// resolver configures the dns role, a DNS server with a single record.
type resolver struct {
	At      netip.AddrPort
	Name    string // with a dot at its end
	Address netip.Addr
}

// hostResolver is the DNS server on the hypervisor's host.
var hostResolver = resolver{netip.MustParseAddrPort("127.0.0.1:5353"), "broker.example.net.", netip.MustParseAddr("192.0.2.77")}

func serveDNS(a resolver) (queries int, err error) {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(a.At))
	if err != nil {
		return 0, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		b := make([]byte, 1500)
		for {
			n, from, err := c.ReadFromUDPAddrPort(b)
			if err != nil {
				return
			}
			queries++
			if answer := a.answer(b[:n]); answer != nil {
				_, _ = c.WriteToUDPAddrPort(answer, from)
			}
		}
	}()
	lab.SignalReady()
	lab.AwaitFinish()
	c.Close()
	<-done
	return queries, nil
}

// answer returns the response to a query, or nil if the query is malformed.
func (a resolver) answer(query []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	q := m.Questions[0]
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	switch {
	case q.Name.String() != a.Name:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		h := dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class, TTL: 60}
		m.Answers = []dnsmessage.Resource{{Header: h, Body: &dnsmessage.AResource{A: a.Address.As4()}}}
	}
	answer, _ := m.Pack()
	return answer
}

// The guests' router accepts DNS queries over IPv4 and IPv6 and forwards them to the host's resolver.
func (h *hypervisor) names(t *testing.T) {
	server := h.host.Site.Router.StartRole("dns", hostResolver)
	h.useMixed()
	for i, g := range h.guests {
		for _, router := range lastGuestID.routers(mixed(i + 1)) {
			ask := order.Resolve{Server: netip.AddrPortFrom(router, 53), Name: hostResolver.Name}
			var got []netip.Addr
			g.ask("resolve", ask, &got)
			if !slices.Equal(got, []netip.Addr{hostResolver.Address}) {
				t.Errorf("guest %d: %s is %v at %v", i+1, hostResolver.Name, got, router)
			}
			ask.Name = "nobody." + hostResolver.Name
			if err := g.try("resolve", ask, &got); err == nil {
				t.Errorf("guest %d: %s is %v at %v", i+1, ask.Name, got, router)
			}
		}
	}
	var queries int
	server.Finish(&queries)
	if queries == 0 {
		t.Error("the resolver was not asked")
	}
}
