package engine_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"sheaf/engine"
	"sheaf/tunnel"
)

// This example embeds two gateways and connects them over loopback. They run in userspace mode, so
// they need no privileges. A program usually runs one, and may also get its configuration from
// [engine.LoadConfig].
func Example() {
	dir, err := os.MkdirTemp("", "sheaf")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	hubKey, siteKey, socket := filepath.Join(dir, "hub.key"), filepath.Join(dir, "site.key"), filepath.Join(dir, "control")
	hubFingerprint, siteFingerprint := createKey(hubKey), createKey(siteKey)

	// The hub passes connections for 10.2.0.10:1883 on to a broker on its own host.
	hub := newGateway(&engine.Config{
		Key:     hubKey,
		Listen:  "127.0.0.1:0",
		Control: socket,
		Terminate: &engine.Terminate{
			Prefixes: prefixes("10.2.0.10/32"),
			Map:      map[string]string{"10.2.0.10:1883": "127.0.0.1:1883"},
		},
		Peers: []engine.Peer{{
			Name:        "site",
			Fingerprint: engine.Fingerprints{siteFingerprint.String()},
			Allowed:     prefixes("10.99.0.2/32"),
		}},
	})
	defer hub.Close()

	// The site forwards a local port to that broker. Port 0 picks a free one.
	site := newGateway(&engine.Config{
		Key:     siteKey,
		Control: "off",
		Address: prefixes("10.99.0.2/32"),
		Forward: []engine.Forward{{From: "tcp:127.0.0.1:0", To: "10.2.0.10:1883"}},
		Window:  engine.Duration{Duration: 20 * time.Millisecond},
		Peers: []engine.Peer{{
			Name:        "hub",
			Fingerprint: engine.Fingerprints{hubFingerprint.String()},
			Endpoint:    hub.Addr().String(),
			Allowed:     prefixes("10.2.0.0/24"),
		}},
	})
	defer site.Close()

	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, g := range []*engine.Gateway{hub, site} {
		running.Go(func() {
			if err := g.Run(ctx); err != nil {
				log.Fatal(err)
			}
		})
	}
	for !hub.Status().Peers[0].Up {
		time.Sleep(10 * time.Millisecond)
	}

	// A Client gets the same status from outside the gateway's process.
	status, err := engine.NewClient(socket).Status(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, p := range status.Peers {
		fmt.Println(p.Name, p.Allowed, "is", p.Condition())
	}
	// Output:
	// site [10.99.0.2/32] is up
}

func createKey(path string) tunnel.Fingerprint {
	key, err := tunnel.GenerateKey()
	if err == nil {
		err = key.Save(path)
	}
	if err != nil {
		log.Fatal(err)
	}
	return key.Fingerprint()
}

func prefixes(text string) engine.Prefixes {
	return engine.Prefixes{{Prefix: netip.MustParsePrefix(text)}}
}

func newGateway(cfg *engine.Config) *engine.Gateway {
	g, err := engine.New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		log.Fatal(err)
	}
	return g
}
