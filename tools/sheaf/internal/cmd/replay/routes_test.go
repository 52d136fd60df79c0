package replay

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/tools/sheaf/internal/clitest"
)

// polling returns the writes of two devices that use a protocol which sheaf does not know.
func polling(server string) []hostWrite {
	return exchange{server, make([]byte, 400), make([]byte, 400)}.repeatedBy(2, 10*time.Second, 0)
}

func TestVerdictPrintsTheRoutesThatItAssumes(t *testing.T) {
	capture := captureOf(t, polling("192.0.2.9:502"))
	clitest.WantWords(t, replayText(t, capture), "Next, route the traffic", initCommand+" sudo sheaf set reach+=192.0.2.9")

	// HTTPS gets no route, so it counts in full.
	https := tlsExchange("192.0.2.7:443", 200, 900).repeatedBy(1, time.Minute, time.Second)
	mixed := captureOf(t, polling("192.0.2.9:502"), https)
	alone, both := verdictOf(t, capture), verdictOf(t, mixed)
	wantNear(t, "the traffic without a route", both.With-alone.With, both.Without-alone.Without, 0.01)
	clitest.WantWords(t, replayText(t, mixed), "reach+=192.0.2.9 ", "counts in full", "add --broker 192.0.2.7:443")
}

func TestNoRouteIsPrintedIntoTheSitesOwnLAN(t *testing.T) {
	report := replayText(t, captureOf(t, polling("10.1.0.99:502")))
	if !strings.Contains(report, "choose a set-up") || strings.Contains(report, "reach+=") {
		t.Errorf("want no route in:\n%s", verdictText(report))
	}
}

func TestPrintedRoutesAreBounded(t *testing.T) {
	for servers, want := range map[int]bool{16: true, 17: false} {
		var exchanges []exchange
		for i := range servers {
			exchanges = append(exchanges, exchange{fmt.Sprintf("192.0.2.%d:502", i+1), make([]byte, 400), nil})
		}
		report := replayText(t, exchangeCapture(t, exchanges...))
		if !strings.Contains(report, "sheaf would help.") || strings.Contains(report, "reach+=") != want {
			t.Errorf("%d servers: want a saving, and routes: %v, in:\n%s", servers, want, verdictText(report))
		}
	}
}

// The certificate does not take the routes away, so it must not seem to raise the bill.
func TestRangeIncludesTheRoutes(t *testing.T) {
	readings := tlsExchange("192.0.2.2:8883", 146, 4).repeatedBy(2, time.Minute, time.Second)
	capture := captureOf(t, readings, polling("192.0.2.9:502"))
	clitest.WantWords(t, replayText(t, capture), "needs a route", "--key FILE sudo sheaf set reach+=192.0.2.9")
	if v := verdictOf(t, capture); v.WithCertificate.Low == 0 || v.WithCertificate.Low > v.With {
		t.Errorf("got %+v, want a range that begins below the month without the certificate", v.Usage)
	}
}
