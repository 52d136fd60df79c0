package observe

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/packettest"
	"sheaf/engine/status"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

var device, broker = netip.MustParseAddrPort("10.1.0.7:40000"), netip.MustParseAddrPort("10.2.0.10:1883")

func failures(t *Attempts, now time.Duration) (all []Result) {
	for _, a := range t.Recent(now) {
		if a.Result.Failed() {
			all = append(all, a.Result)
		}
	}
	return all
}

func segment(from, to netip.AddrPort, flags header.TCPFlags) *ip.Header {
	return packettest.Header(packettest.Set(packettest.TCP(from, to), header.IPv4MinimumSize+header.TCPFlagsOffset, byte(flags)))
}

func TestHandshakes(t *testing.T) {
	const syn, synAck, reset = header.TCPFlagSyn, header.TCPFlagSyn | header.TCPFlagAck, header.TCPFlagRst | header.TCPFlagAck
	type flags = []header.TCPFlags
	for name, c := range map[string]struct {
		port  uint16
		flags flags
		want  []Result
	}{
		"accepted":         {40000, flags{syn, synAck}, nil},
		"refused":          {40000, flags{syn, reset}, []Result{Refused}},
		"refused and back": {40000, flags{syn, reset, syn, synAck}, nil},
		"unanswered":       {40000, flags{syn}, []Result{Silent}},
		"reset later":      {40000, flags{syn, synAck, reset}, nil},
		"late copy":        {40000, flags{syn, synAck, syn}, nil},
		"failed probe":     {12000, flags{syn, reset, syn}, nil},
	} {
		var table Attempts
		for _, f := range c.flags {
			if client := netip.AddrPortFrom(device.Addr(), c.port); f == syn {
				table.Observe(0, tunnel.Sent, segment(client, broker, f))
			} else {
				table.Observe(0, tunnel.Received, segment(broker, client, f))
			}
		}
		if got := failures(&table, status.Recent-1); !slices.Equal(got, c.want) || failures(&table, status.Recent) != nil {
			t.Errorf("%s: got %v, want %v until they expire", name, got, c.want)
		}
	}
}

