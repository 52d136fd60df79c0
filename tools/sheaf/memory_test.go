package main

import (
	"testing"
	"testing/fstest"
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
	for _, tt := range [][3]int64{{0, 0, 100}, {24, 20, 100}, {40, 35, 20}, {800, 700, 6}, {800, 8, 98}} {
		if got := gcPercent(tt[0]<<20, tt[1]<<20); int64(got) != tt[2] {
			t.Errorf("%d MiB, %d of peers: %d, expected %d", tt[0], tt[1], got, tt[2])
		}
	}
}
