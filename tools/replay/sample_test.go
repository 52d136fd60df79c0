package replay

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sheaf/engine/keylog"
	"sheaf/pcap/pcaptest"
	"sheaf/tools/replay/msglog"
)

// A phase is a time in which ten devices take turns to send messages at one rate.
type phase struct {
	messages int
	interval time.Duration
	values   int // values is how many different readings occur.
}

// replayPhases returns the finished replay of a site whose traffic changes over time.
func replayPhases(t *testing.T, cfg Config, phases ...phase) *Replay {
	t.Helper()
	dice := rand.New(rand.NewPCG(1, 2))
	now := time.Unix(1, 0)
	n := 0
	packets := msglog.NewSynthesiser(func() (msglog.Message, error) {
		if n == phases[0].messages {
			n = 0
			phases = phases[1:]
		}
		if len(phases) == 0 {
			return msglog.Message{}, io.EOF
		}
		n++
		now = now.Add(phases[0].interval)
		device := fmt.Sprint("sensor-", n%10)
		reading := fmt.Append(nil, dice.IntN(phases[0].values))
		return msglog.Message{Time: now, Client: device, Topic: "site/" + device, QoS: byte(n % 2), Payload: reading}, nil
	})
	packets.Keepalive = time.Minute

	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.Run(packets); err != nil {
		t.Fatal(err)
	}
	return r
}

func wantWithin(t *testing.T, name string, got, want uint64, share float64) {
	t.Helper()
	if want == 0 || math.Abs(float64(got)/float64(want)-1) > share {
		t.Errorf("%s: got %d bytes, want %d within %v%%", name, got, want, 100*share)
	}
}

// changingPhases is too long for a sample. Its quiet start has most of the time, and its end has most of the content.
var changingPhases = []phase{{500, 30 * time.Second, 10}, {6000, 200 * time.Millisecond, 10}, {3000, time.Second, 1 << 60}}

func TestSamplePredictsOtherSettings(t *testing.T) {
	for _, c := range []struct {
		name      string
		phases    []phase
		isSampled bool
		share     float64
	}{
		{"a short capture", []phase{{300, time.Second, 10}}, false, 0},
		{"traffic that changes", changingPhases, true, 0.05},
	} {
		cfg := splitConfig(20 * time.Millisecond)
		cfg.Split.Only = true
		cfg.Sampled = true
		cfg.Period = func(length time.Duration) time.Duration { return length + time.Minute }
		sample := replayPhases(t, cfg, c.phases...).Sample()
		if sample.isComplete == c.isSampled {
			t.Fatalf("%s: the sample is complete: %v", c.name, sample.isComplete)
		}

		for _, trial := range []Trial{
			{Window: 4 * time.Second, ConfirmWindow: 4 * time.Second},
			{Window: 10 * time.Second, ConfirmWindow: 10 * time.Second, StoreAndForward: true},
		} {
			got, err := sample.Try(trial, nil)
			if err != nil {
				t.Fatal(err)
			}
			cfg.Split = &SplitConfig{Windows: []SplitWindows{trial.SplitWindows}, StoreAndForward: trial.StoreAndForward, Only: true}
			want := replayPhases(t, cfg, c.phases...).Report("", nil)
			wantWithin(t, fmt.Sprintf("%s with %+v", c.name, trial), got.Split[0].BytesWire, want.Split[0].BytesWire, c.share)
		}
	}
}

