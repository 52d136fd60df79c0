package engine

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/testbed/memnet"
)

// A stoppingFleet has the hubs "a" and "b", and two sites in split mode that use hub a. The slow site has a long
// upload to a slow server, which keeps hub a from finishing its stop. The quick site can move to hub b.
type stoppingFleet struct {
	t           testing.TB
	hub         *site
	quick, slow *site
	// device has a connection through the quick site, and uploaded counts the bytes that its server has read.
	device   net.Conn
	uploaded atomic.Int64
	// stopped is set when hub a has stopped.
	stopped atomic.Bool
}

// readSlowly reads 40 kB a second until the connection or the test ends.
func (f *stoppingFleet) readSlowly(c net.Conn, count *atomic.Int64) {
	b := make([]byte, 4000)
	for f.t.Context().Err() == nil {
		n, err := io.ReadFull(c, b)
		count.Add(int64(n))
		if err != nil {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// startStoppingFleet adds tables to both hubs' files, after that of the quick site. In those, $HUBS stands for a list of
// both hubs, and $DIR for a shared directory.
func startStoppingFleet(t testing.TB, transport, tables string) *stoppingFleet {
	f := &stoppingFleet{t: t}
	dir := t.TempDir()
	sink := serveLoopback(t, func(c net.Conn) { f.readSlowly(c, &f.uploaded) })
	var backlogRead atomic.Int64
	backlogSink := serveLoopback(t, func(c net.Conn) { f.readSlowly(c, &backlogRead) })
	keys := map[string]string{}
	addresses := map[string]string{}
	for _, name := range []string{"a", "b", "quick", "slow"} {
		keys[name] = newKey(t, filepath.Join(dir, name)).String()
		addresses[name] = networkOf(t).Free()
	}
	head := func(name string) string {
		return fmt.Sprintf("key = %q\ncontrol = 'off'\ncarrier = [%q]\nsplit = {}\n", filepath.Join(dir, name), transport)
	}
	list := fmt.Sprintf("[{name = 'a', fingerprint = %q, endpoint = %q}, {name = 'b', fingerprint = %q, endpoint = %q}]", keys["a"], addresses["a"], keys["b"], addresses["b"])
	tables = strings.NewReplacer("$HUBS", list, "$DIR", t.TempDir()).Replace(tables)
	startHub := func(name string) *site {
		return start(t, head(name)+fmt.Sprintf(`listen = %q
peers_dir = %q
terminate = {prefixes = ["10.2.0.0/24"], map = {"10.2.0.1:1883" = %q, "10.2.0.2:1883" = %q}}
[[peer]]
name = "slow"
fingerprint = %q
allowed = "10.99.0.2/32"
[[peer]]
name = "quick"
fingerprint = %q
allowed = "10.99.0.1/32"
`, addresses[name], t.TempDir(), sink, backlogSink, keys["slow"], keys["quick"])+tables)
	}
	startSite := func(name string, number int, hubs ...string) *site {
		text := head(name) + fmt.Sprintf("address = '10.99.0.%d'\nforward = [{from = 'tcp:%s', to = '10.2.0.%[1]d:1883'}]\n", number, addresses[name])
		if len(hubs) > 1 {
			text += fmt.Sprintf("settings_from = 'a'\nsettings_replace = ['hubs']\nstate_file = %q\n", filepath.Join(dir, "state"))
		}
		for _, hub := range hubs {
			text += fmt.Sprintf("[[peer]]\nname = %q\ngroup = 'hubs'\nfingerprint = %q\nendpoint = %q\nallowed = '10.2.0.0/24'\n", hub, keys[hub], addresses[hub])
		}
		return start(t, text)
	}
	f.hub = startHub("a")
	f.quick = startSite("quick", 1, "a", "b")
	f.slow = startSite("slow", 2, "a")
	waitUp(t, f.hub, f.slow)
	eventually(t, "the quick site has settled on hub a", func() bool {
		return f.quick.g.path.peers.ByName("a").Split.Active() && f.quick.g.Status().Peers[1].Standby()
	})
	startHub("b")
	eventually(t, "the quick site has confirmed any settings", func() bool {
		s := f.hub.g.path.peers.ByName("quick").Settings.Status()
		return s == nil || s.State == status.SettingsCurrent
	})
	if f.hub.g.cfg.Enrol != nil {
		eventually(t, "hub a has seen its replica", func() bool { return f.hub.g.hub.replicas.Others() == 1 })
	}

	f.device = dial(t, addresses["quick"])
	_, err := f.device.Write(make([]byte, 4000))
	must(t, err)
	go dial(t, addresses["slow"]).Write(make([]byte, 4<<20))
	eventually(t, "both connections carry bytes", func() bool { return f.uploaded.Load() > 0 && backlogRead.Load() > 40_000 })
	for _, p := range f.hub.g.Status().Peers {
		if p.Split.Connections == 0 {
			t.Fatalf("%s has no connection in split mode", p.Name)
		}
	}
	return f
}

// beginStop stops hub a in the background. The device closes its connection when the hub has done so.
func (f *stoppingFleet) beginStop() {
	var stopping sync.WaitGroup
	f.t.Cleanup(stopping.Wait)
	stopping.Go(func() {
		f.hub.stop()
		f.stopped.Store(true)
	})
	_, _ = io.Copy(io.Discard, f.device)
	f.device.Close()
}

// wantMove waits until the quick site uses hub b, while hub a still serves the slow site.
func (f *stoppingFleet) wantMove() {
	f.t.Helper()
	eventually(f.t, "the quick site has moved", func() bool { return f.quick.g.Status().Peers[1].Up })
	if f.stopped.Load() || !f.slow.g.Status().Peers[0].Up {
		f.t.Error("the quick site has moved only after the slow site's drain")
	}
}

const fleetWithTwoHubs = "[sites]\nhub = $HUBS"

func TestSiteLeavesAStoppingHubAfterItsOwnDrain(t *testing.T) {
	for name, tables := range map[string]string{
		"the fleet's hubs": fleetWithTwoHubs,
		"its own hubs":     "site.hub = $HUBS",
		"replicas":         "[enrol]\ndirectory = '$DIR'\nendpoint = '192.0.2.1:4747'\npool = '10.98.0.0/16'\nroutes = '10.2.0.0/24'",
	} {
		for _, transport := range []string{"quic", "tls"} {
			runInMemory(t, name+"/"+transport, func(t *memoryTest) {
				f := startStoppingFleet(t, transport, tables)
				f.beginStop()
				f.wantMove()
			})
		}
	}
}

// The packets of a site that has nowhere else to go keep crossing.
func TestSingleHubKeepsItsSitesWhileItStops(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		f := startStoppingFleet(t, "quic", "")
		f.beginStop()
		time.Sleep(5 * time.Second)
		if !f.quick.g.Status().Peers[0].Up {
			t.Errorf("the quick site is disconnected; the hub has stopped: %v", f.stopped.Load())
		}
	})
}

// The hub lists two hubs, but a site without settings_from knows only those of its own file.
func TestStoppingHubKeepsASiteThatLacksItsList(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		f := startStoppingFleet(t, "quic", fleetWithTwoHubs)
		if all := f.hub.g.path.peers; f.hub.g.hasOtherHub(all.ByName("slow")) || !f.hub.g.hasOtherHub(all.ByName("quick")) {
			t.Error("only the quick site has taken the list of hubs")
		}
	})
}

// A broker discards the rest of an old connection when its device logs in through another hub.
func TestSiteLeavesAStoppingHubAfterItsRelayedBytes(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		const upload = memnet.DefaultReadBuffer + 300_000
		f := startStoppingFleet(t, "quic", fleetWithTwoHubs)
		_, err := f.device.Write(make([]byte, upload))
		must(t, err)
		time.Sleep(time.Second)
		f.beginStop()
		f.wantMove()
		if unread := upload - f.uploaded.Load(); unread > memnet.DefaultReadBuffer {
			t.Errorf("the site has moved while its server lacked %d bytes, which is more than its socket holds", unread)
		}
	})
}
