package cmd

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"testing"
	"testing/fstest"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

func TestAvailableMemory(t *testing.T) {
	const groups, host = "proc/self/cgroup", "MemTotal:       8 kB\nMemFree: 1 kB\n"
	for want, files := range map[int64]map[string]string{
		0:    {},
		8192: {"proc/meminfo": host, groups: "0::/\n", "sys/fs/cgroup/memory.max": "max\n"},
		1000: {"proc/meminfo": host, groups: "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "1000\n"},
		2000: {groups: "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "3000\n", "sys/fs/cgroup/memory.max": "2000\n"},
		4000: {groups: "5:cpu:/x\n4:memory:/a\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "4000\n"},
	} {
		root := fstest.MapFS{}
		for name, text := range files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := availableMemory(root); got != want {
			t.Errorf("%d bytes, expected %d: %q", got, want, files)
		}
	}
}

func TestGCPercent(t *testing.T) {
	for _, tt := range []struct{ live, peak, peers, want int64 }{
		{0, 0, 0, 100}, {24, 20, 1, 100}, {40, 35, 1, 20}, {800, 700, 1, 6}, {800, 8, 1, 98}, {320, 160, 1024, 26},
	} {
		if got := gcPercent(tt.live<<20, status.Memory{Peak: tt.peak << 20, Peers: tt.peers}); int64(got) != tt.want {
			t.Errorf("%+v (MiB): got %d", tt, got)
		}
	}
}

// An unusedPort is for a gateway that never runs.
type unusedPort struct{ engine.Port }

func (unusedPort) Close() error { return nil }

// Memory that belongs to no peer or connection counts too, even if the user paces the collector.
func TestLiveMemoryIsReported(t *testing.T) {
	t.Setenv("GOGC", "100")
	path := filepath.Join(t.TempDir(), "key")
	key, err := tunnel.GenerateKey()
	clitest.Must(t, err, key.Save(path))
	const text = "key = %q\ncontrol = 'off'\nlisten = '127.0.0.1:0'\npeers_dir = %q\n[tun]\naddress = '10.99.0.1/24'\n"
	cfg, err := config.Parse(fmt.Appendf(nil, text, path, t.TempDir()))
	clitest.Must(t, err)
	g, err := engine.NewOn(cfg, slog.New(slog.DiscardHandler), unusedPort{}, nil)
	clitest.Must(t, err)
	defer g.Close()

	other := make([]byte, 64<<20)
	runtime.GC()
	defer limitMemory(g)()
	if m := g.Memory(); m.Used < int64(len(other)) {
		t.Errorf("the memory is %+v, want at least %v bytes used", m, len(other))
	}
	runtime.KeepAlive(other)
}
