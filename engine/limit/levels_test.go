package limit

import (
	"math"
	"testing"

	"sheaf/engine/aggregate"
)

// splitCost is what a split connection reserves for its stream and in the stack.
const splitCost = 84 << 10

func light(*Budget) int { return 0 }

// openSplit opens up to n split connections, and returns how many there was room for.
func openSplit(l *ProcessBudget, n int) (opened int) {
	for opened < n && l.Connections().ReserveStream(splitCost) {
		opened++
	}
	return opened
}

// Every site that a hub admits can split its connections. Nothing that arrives later sheds a site.
func TestAdmissionCountsConnections(t *testing.T) {
	for devices, want := range map[int]int{0: 2252, 1: 2211, 5: 1386} {
		var l ProcessBudget
		l.SetLimit(1 << 30)
		l.SetPeers(2500)
		var sites []*Budget
		for b := connect(t, &l, light); b != nil; b = connect(t, &l, light) {
			sites = append(sites, b)
			if openSplit(&l, devices) < devices {
				t.Fatalf("site %d cannot split its %d connections", len(sites), devices)
			}
		}
		if s := l.Status(); len(sites) != want || !s.RefusesPeers || s.Refused != 1 {
			t.Errorf("%d sites of %d devices, want %d: %+v", len(sites), devices, want, s)
		}
		openSplit(&l, math.MaxInt)
		l.Connections().Charge(l.Connections().Spare())
		if s := l.Status(); s.Used > s.Limit/8*7 {
			t.Errorf("too little is left for the collector: %+v", s)
		}
		l.SetMeasured(1 << 30)
		for _, b := range sites {
			b.Hold(0, aggregate.Memory{Received: reservedBytes - transportBytes})
			if !b.Admit() {
				t.Fatal("a connected site cannot reconnect")
			}
		}
	}
}

// The reservations for 1,000 sites of one device fit into 0.5 GiB, of which nine tenths become the limit.
// The manual allows a further 0.1 GiB for the memory that is only measured.
func TestDocumentedSizeAdmitsTheFleet(t *testing.T) {
	const sites = 10_000
	var l ProcessBudget
	l.SetLimit(5 << 30 / 10 * 9)
	l.SetPeers(sites)
	for i := range sites {
		if connect(t, &l, greedy) == nil || openSplit(&l, 1) == 0 {
			t.Fatalf("no room for site %d: %+v", i, l.Status())
		}
	}
}

// However many peers are connected, the connections fill the process up to their level and no further.
func TestConnectionsGetWhatThePeersLeave(t *testing.T) {
	const limit = 1 << 30
	for _, peers := range []int{600, 1200, 2000} {
		var l ProcessBudget
		l.SetLimit(limit)
		l.SetPeers(peers)
		for range peers {
			connect(t, &l, light)
		}
		openSplit(&l, math.MaxInt)
		l.Connections().Charge(l.Connections().Spare())
		if used := l.tracked() + l.untracked(); used > connectLevel.of(limit) || used < admitLevel.of(limit) {
			t.Errorf("with %d peers, the process holds %d bytes", peers, used)
		}
	}
}

func TestOneSiteCannotFillTheHub(t *testing.T) {
	var l ProcessBudget
	l.SetLimit(115 << 20)
	connect(t, &l, light)
	openSplit(&l, math.MaxInt)
	l.Connections().Charge(l.Connections().Spare())
	for i := range 20 {
		if connect(t, &l, light) == nil {
			t.Fatalf("only %d further sites are admitted", i)
		}
	}
}

func TestMeasuredMemoryCounts(t *testing.T) {
	var l ProcessBudget
	l.SetLimit(256 << 20)
	for range minPeers {
		connect(t, &l, light)
	}
	l.SetMeasured(185 << 20)
	if n := l.Connections().StreamRoom() / splitCost; n < 250 {
		t.Errorf("the connected sites have room for only %d further connections", n)
	}
	if l.NewBudget().Admit() || !l.Crowded() {
		t.Errorf("there is still room with %+v", l.Status())
	}
	if l.Status().RefusesPeers {
		t.Error("a gateway whose peers are all connected reports that it refuses some")
	}
	l.SetMeasured(184 << 20)
	if !l.NewBudget().Admit() {
		t.Errorf("there is no room with %+v", l.Status())
	}
}

func TestSmallRouterKeepsAMinimum(t *testing.T) {
	var l ProcessBudget
	l.SetLimit(32 << 20)
	connect(t, &l, light)
	l.SetMeasured(32 << 20)
	if n := openSplit(&l, math.MaxInt); n != 68 {
		t.Errorf("%d connections", n)
	}
	sites := 1
	for connect(t, &l, light) != nil {
		sites++
	}
	if sites != minPeers {
		t.Errorf("%d sites", sites)
	}
}

func TestTablesCannotGrowIntoTheConnections(t *testing.T) {
	var l ProcessBudget
	l.SetLimit(32 << 20)
	b, why := runningPeer(&l)
	l.Connections().Charge(10 << 20)
	b.Hold(0, aggregate.Memory{Sent: 19 << 20})
	if why[0] != nil {
		t.Errorf("at the limit: %v", why)
	}
	b.Hold(0, aggregate.Memory{Sent: 19<<20 + 1})
	if why[0] != errLargest {
		t.Errorf("past it: %v", why)
	}
}
