package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

func TestJudgeBridge(t *testing.T) {
	server, own := netip.MustParseAddrPort("10.2.0.10:1883"), netip.MustParseAddrPort("10.99.0.2:40000")
	accepted := status.Client{ID: "plant-7", Server: server, Login: status.LoginAccepted, Connected: true}
	refused := status.Client{ID: "plant-7", Server: server, Login: status.LoginRefused, Problem: "bad password", Age: time.Minute}
	type world struct {
		bridge *hostsetup.Bridge
		peer   *status.Peer
		client *status.Client
		served *status.Bridge
	}
	for name, c := range map[string]struct {
		change func(world)
		state  bridgeState
		text   string
	}{
		"accepted":    {func(world) {}, bridgeAccepted, "has accepted it"},
		"stopped":     {func(w world) { w.bridge.IsRunning, w.bridge.Local = false, netip.AddrPort{} }, bridgeDown, "not running"},
		"no socket":   {func(w world) { w.bridge.Local = netip.AddrPort{} }, bridgeDown, "not connected"},
		"tunnel down": {func(w world) { w.peer.Up = false }, bridgeWaiting, "waits for the tunnel"},
		"outage":      {func(w world) { w.bridge.Local, *w.peer = netip.AddrPort{}, status.Peer{} }, bridgeWaiting, "waits for the tunnel"},
		"broker down": {func(w world) {
			w.bridge.Local, w.peer.Clients, w.peer.Verdicts = netip.AddrPort{}, nil, []status.Verdict{{Server: server}}
		}, bridgeWaiting, "waits for its broker"},
		"in its pause": {func(w world) {
			w.bridge.Local, w.peer.Since = netip.AddrPort{}, w.peer.Since.Add(1)
		}, bridgeWaiting, "only just come up"},
		"refused":        {func(w world) { *w.client = refused }, bridgeRejected, "bad password"},
		"old refusal":    {func(w world) { *w.client = refused; w.client.Age++ }, bridgeUnseen, "does not see"},
		"unacknowledged": {func(w world) { w.client.Unacknowledged = 1 }, bridgeRejected, "not acknowledged"},
		"subscription":   {func(w world) { w.client.Problem = "no subscription" }, bridgeImpaired, "no subscription"},
		"pending":        {func(w world) { w.client.Login, w.client.Connected = status.LoginPending, false }, bridgeWaiting, "waiting"},
		"other client":   {func(w world) { w.client.ID = "" }, bridgeUnseen, "does not see"},
		"other server":   {func(w world) { w.client.Server = own }, bridgeUnseen, "does not see"},
		"behind": {func(w world) {
			*w.served = status.Bridge{Condition: status.BridgeBehind, Problem: "is behind"}
		}, bridgeImpaired, "but is behind"},
		"too large": {func(w world) {
			w.client.Problem = "refused a message"
			*w.served = status.Bridge{Condition: status.BridgeDropping, Problem: "has dropped one", Refusal: status.BridgeRefusal{Code: 0x95}}
		}, bridgeImpaired, "but has dropped one"},
		"closed early": {func(w world) {
			w.bridge.Local = netip.AddrPort{}
			*w.client = status.Client{Address: own.Addr(), Server: server, Login: status.LoginClosed, Problem: "it hangs up"}
		}, bridgeRejected, "it hangs up"},
	} {
		b := hostsetup.Bridge{ID: "plant-7", Servers: []netip.AddrPort{server}, IsRunning: true, Local: own}
		s := &engine.Status{Device: "sheaf0", Addresses: []netip.Addr{own.Addr()}, Peers: []status.Peer{{Up: true, Clients: []status.Client{accepted}}}}
		s.Uptime, s.Bridge, b.Name = longestPause, new(status.Bridge), mosquitto.BridgeName
		c.change(world{&b, &s.Peers[0], &s.Peers[0].Clients[0], s.Bridge})
		if got := judgeBridge(b, s, time.Minute); got.state != c.state || !strings.Contains(got.text, c.text) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestJudgeGuard(t *testing.T) {
	all := mosquitto.Options{{Name: "topic", Value: "# out 1"}, {Name: "topic", Value: "cmd/# in 1"}}
	renaming := append(mosquitto.Options{{Name: "topic", Value: `cmd/# out 1 "" sheaf/copy/`}}, all...)
	unflagged := mosquitto.Options{{Name: "bridge_outgoing_retain", Value: "false"}}
	for _, c := range []struct {
		options   mosquitto.Options
		isGuarded bool
		want      string
	}{
		{slices.Concat(all, unflagged), true, "as new ones"}, {slices.Concat(renaming, unflagged), true, ""},
		{all, true, ""}, {renaming, false, ""}, {all[1:], false, ""}, {renaming, true, "renames"}, {all, false, "can replace"},
	} {
		b := hostsetup.Bridge{Options: c.options, IsRelayed: true}
		if got, _ := judgeGuard(b, status.Bridge{Port: 1, GuardsCommands: c.isGuarded}); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestBridgeListenerHasLostItsAddress(t *testing.T) {
	for address, wantWarning := range map[string]bool{"10.1.0.1": false, "10.1.0.7": true} {
		p := newFakeHost(t)
		recipe := mosquitto.Recipe{
			Address: "10.2.0.10:1883", ClientID: "plant-7", Site: "plant-7", Out: []string{"#"},
			Listen: []netip.Addr{netip.IPv6Loopback(), netip.MustParseAddr(address)},
		}
		p.set(t, mosquitto.MainFile, "include_dir /etc/mosquitto/conf.d\n")
		p.set(t, "/etc/mosquitto/conf.d/sheaf-bridge.conf", recipe.Render(mosquitto.Setting{Port: mosquitto.Port}))
		p.set(t, "/proc/net/tcp", "")

		var out strings.Builder
		p.doctor(t, &out).checkBridges(t.Context())
		if got := strings.Contains(out.String(), "bridge --install --listen"); got != wantWarning {
			t.Errorf("for a listener on %s, doctor warns: %v, want %v:\n%s", address, got, wantWarning, &out)
		}
	}
}
