package socket

import (
	"encoding/binary"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/qlog"
)

// A roamingPeer stands for a peer and for quic-go's connection with it.
type roamingPeer struct {
	*Roamer
	packet []byte // packet has the newest connection ID.
	number qlog.PacketNumber
}

func atPort(port int) *net.UDPAddr { return &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: port} }

func newRoamingPeer(table *roamers, id uint32) *roamingPeer {
	p, first := &roamingPeer{Roamer: &Roamer{table: table}}, atPort(1)
	p.issue(0, id)
	p.Start(func() net.Addr { return first })
	return p
}

func (p *roamingPeer) issue(sequence uint64, id uint32) {
	p.packet = binary.BigEndian.AppendUint32([]byte{fixedBit}, id)
	frame := &qlog.NewConnectionIDFrame{SequenceNumber: sequence, ConnectionID: quic.ConnectionIDFromBytes(p.packet[1:])}
	p.Record(qlog.PacketSent{Header: qlog.PacketHeader{PacketType: qlog.PacketType1RTT}, Frames: []qlog.Frame{{Frame: frame}}})
}

func (p *roamingPeer) arrive(port int) { p.table.source(p.packet, atPort(port)) }

// authentic returns quic-go's report of the peer's next packet.
func (p *roamingPeer) authentic() qlog.PacketReceived {
	p.number++
	header := qlog.PacketHeader{PacketType: qlog.PacketType1RTT, PacketNumber: p.number, DestConnectionID: quic.ConnectionIDFromBytes(p.packet[1:])}
	return qlog.PacketReceived{Header: header}
}

func TestRoamerMovesOnlyForTheCandidatesPacket(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*roamingPeer)         // before runs ahead of the quiet period.
		early  time.Duration              // early shortens that period.
		after  func(*roamingPeer)         // after runs between the packet from a new port and the report.
		change func(*qlog.PacketReceived) // change alters the report.
		moves  bool
	}{
		"after the quiet period":       {moves: true},
		"just before its end":          {early: 1},
		"two packets from the port":    {after: func(p *roamingPeer) { p.arrive(2) }, moves: true},
		"then one from the old port":   {after: func(p *roamingPeer) { p.arrive(1) }},
		"then one from a third port":   {after: func(p *roamingPeer) { p.arrive(3) }},
		"the port returns after that":  {after: func(p *roamingPeer) { p.arrive(1); p.arrive(2) }},
		"an earlier packet is queued":  {before: func(p *roamingPeer) { p.arrive(1) }},
		"an earlier one was dropped":   {before: func(p *roamingPeer) { p.arrive(3); p.Record(qlog.PacketDropped{}) }, moves: true},
		"quic-go is validating a path": {before: func(p *roamingPeer) { p.Record(qlog.TupleAssigned{TupleID: "1"}) }},
		"an older number":              {change: func(e *qlog.PacketReceived) { e.Header.PacketNumber -= 2 }},
		"another ID":                   {change: func(e *qlog.PacketReceived) { e.Header.DestConnectionID = quic.ConnectionID{} }},
		"behind a long header":         {change: func(e *qlog.PacketReceived) { e.DatagramPayloadChecksum = 1 }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newRoamingPeer(newRoamers(), 7)
				p.Record(p.authentic())
				if c.before != nil {
					c.before(p)
				}
				time.Sleep(minQuiet - c.early)
				p.arrive(2)
				if c.after != nil {
					c.after(p)
				}
				report := p.authentic()
				if c.change != nil {
					c.change(&report)
				}
				moved, port := p.Record(report), p.table.destination(p.known).Port
				if moved != c.moves || (port == 2) != c.moves || p.Addr().Port != port {
					t.Errorf("moved is %v, packets go to port %d, and the address is %v", moved, port, p.Addr())
				}
			})
		})
	}
}

func TestRoamersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, peers := newRoamers(), make([]*roamingPeer, 10000)
		for i := range peers {
			peers[i] = newRoamingPeer(table, uint32(i))
		}
		for round := 1; round <= 2*maxIDs; round++ {
			time.Sleep(minQuiet)
			for i, p := range peers {
				p.issue(uint64(round), uint32(round*len(peers)+i))
				p.arrive(1 + round + i)
				p.Record(p.authentic())
				p.arrive(1) // It makes a stand-in.
				p.Record(qlog.PacketDropped{})
				if got := table.destination(p.known).Port; got != 1+round+i {
					t.Fatalf("the packets for peer %d go to port %d in round %d", i, got, round)
				}
			}
		}
		if len(table.byID) != maxIDs*len(peers) || len(table.redirects) != 2*len(peers) {
			t.Errorf("%d IDs and %d redirects", len(table.byID), len(table.redirects))
		}
		for _, p := range peers {
			p.Close()
		}
		if len(table.byID)+len(table.redirects) > 0 {
			t.Errorf("%d IDs and %d redirects remain", len(table.byID), len(table.redirects))
		}
	})
}

func TestRoamerDoesNotAllocate(t *testing.T) {
	u := NewUDP(nil, UDPConfig{Roaming: true})
	p, from := newRoamingPeer(u.roamers, 7), atPort(2)
	p.arrive(from.Port)
	if !p.Record(p.authentic()) {
		t.Fatal("the peer has not moved")
	}
	allocs := testing.AllocsPerRun(100, func() {
		u.roamers.destination(u.source(p.packet, from).(*net.UDPAddr))
		p.Record(p.authentic())
		p.Record(qlog.PacketSent{Header: qlog.PacketHeader{PacketType: qlog.PacketType1RTT}})
	})
	if allocs > 0 {
		t.Errorf("%v allocations for a packet and its reply", allocs)
	}
}
