package forecast

import (
	"errors"

	"sheaf/tools/replay"
)

// A Trial is another setting of split mode. Its fields are like those of [replay.SplitConfig].
type Trial struct {
	replay.SplitWindows
	StoreAndForward bool
	TerminateTLS    bool
}

// A basis has what is needed to make a forecast again.
type basis struct {
	cfg Config
	// forecast replays the spooled traffic. It changes no shared state.
	forecast func(Config) (*Fleet, error)
}

// Repeat replays all traffic again, and returns the months with another setting of split mode. It needs
// Config.Replay.Split, and the Log or Capture must still be open. Several calls may run at the same time.
func (f *Fleet) Repeat(t Trial, progress Progress) (*Fleet, error) {
	cfg := f.basis.cfg
	if cfg.Replay.Split == nil {
		return nil, errors.New("the forecast is not for split mode")
	}

	split := *cfg.Replay.Split
	split.Windows = []replay.SplitWindows{t.SplitWindows}
	split.StoreAndForward = t.StoreAndForward
	split.TerminateTLS = t.TerminateTLS
	cfg.Replay.Split = &split
	cfg.Progress = progress
	return f.basis.forecast(cfg)
}