func TestWhatClearsAFailure(t *testing.T) {
	own, other, probe := Path{Client: device.Addr(), Server: broker}, Path{Client: device.Addr().Next(), Server: broker}, Path{Server: broker}
	ping := Path{Client: device.Addr(), Server: netip.AddrPortFrom(broker.Addr(), 0)}
	type steps = []struct {
		Path
		Result
	}
	for name, c := range map[string]struct {
		steps steps
		want  []Result
	}{
		"a new try":                  {steps{{own, Refused}, {own, Pending}, {own, Unknown}}, []Result{Refused}},
		"another's success":          {steps{{own, Refused}, {other, Connected}, {probe, Connected}}, []Result{Refused}},
		"another's recovery":         {steps{{own, Refused}, {probe, Refused}, {probe, Connected}}, nil},
		"recovery, but wrong subnet": {steps{{own, NotAllowed}, {probe, Refused}, {probe, Connected}}, []Result{NotAllowed}},
		"a client after a probe":     {steps{{probe, Silent}, {own, Connected}}, nil},
		"a rejection's reset":        {steps{{own, OutOfReach}, {own, Refused}}, []Result{OutOfReach}},
		"a wider reach":              {steps{{own, OutOfReach}, {probe, Connected}}, nil},
		"an earlier try times out":   {steps{{own, Connected}, {own, Silent}}, nil},
		"only clients get through":   {steps{{probe, Silent}, {own, Connected}, {own, Connected}, {probe, Silent}}, nil},
		"a second outage":            {steps{{probe, Silent}, {own, Connected}, {probe, Connected}, {probe, Silent}}, []Result{Silent}},
		"leaving early":              {steps{{own, Pending}, {own, Unknown}}, nil},
		"one lost ping":              {steps{{ping, Pending}}, nil},
		"two lost pings":             {steps{{ping, Pending}, {ping, Pending}}, []Result{Silent}},
		"a connection after pings":   {steps{{ping, Silent}, {own, Connected}}, nil},
		"a ping after a connection":  {steps{{own, Silent}, {ping, Connected}}, []Result{Silent}},
	} {
		table := Attempts{IsBroker: func(port uint16) bool { return port == broker.Port() }}
		for _, s := range c.steps {
			table.Record(0, s.Path, s.Result)
		}
		if got := failures(&table, time.Minute); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestSilenceAllowsForTheLink(t *testing.T) {
	var table Attempts
	table.SetRoundTrip(time.Minute)
	table.Record(0, Path{tunnel.Sent, device.Addr(), broker}, Pending)
	table.Record(0, Path{tunnel.Received, broker.Addr(), device}, Pending)
	for now, want := range map[time.Duration][2]int{
		silentAfter - 1: {0, 0}, silentAfter: {1, 0}, time.Minute + silentAfter - 1: {1, 0}, time.Minute + silentAfter: {1, 1},
	} {
		var s status.Symptoms
		table.Report(now, &s)
		if [2]int{len(s.SilentHere), len(s.SilentThere)} != want {
			t.Errorf("after %v: %+v", now, s)
		}
	}
}

func TestScanNeitherGrowsTheTablesNorHidesABroker(t *testing.T) {
	table := Attempts{IsBroker: func(uint16) bool { return true }}
	syn := segment(device, broker, header.TCPFlagSyn)
	var usage Usage
	table.Observe(0, tunnel.Sent, syn)
	table.Observe(0, tunnel.Sent, syn)
	port := uint16(2000)
	// The count includes the runtime's own rare allocations, which the average of several scans rounds away.
	allocations := testing.AllocsPerRun(10, func() {
		for range 3 * maxAttempts {
			port++
			path := Path{tunnel.Sent, device.Addr(), netip.AddrPortFrom(broker.Addr(), port)}
			table.Record(1, path, Pending)
			table.Record(1, path, []Result{Connected, Refused}[port%2])
			usage.Count(1, ServerOf(syn, device.Addr()), 1)
		}
		table.Observe(1, tunnel.Received, syn)
	})
	all := table.Recent(time.Minute)
	if allocations > 0 || len(all) != maxAttempts || len(table.brokers) != maxBrokers || all[0].Server != broker || all[0].At != 0 {
		t.Errorf("%v allocations, %d brokers, %d attempts, of which the first is %+v", allocations, len(table.brokers), len(all), all[0])
	}
}

func TestScanDoesNotEvictABrokersOnlyFailure(t *testing.T) {
	table := Attempts{IsBroker: func(port uint16) bool { return port == broker.Port() }}
	table.Record(0, Path{tunnel.Sent, device.Addr(), broker}, Refused)
	for port := range uint16(maxAttempts) {
		table.Record(1, Path{tunnel.Sent, device.Addr(), netip.AddrPortFrom(broker.Addr(), 1+port)}, Refused)
	}
	if first := table.Recent(1)[0]; first.Server != broker {
		t.Errorf("the first attempt is %+v", first)
	}
}

func TestEndOfAnEarlierConnectionIsNoAttempt(t *testing.T) {
	for flags, want := range map[header.TCPFlags]int{header.TCPFlagFin: 0, header.TCPFlagRst: 0, header.TCPFlagAck: 1} {
		var table Attempts
		table.Dropped(0, tunnel.Received, segment(broker, device, flags), NotAllowed)
		if got := failures(&table, 0); len(got) != want {
			t.Errorf("with the flags %v, the failures are %v, want %v of them", flags, got, want)
		}
	}
}

func TestRefusedProbeOfThePeerIsNoClient(t *testing.T) {
	var table Attempts
	for i, c := range []struct {
		port uint16
		want bool
	}{{12000, true}, {14999, true}, {15000, false}, {12000, false}} {
		table.Dropped(0, tunnel.Received, segment(netip.AddrPortFrom(device.Addr(), c.port), broker, header.TCPFlagSyn), OutOfReach)
		if got := table.Recent(0); len(got) != 1 || got[0].IsProbe != c.want {
			t.Errorf("packet %d: %+v", i, got)
		}
	}
}

func TestWhichServersAreProbed(t *testing.T) {
	table := Attempts{IsBroker: func(port uint16) bool { return port == 1883 }}
	want := func(now time.Duration, want ...string) {
		t.Helper()
		var got []string
		for _, p := range table.Probes(now) {
			got = append(got, p.Server.String())
		}
		slices.Sort(got)
		if !slices.Equal(slices.Compact(got), want) {
			t.Errorf("after %v: got %q, want %q", now, got, want)
		}
	}
	record := func(client netip.Addr, server string, r Result) {
		table.Record(0, Path{tunnel.Received, client, netip.MustParseAddrPort(server)}, r)
	}
	record(device.Addr(), "10.2.0.1:1883", Connected)
	record(device.Addr(), "10.2.0.2:1883", Connected)
	record(device.Addr(), "10.2.0.3:22", Connected)
	record(device.Addr(), "10.2.0.4:80", Refused)
	record(device.Addr(), "10.2.0.5:1883", OutOfReach)
	record(netip.Addr{}, "10.2.0.1:1883", Connected)
	want(0, "10.2.0.1:1883", "10.2.0.2:1883", "10.2.0.4:80")
	want(status.Recent, "10.2.0.2:1883")
}
