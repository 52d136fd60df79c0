//go:build !short

package check

import (
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	nats "github.com/nats-io/nats-server/v2/server"
)

func startNATS(t *testing.T) string {
	s, err := nats.NewServer(&nats.Options{Host: "127.0.0.1", Port: nats.RANDOM_PORT, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("nats-server does not start")
	}
	return s.Addr().String()
}

func startRedis(t *testing.T) string { return miniredis.RunT(t).Addr() }

func TestRunDetectsPathFaultsOfNATSAndRedis(t *testing.T) {
	checkPathFaults(t, brokers{"nats": startNATS, "jetstream": startNATS, "redis": startRedis})
}
