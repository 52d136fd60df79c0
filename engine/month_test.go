package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// The month comes with a reload, has all of the link, is shown, and goes on after a restart.
func TestMonth(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		text := metricsKey(t) + texts[0]
		broker, clients := start(t, texts[1]), start(t, text)
		waitUp(t, clients, broker)
		echo(t, dial(t, address))
		before := clients.g.Status()
		if before.Month != nil {
			t.Errorf("nobody asked for %+v", before.Month)
		}
		reload := func(text string) error {
			cfg, err := config.Parse([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			return clients.g.Reload(cfg)
		}
		text = fmt.Sprintf("price = '2 EUR/B'\nbudget = '1 MB/month'\nmonth_file = '%s/one'\n", t.TempDir()) + text
		if err := reload(text); err != nil {
			t.Fatal(err)
		}
		if m := clients.g.Status().Month; m.Bytes < before.Link.Sent+before.Link.Received || m.Money != 2*float64(m.Bytes) || m.Money == 0 {
			t.Errorf("%+v of %+v", m, before.Link)
		}
		if err := reload(strings.NewReplacer("/one", "/two", "EUR/", "USD/").Replace(text)); !errors.Is(err, ErrInPart) {
			t.Errorf("another file: %v", err)
		}
		metrics := clients.metrics(t)
		for _, want := range []string{
			"sheaf_month_bytes ", `sheaf_month_cost{currency="USD"} `, "sheaf_month_budget_bytes ", `sheaf_link_bytes_total{direction="sent"} `,
			`sheaf_carrier_bytes_total{direction="sent",kind="handshakes",peer="broker"} `, `sheaf_datagrams_total{outcome="sent",peer="broker"} `,
		} {
			if _, value, ok := strings.Cut(metrics, "\n"+want); !ok || value[0] == '0' {
				t.Errorf("the metrics have %s%.10s, want a value that does not begin with 0", want, value)
			}
		}
		clients.stop()
		sent, received := clients.g.path.tunnel.Total()
		startWith(t, text, slog.New(slog.DiscardHandler), func(g *Gateway) {
			if m := g.Status().Month; m.Bytes+m.Previous.Bytes != sent+received {
				t.Errorf("%+v after %d bytes", m, sent+received)
			}
		})
	})
}
