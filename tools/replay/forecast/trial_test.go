package forecast

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/replay/msglog"
	"sheaf/tunnel"
)

// A meterSite has meters that each send a reading with so many fields in every period.
type meterSite struct {
	meters, periods, fields int
	period                  time.Duration
	qos                     byte
}

// forecastOfLog returns the forecast from the site's log. spoolLimit replaces spoolMemory.
func (s meterSite) forecastOfLog(t *testing.T, cfg Config, spoolLimit int) *Fleet {
	t.Helper()
	l, err := NewLog(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	l.spool.limit = spoolLimit

	dice := rand.New(rand.NewPCG(1, 2))
	var at time.Duration
	for n := range s.meters * s.periods {
		at = s.period * time.Duration(n) / time.Duration(s.meters)
		name := fmt.Sprint("meter-", n%s.meters)
		reading := fmt.Appendf(nil, `{"power":%d%s}`, dice.IntN(1000), strings.Repeat(`,"register":0`, s.fields))
		l.Add(msglog.Message{Time: time.Unix(1e9, 0).Add(at), Client: name, Topic: name, QoS: s.qos, Payload: reading})
	}
	fleet, err := l.Finish(at)
	if err != nil {
		t.Fatal(err)
	}
	return fleet
}

// forecastOfCapture is like forecastOfLog for a capture.
func (s meterSite) forecastOfCapture(t *testing.T, cfg Config, spoolLimit int) *Fleet {
	t.Helper()
	c, err := NewCapture(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	c.spool.limit = spoolLimit
	return s.finishCapture(t, c)
}

func (s meterSite) finishCapture(t *testing.T, c *Capture) *Fleet {
	t.Helper()
	var devices []device
	for i := range s.meters {
		devices = append(devices, sensor(s.period*time.Duration(i)/time.Duration(s.meters), s.period))
	}
	packets := record(devices, s.period*time.Duration(s.periods))
	for _, p := range packets {
		c.Add(p.at, p.client, p.data)
	}
	fleet, err := c.Finish(packets[len(packets)-1].at)
	if err != nil {
		t.Fatal(err)
	}
	return fleet
}

func repeatableLink() Config {
	cfg := meteredLink(tunnel.QUIC)
	cfg.Replay.SkipDecoding = true
	cfg.ClientKeepalive = time.Minute
	cfg.KeepsPackets = true
	return cfg
}

func trialOf(window time.Duration) Trial {
	return Trial{Window: window, ConfirmWindow: window, StoreAndForward: window > 4*time.Second}
}

// The month of a trial is that of a forecast which has had the trial's settings from the start.
func TestRepeatEqualsAFullReplay(t *testing.T) {
	dice := rand.New(rand.NewPCG(3, 4))
	var sites []meterSite
	for range 12 {
		sites = append(sites, meterSite{
			meters: 1 + dice.IntN(30), periods: 3 + dice.IntN(10), fields: dice.IntN(1 << dice.IntN(8)),
			period: time.Second << dice.IntN(8), qos: byte(dice.IntN(2)),
		})
	}
	if !testing.Short() { // These have some megabytes, and their logins cost more than their messages.
		sites = append(sites, meterSite{300, 5, 150, time.Minute, 0}, meterSite{1000, 5, 30, time.Minute, 0})
	}

	for _, site := range sites {
		trial := trialOf([]time.Duration{time.Second, 4 * time.Second, 10 * time.Second}[dice.IntN(3)])
		spoolLimit := []int{1000, spoolMemory}[dice.IntN(2)]
		direct := repeatableLink()
		direct.Replay.Split.Windows = []replay.SplitWindows{trial.SplitWindows}
		direct.Replay.Split.StoreAndForward = trial.StoreAndForward

		for input, forecast := range map[string]func(*testing.T, Config, int) *Fleet{
			"log": site.forecastOfLog, "capture": site.forecastOfCapture,
		} {
			got, err := forecast(t, repeatableLink(), spoolLimit).Repeat(trial, nil)
			if err != nil {
				t.Fatal(err)
			}
			if want := forecast(t, direct, spoolMemory); got.Usage != want.Usage || !got.IsSplit {
				t.Errorf("the %s of %+v with %+v: got %+v, want %+v", input, site, trial, got.Usage, want.Usage)
			}
		}
	}
}

func TestKeptPacketsAreBounded(t *testing.T) {
	for size, want := range map[int64]error{maxKept: nil, maxKept + 1: errTooLargeToKeep} {
		c, err := NewCapture(repeatableLink())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.spool.size = size

		fleet := meterSite{meters: 2, periods: 5, period: time.Second}.finishCapture(t, c)
		if _, err := fleet.Repeat(trialOf(time.Second), nil); !errors.Is(err, want) {
			t.Errorf("with a file of %d bytes: got %v, want %v", size, err, want)
		}
	}
}

func TestCaptureNeedsNoTemporaryFileForItsOwnMonth(t *testing.T) {
	absent := filepath.Join(t.TempDir(), "absent")
	t.Setenv("TMPDIR", absent)
	t.Setenv("TMP", absent)

	site := meterSite{meters: 2, periods: 5, period: time.Second}
	fleet := site.forecastOfCapture(t, repeatableLink(), 0)
	if want := site.forecastOfCapture(t, repeatableLink(), spoolMemory); fleet.Usage != want.Usage {
		t.Errorf("got %+v without a temporary file, want %+v", fleet.Usage, want.Usage)
	}
	if _, err := fleet.Repeat(trialOf(time.Second), nil); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("Repeat returns %v, want an error that names TMPDIR", err)
	}
}
