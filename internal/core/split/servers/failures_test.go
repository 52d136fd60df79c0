package servers

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/internal/core/split/stream"
)

var path = Path{Client: netip.MustParseAddr("10.1.0.7"), Server: broker}

// refuse records refusals at the given times, and reports whether the last one asks for a watch.
func refuse(f *Failures, path Path, times ...time.Duration) (needsWatch bool) {
	for _, at := range times {
		needsWatch = f.Record(at, path, stream.Refused)
	}
	return needsWatch
}

func TestOnlyALastingFailureIsWatched(t *testing.T) {
	for _, test := range []struct {
		times []time.Duration
		want  bool
	}{
		{[]time.Duration{0, minOutage}, false},
		{[]time.Duration{0, 1, 2, minOutage - 1}, false},
		{[]time.Duration{0, 1, minOutage}, true},
		{[]time.Duration{0, maxGap, 2 * maxGap}, true},
		{[]time.Duration{0, maxGap, 2*maxGap + 1}, false},
	} {
		if got := refuse(new(Failures), path, test.times...); got != test.want {
			t.Errorf("after failures at %v, a watch is needed: %v", test.times, got)
		}
	}
}

func TestFailureAnswersOnlyWhileWatched(t *testing.T) {
	var f Failures
	now := minOutage
	want := func(when string, path Path, answers bool) {
		t.Helper()
		if outcome, ok := f.Answer(now, path); ok != answers || ok && outcome != stream.Refused {
			t.Errorf("%s: got %v, %v", when, outcome, ok)
		}
	}
	refuse(&f, path, 0, 1, now)
	want("before the watch", path, false)
	f.BeginWatch(path)
	want("during the watch", path, true)
	want("for another client", Path{path.Client.Next(), broker}, false)
	now += recheckInterval
	want("when a recheck is due", path, false)
	want("while the recheck is pending", path, true)
	f.EndWatch(path, stream.WatchEnded)
	want("after the watch", path, false)
	if !refuse(&f, path, now) {
		t.Error("the watch is not renewed")
	}
	f.BeginWatch(path)
	f.Record(now, path, stream.Connected)
	want("after a success", path, false)
}

func TestDeclinedWatchIsNotRepeated(t *testing.T) {
	var f Failures
	refuse(&f, path, 0, 1, minOutage)
	f.BeginWatch(path)
	f.EndWatch(path, stream.Refused)
	if refuse(&f, path, 2*minOutage, 3*minOutage, 4*minOutage) {
		t.Error("another watch is needed")
	}
}

func TestFailingPathsAreBounded(t *testing.T) {
	var f Failures
	for port := range uint16(MaxFailing + 1) {
		other := Path{path.Client, netip.AddrPortFrom(broker.Addr(), port)}
		if got := refuse(&f, other, 0, 1, minOutage); got != (port < MaxFailing) {
			t.Fatalf("path %d needs a watch: %v", port, got)
		}
	}
	if !refuse(&f, path, time.Hour, time.Hour, time.Hour+minOutage) || len(f.paths) != 1 {
		t.Errorf("%d paths are left after the others have expired", len(f.paths))
	}
}
