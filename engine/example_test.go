package engine_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"sheaf/engine"
	"sheaf/tunnel"
)

// This example embeds two gateways and connects them over loopback. They run in userspace mode, so
// they need no privileges. A program usually runs one, and gets its configuration from
// [engine.LoadConfig].
func Example() {
	dir, err := os.MkdirTemp("", "sheaf")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	hubKey, siteKey, socket := filepath.Join(dir, "hub.key"), filepath.Join(dir, "site.key"), filepath.Join(dir, "control")
	hubFingerprint, siteFingerprint := createKey(hubKey), createKey(siteKey)

	// The hub passes connections for 10.2.0.10 on to the broker.
	hub := newGateway(fmt.Sprintf(`
		key = %q
		listen = "127.0.0.1:0"
		control = %q
		terminate = { prefixes = ["10.2.0.10/32"], map = { "10.2.0.10:1883" = "127.0.0.1:1883" } }

		[[peer]]
		name = "site"
		fingerprint = %q
		allowed = ["10.99.0.2/32"]`, hubKey, socket, siteFingerprint))
	defer hub.Close()

	// The site passes connections from the broker's network on to a local server.
	site := newGateway(fmt.Sprintf(`
		key = %q
		control = "off"
		terminate = { prefixes = ["10.99.0.2/32"], map = { "10.99.0.2:8080" = "127.0.0.1:8080" } }

		[[peer]]
		name = "hub"
		fingerprint = %q
		endpoint = %q
		allowed = ["10.2.0.0/24"]`, siteKey, hubFingerprint, hub.Addr()))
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

func newGateway(toml string) *engine.Gateway {
	cfg, err := engine.ParseConfig([]byte(toml))
	if err != nil {
		log.Fatal(err)
	}
	g, err := engine.New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		log.Fatal(err)
	}
	return g
}
