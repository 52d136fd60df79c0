package tlsterm

import (
	"crypto/tls"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/tlsterm/keyless"
)

func TestObstacleIsFoundOutAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p profileCache
		offer := new(keyless.Offer)
		p.noteObstacle(offer, errStaples)
		time.Sleep(obstacleTime - time.Nanosecond)
		before := p.obstacleFor(offer)
		time.Sleep(time.Nanosecond)
		if after := p.obstacleFor(offer); before != errStaples || after != nil {
			t.Errorf("the obstacle is %v before its end, and %v at it", before, after)
		}
	})
}

func TestObstaclesAreBounded(t *testing.T) {
	var p profileCache
	for i := 1; i <= maxObstacles+1; i++ {
		offer := &keyless.Offer{ServerName: fmt.Sprint(i)}
		p.noteObstacle(offer, errOtherCertificate)
		if want := (i-1)%maxObstacles + 1; len(p.obstacles) != want || p.obstacleFor(offer) == nil {
			t.Errorf("%d of %d obstacles are kept, want %d with the latest", len(p.obstacles), i, want)
		}
	}
}

// A connection that ends early may not have read its ticket.
func TestBrokerThatStopsSendingTicketsIsNoticed(t *testing.T) {
	for lasted, want := range map[time.Duration]bool{ticketTime - time.Nanosecond: true, ticketTime: false} {
		synctest.Test(t, func(t *testing.T) {
			v := new(StandIn).newDeviceConn(t.Context(), &Device{Site: new(Site)})
			v.certificate, v.version, v.answeredAt = new(tls.Certificate), tls.VersionTLS12, time.Now()
			v.profiles.noteTickets(tls.VersionTLS12, true)
			time.Sleep(lasted)
			v.end()
			if got := v.profiles.expected(new(keyless.Offer)).SendsTickets; got != want {
				t.Errorf("after a connection of %v without a ticket, the hub sends tickets: %v", lasted, got)
			}
		})
	}
}
