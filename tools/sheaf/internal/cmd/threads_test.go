package cmd

import (
	"runtime"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
)

func TestOneThreadSuffices(t *testing.T) {
	tun, one := &config.TUN{}, []config.Peer{{}}
	for name, c := range map[string]struct {
		cfg  engine.Config
		want bool
	}{
		"one peer":        {engine.Config{TUN: tun, Peers: one, Listen: ":4747"}, true},
		"a group of hubs": {engine.Config{TUN: tun, Peers: []config.Peer{{Group: "a"}, {Group: "a"}}}, true},
		"a key log":       {engine.Config{TUN: tun, Peers: one, TLS: []config.TLS{{}}}, true},
		"two peers":       {engine.Config{TUN: tun, Peers: []config.Peer{{}, {}}}, false},
		"two groups":      {engine.Config{TUN: tun, Peers: []config.Peer{{Group: "a"}, {Group: "b"}}}, false},
		"peer directory":  {engine.Config{TUN: tun, PeersDir: "peers"}, false},
		"enrolment":       {engine.Config{TUN: tun, Enrol: &config.Enrol{}}, false},
		"guests":          {engine.Config{TUN: tun, Peers: one, VM: &config.VM{}}, false},
		"TLS termination": {engine.Config{TUN: tun, Peers: one, TLS: []config.TLS{{Certificate: "a.pem"}}}, false},
		"userspace mode":  {engine.Config{Peers: one}, false},
	} {
		if got := oneThreadSuffices(&c.cfg); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestSetThreads(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(3)
	site, hub := &engine.Config{TUN: &config.TUN{}}, &engine.Config{PeersDir: "peers"}
	for _, step := range []struct {
		variable string
		cfg      *engine.Config
		want     int
	}{{"3", site, 3}, {"3", hub, 3}, {"", site, 1}, {"", hub, all}} {
		t.Setenv("GOMAXPROCS", step.variable)
		setThreads(step.cfg)
		if runtime.GOMAXPROCS(0) != step.want {
			t.Errorf("%+v: got %d threads", step, runtime.GOMAXPROCS(0))
		}
	}
}