// Session keys narrow the range, but the records after a cut cannot be decrypted.
func TestSampleOfDecryptedTraffic(t *testing.T) {
	capture := pcaptest.Load(t, "../../testdata/recorded/mqtt-mtls13-telemetry-20-qos1.pcapng.gz")
	store := keylog.NewStore(0)
	defer store.Close()
	store.Add(capture.KeyLog)

	cfg := splitConfig(time.Second)
	cfg.Secrets = store
	cfg.Split.TerminateTLS = true
	cfg.Sampled = true
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range capture.Packets {
		if err := r.Add(p.Time.Sub(capture.Packets[0].Time), p.Data); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Finish(); err != nil {
		t.Fatal(err)
	}
	r.sampler.thinned = 1 // The capture is too short to be thinned, so only the keys are lost.

	got, err := r.Sample().Try(Trial{SplitWindows: cfg.Split.Windows[0], TerminateTLS: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := r.Report("", nil).Terminated
	wantWithin(t, "the low end", got.Terminated.Low, want.Low, 0.05)
	wantWithin(t, "the high end", got.Terminated.High, want.High, 0.05)
}

// The sample of this capture is shorter than a window, and the clients' limit of unacknowledged messages sends the frames.
func TestSampleOfABusyLink(t *testing.T) {
	busy := phase{40_000, 500 * time.Microsecond, 10}
	trial := Trial{Window: 10 * time.Second, ConfirmWindow: 10 * time.Second, StoreAndForward: true}
	cfg := splitConfig(20 * time.Millisecond)
	cfg.Split.Only = true
	cfg.Sampled = true
	sample := replayPhases(t, cfg, busy).Sample()
	got, err := sample.Try(trial, nil)
	if err != nil || sample.isComplete {
		t.Fatalf("got the error %v; the sample is complete: %v", err, sample.isComplete)
	}

	cfg.Split = &SplitConfig{Windows: []SplitWindows{trial.SplitWindows}, StoreAndForward: true, Only: true}
	wantWithin(t, "store and forward", got.Split[0].BytesWire, replayPhases(t, cfg, busy).Report("", nil).Split[0].BytesWire, 0.05)
}

func TestSurveyOfALongCapture(t *testing.T) {
	phases := []phase{{1000, time.Second, 10}, {7000, 15 * time.Millisecond, 1000}}
	cfg := surveyed(20 * time.Millisecond)
	p := replayPhases(t, cfg, phases...).Report("", nil)
	wantSums(t, p)
	windows := p.Survey.Windows
	if !p.Survey.IsSampled || len(windows) != len(surveyMillis) {
		t.Fatalf("got %d windows, sampled: %v; want %d from a sample", len(windows), p.Survey.IsSampled, len(surveyMillis))
	}

	cfg.Survey = false
	cfg.SkipDecoding = true
	for _, w := range []WindowReport{windows[0], windows[len(windows)-1]} {
		cfg.Lane.Window = cmp.Or(w.Window, -1)
		wantWithin(t, w.Window.String(), w.BytesWire, replayPhases(t, cfg, phases...).Total().BytesWire, 0.05)
	}
}

func TestMostSimilarGuess(t *testing.T) {
	guesses := []sampledCost{{all: cost{content: 300, encoded: 100}}, {all: cost{content: 10_000, encoded: 100}}}
	for perPacket, want := range map[float64]int{2: 0, 10: 0, 90: 1, 200: 1} {
		if got := mostSimilar(guesses, &cost{content: 5000 * perPacket, encoded: 5000}); got != want {
			t.Errorf("with %v bytes for each packet: got guess %d, want %d", perPacket, got, want)
		}
	}
}

// A sample can consist mostly of large messages although its capture does not.
func TestSampleIsNotAbandoned(t *testing.T) {
	const small, large = 350, 10
	cfg := splitConfig(20 * time.Millisecond)
	cfg.Split.Only = true
	cfg.Split.MaxLargeBytes = 1
	cfg.Sampled = true
	cfg.SkipDecoding = true
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	_, _, err = r.Run(msglog.NewSynthesiser(func() (msglog.Message, error) {
		n++
		size := 2000
		switch {
		case n > small+large:
			return msglog.Message{}, io.EOF
		case n > small:
			size = 100_000
		}
		return msglog.Message{Time: time.Unix(int64(n), 0), Client: "camera", Topic: "site", Payload: make([]byte, size)}, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	r.sampler.blocks = slices.Delete(r.sampler.blocks, 1, 5) // These blocks have most of the small messages.
	r.sampler.thinned = 1

	got, err := r.Sample().Try(Trial{SplitWindows: cfg.Split.Windows[0]}, nil)
	if err != nil || len(got.Split) != 1 {
		t.Fatalf("got %+v and the error %v, want one result", got, err)
	}
	wantWithin(t, "the replay's own setting", got.Split[0].BytesWire, r.Report("", nil).Split[0].BytesWire, 0.05)
}
