package replay

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/sheaf/internal/clitest"
)

// polling returns the writes of two devices that use a protocol which sheaf does not know.
func polling(server string) []hostWrite {
	return exchange{server, make([]byte, 400), make([]byte, 400)}.repeatedBy(2, 10*time.Second, 0)
}

// A route would make the whole host unreachable while the gateway is stopped.
func TestVerdictAdoptsAServerOfAnUnknownProtocol(t *testing.T) {
	const etcd, influxDB = "192.0.2.9:2379", "192.0.2.9:8086"
	capture := captureOf(t, polling(etcd), polling(influxDB))
	report := replayText(t, capture)
	clitest.WantWords(t, report, "sheaf would help.", "Next, adopt each server")
	if got := adoptedIn(report); !slices.Equal(got, []string{etcd, influxDB}) || strings.Contains(report, "reach+=") {
		t.Errorf("want both servers adopted, and no route, in:\n%s", verdictText(report))
	}
	hub := clitest.Edited(t, meteredHub(t), "[sites]", fmt.Sprintf("[sites]\nadopt = [%q, %q]", etcd, influxDB))
	if got, want := verdictOf(t, capture).Usage, verdictOf(t, capture, "-c", hub).Usage; got != want {
		t.Errorf("got %+v, want %+v as with the configuration that the commands write", got, want)
	}

	// The adoption must not hide that most of the traffic is of an unknown kind.
	https := tlsExchange("192.0.2.7:443", 200, 9000).repeatedBy(1, 10*time.Second, time.Second)
	clitest.WantWords(t, replayText(t, captureOf(t, polling(influxDB), https)), "No verdict")
}

func TestHostIsRoutedUnlessAllItsServersCanBeAdopted(t *testing.T) {
	onPorts := func(first, n int) (all []exchange) {
		for port := range n {
			all = append(all, exchange{fmt.Sprint("192.0.2.9:", first+port), make([]byte, 400), nil})
		}
		return all
	}
	for name, c := range map[string]struct {
		capture string
		adopted int
	}{
		"the last fixed port": {exchangeCapture(t, onPorts(32767, 1)...), 1},
		"a dynamic port too":  {exchangeCapture(t, onPorts(32767, 2)...), 0},
		"at the hub's limit":  {exchangeCapture(t, onPorts(7000, brokeraddr.MaxAdopted)...), brokeraddr.MaxAdopted},
		"past that limit":     {exchangeCapture(t, onPorts(7000, brokeraddr.MaxAdopted+1)...), 0},
	} {
		report := replayText(t, c.capture)
		if len(adoptedIn(report)) != c.adopted || strings.Contains(report, "reach+=192.0.2.9") != (c.adopted == 0) {
			t.Errorf("%s: want %d adopted servers, or else a route, in:\n%s", name, c.adopted, verdictText(report))
		}
	}
}

func TestVerdictPrintsTheRoutesThatItAssumes(t *testing.T) {
	capture := captureOf(t, polling("192.0.2.9:39502"))
	clitest.WantWords(t, replayText(t, capture), "Next, route the traffic", initCommand+" sudo sheaf set reach+=192.0.2.9")

	// HTTPS gets no route, so it counts in full.
	https := tlsExchange("192.0.2.7:443", 200, 900).repeatedBy(1, time.Minute, time.Second)
	mixed := captureOf(t, polling("192.0.2.9:39502"), https)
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
			exchanges = append(exchanges, exchange{fmt.Sprintf("192.0.2.%d:39502", i+1), make([]byte, 400), nil})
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
	capture := captureOf(t, readings, polling("192.0.2.9:39502"))
	clitest.WantWords(t, replayText(t, capture), "needs a route", "--key FILE sudo sheaf set reach+=192.0.2.9")
	if v := verdictOf(t, capture); v.WithCertificate.Low == 0 || v.WithCertificate.Low > v.With {
		t.Errorf("got %+v, want a range that begins below the month without the certificate", v.Usage)
	}
}
