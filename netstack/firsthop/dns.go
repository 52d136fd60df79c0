//go:build !slim

package firsthop

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"sheaf/parsers/ip"
)

const (
	// portQueries limits a guest's outstanding queries. A host looks up a few names at a time, A and AAAA for each.
	portQueries     = 32
	allQueries      = 512             // outstanding queries of all guests; each holds a socket
	resolverTimeout = 2 * time.Second // time per resolver, below the 5 s after which clients retry
)

// A relay forwards the guests' DNS queries to upstream resolvers.
type relay struct {
	resolvers []netip.AddrPort
	slots     chan struct{} // a semaphore for outstanding queries and TCP connections
}

func newRelay(resolvers []netip.AddrPort) *relay {
	return &relay{resolvers: append([]netip.AddrPort(nil), resolvers...), slots: make(chan struct{}, allQueries)}
}

// query relays a UDP DNS query from the guest. It drops the query if too many are outstanding, as any busy server
// would, and the guest retries.
func (p *port) query(h *ip.Header) {
	payload, ok := udpPayload(h)
	if !ok || !isQuery(payload) {
		p.count().malformed.Add(1)
		return
	}
	sport, _ := h.Ports()
	client := netip.AddrPortFrom(h.Src(), sport)
	router := netip.AddrPortFrom(h.Dst(), dnsPort)
	select {
	case p.queries <- struct{}{}:
	default:
		p.count().unserved.Add(1)
		return
	}
	select {
	case p.router.dns.slots <- struct{}{}:
	default:
		<-p.queries
		p.count().unserved.Add(1)
		return
	}
	p.count().queries.Add(1)
	query := append([]byte(nil), payload...)
	p.working.Go(func() {
		defer func() { <-p.router.dns.slots; <-p.queries }()
		answer := p.router.dns.resolve(p.ctx, query, p.router.mtu-overhead(client.Addr()))
		if p.ctx.Err() == nil && answer != nil {
			p.answerIP(datagram(router, client, answer))
		}
	})
}

// overhead returns the size of the IP and UDP headers of a datagram to a.
func overhead(a netip.Addr) int {
	if a.Is4() {
		return ip.MinIPv4 + lenUDP
	}
	return ip.MinIPv6 + lenUDP
}

// isQuery reports whether b is a DNS query with exactly one question. It examines nothing else.
func isQuery(b []byte) bool {
	var parser dnsmessage.Parser
	head, err := parser.Start(b)
	if err != nil || head.Response {
		return false
	}
	questions, err := parser.AllQuestions()
	return err == nil && len(questions) == 1 // Servers accept no other count.
}

// resolve tries the resolvers in order and returns the first response, with the query's ID restored. A response
// above limit bytes is replaced by an empty one with the TC bit set. If no resolver responds, resolve returns
// SERVFAIL.
func (r *relay) resolve(ctx context.Context, query []byte, limit int) []byte {
	for _, resolver := range r.resolvers {
		answer := exchange(ctx, resolver, query, limit+1)
		if answer == nil {
			continue
		}
		copy(answer, query[:2])
		if len(answer) > limit {
			return emptyResponse(answer, func(h *dnsmessage.Header) { h.Truncated = true }) // RFC 2181 section 9
		}
		return answer
	}
	return emptyResponse(query, func(h *dnsmessage.Header) { h.RCode = dnsmessage.RCodeServerFailure })
}

// exchange sends query to one resolver. It uses a random source port and ID (RFC 5452 section 9), whatever the
// guest chose. It returns at most room bytes of the response, or nil if none arrives.
func exchange(ctx context.Context, resolver netip.AddrPort, query []byte, room int) []byte {
	ctx, cancel := context.WithTimeout(ctx, resolverTimeout)
	defer cancel()
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "udp", resolver.String())
	if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	asked := append([]byte(nil), query...)
	_, _ = rand.Read(asked[:2]) // never fails
	if _, err := conn.Write(asked); err != nil {
		return nil
	}
	b := make([]byte, room)
	for {
		n, err := conn.Read(b)
		if err != nil {
			return nil
		}
		if answers(b[:n], asked) {
			return b[:n]
		}
	}
}

// answers reports whether b is a response with the same ID and question as query (RFC 5452 section 9.1).
func answers(b, query []byte) bool {
	var ask, answer dnsmessage.Parser
	asked, err := ask.Start(query)
	if err != nil {
		return false
	}
	head, err := answer.Start(b)
	if err != nil || !head.Response || head.ID != asked.ID {
		return false
	}
	want, _ := ask.Question()
	got, err := answer.Question()
	return err == nil && got.Name.String() == want.Name.String() && got.Type == want.Type && got.Class == want.Class
}

// emptyResponse builds a response that has the header and question of message b but no records. set adjusts the
// header. The result is nil if b has no valid question.
func emptyResponse(b []byte, set func(h *dnsmessage.Header)) []byte {
	var parser dnsmessage.Parser
	head, err := parser.Start(b)
	if err != nil {
		return nil
	}
	question, err := parser.Question()
	if err != nil {
		return nil
	}
	head.Response = true
	head.RecursionAvailable = true
	set(&head)
	m := dnsmessage.Message{Header: head, Questions: []dnsmessage.Question{question}}
	answer, err := m.Pack()
	if err != nil {
		return nil
	}
	return answer
}
