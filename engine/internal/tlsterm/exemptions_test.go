package tlsterm

import (
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestExemptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e exemptions
		client, other := netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.2.0.1")
		want := func(when string, generation int, forClient, forOther bool) {
			t.Helper()
			if a, b := e.reason(client, generation) != nil, e.reason(other, generation) != nil; a != forClient || b != forOther {
				t.Errorf("%s: the client is exempt: %v, and another: %v", when, a, b)
			}
		}
		fail := func(times int) {
			for range times {
				e.count(client, 1, io.EOF)
			}
		}
		fail(maxFailures - 1)
		e.count(client, 1, nil)
		fail(maxFailures - 1)
		want("below the limit", 1, false, false)
		fail(1)
		time.Sleep(exemptionTime)
		want("at the limit", 1, true, false)
		time.Sleep(time.Nanosecond)
		want("later", 1, false, false)

		a := client
		for range maxFailingClients {
			a = a.Next()
			e.count(a, 1, io.EOF)
		}
		want("with a full table", 1, false, false)
		fail(1)
		want("with one client more", 1, true, true)
		want("with a new certificate", 2, false, false)
	})
}
