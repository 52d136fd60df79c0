//go:build bubble

package engine

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
)

// An agedSite is a metered site whose devices talk to an echo server behind the hub.
type agedSite struct {
	*site
	text, forward string
	devices       []net.Conn
}

// startAgedHub returns a hub, and sites that have not started yet.
func startAgedHub(t *memoryTest, count int, limit string) (hub *site, sites []*agedSite) {
	const common = "key = %q\ncontrol = 'off'\nprofile = 'metered'\n"
	const hubText = common + `listen = %q
split = {}
memory = { process = %q }
terminate = { prefixes = ["10.2.0.10/32"], map = { "10.2.0.10:1883" = %q } }
`
	const siteText = common + `address = [%q]
carrier = [%q]
split = {}
peer = [{ name = "hub", fingerprint = %q, endpoint = %q, allowed = ["10.2.0.0/24"] }]
forward = [{ from = "tcp:%s", to = "10.2.0.10:1883" }]
`
	listen := t.network.Free()
	hubKey := filepath.Join(t.TempDir(), "key")
	fingerprint := newKey(t, hubKey)
	text := fmt.Sprintf(hubText, hubKey, listen, limit, echoServer(t))

	for i := range count {
		key := filepath.Join(t.TempDir(), "key")
		address := fmt.Sprint("10.99.0.", 1+i)
		text += fmt.Sprintf("[[peer]]\nname = 'site%d'\nfingerprint = %q\nallowed = [%q]\n", i, newKey(t, key), address)

		s := &agedSite{forward: t.network.Free()}
		s.text = fmt.Sprintf(siteText, key, address, []string{"quic", "tls"}[i%2], fingerprint, listen, s.forward)
		sites = append(sites, s)
	}
	return start(t, text), sites
}

func (s *agedSite) connect(t *memoryTest, devices int) {
	s.site = start(t, s.text)
	waitUp(t, s.site)
	s.devices = nil
	for range devices {
		s.devices = append(s.devices, dial(t, s.forward))
	}
}

func wantEcho(t testing.TB, c net.Conn, data []byte) {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(hangGuard))
	go c.Write(data) // The read notices a failure.
	got := make([]byte, len(data))
	if n, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%d of %d bytes have returned, or they differ: %v", n, len(data), err)
	}
}

// This is a small version of the aged fleet in make bench-fleet.
func TestAgedHubRefusesNobody(t *testing.T) {
	const count, devices = 10, 5
	image := make([]byte, 300_000)
	rand.NewChaCha8([32]byte{}).Read(image)
	traffic := codectest.Publish("firmware", string(image), 0)
	for i := range 600 {
		traffic = append(traffic, codectest.Publish(fmt.Sprint("rpc/request/", i), `{"method":"getValue"}`, 0)...)
	}

	inMemory(t, func(t *memoryTest) {
		hub, sites := startAgedHub(t, count, "24MiB")
		for _, s := range sites {
			s.connect(t, devices)
		}
		sites[0].stop()
		time.Sleep(2 * time.Minute)

		for _, s := range sites[1:] {
			wantEcho(t, s.devices[0], traffic)
		}
		sites[0].connect(t, devices)
		for _, s := range sites {
			for _, c := range s.devices {
				wantEcho(t, c, codectest.Publish("reading", "21.5", 0))
			}
		}

		s := hub.g.Status()
		if m := s.Memory; m.Refused > 0 || m.Used > m.Limit/8*7 || !m.FreesTables {
			t.Errorf("the hub's memory is %+v, want no refusal, at most 7/8 of the limit used, and FreesTables", m)
		}
		for _, p := range s.Peers {
			if p.Split.Connections != devices || p.Split.Overflowed > 0 || p.Memory.Ended > 0 {
				t.Errorf("%s: split mode is %+v and the memory %+v, want %v connections, none overflowed and none ended", p.Name, p.Split, p.Memory, devices)
			}
		}
	})
}
