package doctor

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

// hubOnTerminal returns what doctor prints on a terminal for a hub with one site, after prepare has changed that hub.
func hubOnTerminal(t *testing.T, prepare func(*trial)) string {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.reaching("10.128.0.0/24", "reach = ['10.1.0.0/16']")
	x.config = strings.NewReplacer("datacentre", "plant-7", `endpoint = "127.0.0.1:9"`, "").Replace(x.config)
	x.top("listen = '0.0.0.0:4747'")
	x.start()
	x.net.Routes[len(x.net.Routes)-1].Prefix = netip.MustParsePrefix("10.128.0.0/24")
	x.net.Routes = append(x.net.Routes, hostnet.Entry{Prefix: netip.MustParsePrefix("10.128.0.0/24"), IsFallback: true, IsSpare: true})
	x.outputs["nft list ruleset"] = nftChain("forward", "accept")
	key, err := tunnel.LoadKey(x.dir + "/key")
	clitest.Must(t, err)
	x.status.Fingerprint = key.Fingerprint().String()
	x.status.Uptime = time.Hour
	x.status.Peers[0] = status.Peer{
		Name: "plant-7", Up: true, Connected: true, Allowed: []string{"10.128.0.0/24"}, Carrier: "quic", Remote: "198.51.100.7:4747", RTT: 40 * time.Millisecond,
		Verdicts: []status.Verdict{
			{Question: status.QuestionReachability, Answer: status.AnswerYes, Text: "10.1.0.10:1883 let 1 client in (0 connected now)"},
			{Question: status.QuestionSavings, Answer: status.AnswerUnknown, Text: "not enough traffic yet"},
		},
	}
	prepare(x)
	x.serveControl()
	var out strings.Builder
	d := x.doctor(t, &out)
	d.folds = true
	_ = d.run(t.Context()) // The output has the result.
	return strings.ReplaceAll(out.String(), x.dir, "/srv/hub")
}

func TestTerminalOutput(t *testing.T) {
	clitest.Golden(t, "healthy-hub.txt", hubOnTerminal(t, func(*trial) {}))
	clitest.Golden(t, "small-buffers.txt", hubOnTerminal(t, func(x *trial) {
		x.set(t, "/proc/self/status", "CapEff:\t0\n")
		x.set(t, "/proc/sys/net/core/rmem_max", "212992\n")
	}))
	clitest.Golden(t, "closed-port.txt", hubOnTerminal(t, func(x *trial) {
		x.status.Peers[0] = status.Peer{Name: "plant-7", Allowed: []string{"10.128.0.0/24"}}
		x.outputs["nft list ruleset"] = nftChain("forward", "drop") + strings.Replace(nftChain("input", "drop"), "fw", "host", 1)
	}))
}
