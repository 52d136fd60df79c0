package replay

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config/binding"
	"sheaf/tools/replay"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/replay/msglog"
	"sheaf/tunnel"
)

// settledKeepalive is the interval to which a gateway raises its keepalive behind a NAT that keeps UDP
// mappings for two minutes, the minimum in RFC 4787 section 4.3. It applies for nearly all of a month.
const settledKeepalive = 4 * tunnel.DefaultKeepAlive

// A result is what the command prints about one input.
type result struct {
	*replay.Report
	Verdict *verdict `json:"verdict,omitempty"`
	// NoVerdict says why traffic that was replayed completely has no Verdict.
	NoVerdict string `json:"no_verdict,omitempty"`
	// TimeNotes name the gaps that dominate the input's times, and say how they were treated.
	TimeNotes []string `json:"time_notes,omitempty"`
	// Check is nil without --check.
	Check *check `json:"check,omitempty"`
	// undecided replaces the verdict in the text if replay cannot tell what sheaf would save.
	undecided *openQuestion
	// partial replaces the Verdict if a capture lacks much of the usual traffic.
	partial *partialMonth
	// doubts has the cause and the remedy for each ambiguity of the input. Any of them rules out a Verdict.
	doubts []string
	// isLogInDoubt is set if a doubt is about the records themselves, and not only about their times.
	isLogInDoubt bool
	// hasCautions is set if the LogNotes have more than the account that every log gets.
	hasCautions bool
	// lacksPings is set if only the Verdict includes the pings of a log.
	lacksPings bool
}

// hasVerdict reports whether the text and the page show a verdict.
func (r result) hasVerdict() bool { return r.Verdict != nil && r.undecided == nil }

// isTypical reports whether the bytes of the Report may be scaled to a month.
func (r result) isTypical() bool {
	isComplete := r.Error == "" && r.Fault == ""
	return isComplete && len(r.doubts) == 0 && !r.lacksPings && r.partial == nil
}

// A forecaster is a *forecast.Log or a *forecast.Capture.
type forecaster interface {
	Finish(length time.Duration) (*forecast.Fleet, error)
	Close()
}

// noForecast is the forecaster of a replay that needs no verdict.
type noForecast struct{}

var errNoForecast = errors.New("no forecast was asked for")

func (noForecast) Finish(time.Duration) (*forecast.Fleet, error) { return nil, errNoForecast }

func (noForecast) Close() {}

// forecastConfig returns the settings for the verdict. They are those of --config, or else those of
// "sheaf init --metered". Flags override both.
func (o *options) forecastConfig() (forecast.Config, error) {
	site := *o
	if o.path == "" {
		if err := site.inherit(meteredConfig()); err != nil {
			return forecast.Config{}, err
		}
	}
	// Without a configuration, the verdict advises an adoption. A check advises nothing, and may be for a routed broker.
	advisesAdoption := o.path == "" && !o.check
	site.protocols = append(binding.Auto(adoptedPorts(site.gateway)), keywords(site.protocols)...)
	all, err := site.config()
	if err != nil {
		return forecast.Config{}, err
	}
	link := replay.Config{Lane: all.Lane, Link: all.Link, Overhead: all.Overhead, Broker: all.Broker}
	link.SkipDecoding = true // The main replay checks every packet.
	if site.gateway.Split != nil {
		gateway := *site.gateway
		gateway.Window.Duration = site.window
		gateway.Window.Set = true
		window, confirmWindow := gateway.SplitWindows()
		link.Split = all.Split
		link.Split.Windows = []replay.SplitWindows{{Window: window, ConfirmWindow: confirmWindow}}
		link.Split.TerminateTLS = true
		link.Split.Only = true
		link.Split.Adopts = advisesAdoption || adopts(site.gateway)
	}
	hasOwnKeepalive := o.given("keepalive") || site.gateway.Keepalive.Set
	if l := link.Link; l != nil && l.Carrier == tunnel.QUIC && !hasOwnKeepalive {
		l.Keepalive = settledKeepalive
		if link.Split != nil { // A gateway begins with this interval, and keeps it behind a forgetful NAT.
			link.Split.ShortKeepalive = tunnel.DefaultKeepAlive
		}
	}
	cfg := forecast.Config{Replay: link, ClientKeepalive: o.clientKeepalive}
	cfg.KeepsPackets = o.offersRemedy()
	cfg.AdoptsBrokers = advisesAdoption
	cfg.Protocols = site.protocols
	cfg.IsLive = o.live != ""
	if cfg.IsLive && !o.split {
		cfg.MaxPackets = maxSplitPackets // The extra work would make a busy interface drop packets.
	}
	if o.given("sites") {
		cfg.Rule, err = forecast.ParseRule(o.sites)
	}
	return cfg, o.sitesError(err)
}

// sitesError adds the flag --sites to an error, which may be nil.
func (o *options) sitesError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("--sites %q: %w", o.sites, err)
}

// startForecast makes the main replay, whose configuration it adjusts, feed a forecast. in is nil for a
// live capture.
func (r *runner) startForecast(main *replay.Config, in *input, bar *progress) (forecaster, error) {
	if r.opts.check { // It shows no table of modes.
		main.Split = nil
	}
	if main.Split != nil && r.opts.layout == brief && r.opts.html == "" {
		// Only the ports and the size of the traffic matter.
		main.Split = new(*main.Split)
		main.Split.Windows = nil
	}
	keepalive := r.opts.clientKeepalive
	if in != nil && in.isSparse {
		main.Split = nil
		keepalive = 0
		if main.Link != nil { // Without the clients' pings, the tunnel's own would distort the comparison.
			main.Link = new(*main.Link)
			main.Link.Keepalive = 0
		}
	}
	if !r.makesForecast() {
		if in != nil && in.log != nil {
			in.synthesise(keepalive, func(msglog.Message) {})
		}
		return noForecast{}, nil
	}
	cfg := r.forecast
	cfg.Progress = func(done, total uint64) { bar.at(forecasting, int64(done), int64(total)) }
	if in != nil {
		cfg.Pause = in.unusualPause
		cfg.SampleSilence = in.isSparse
	}
	cfg.Replay.MaxFlows = main.MaxFlows
	cfg.Replay.Lane.Limits = main.Lane.Limits
	secrets := struct{ seal.Source }{main.Secrets} // This hides Forget, because both replays need the keys.
	if r.opts.sites != "" {                        // The main replay then only counts and verifies the input.
		main.Split = nil
		main.Secrets = secrets
		keepalive = 0
	}
	if in != nil && in.log != nil {
		cfg.Replay.Split = forLog(cfg.Replay.Split)
		main.Split = forLog(main.Split)
		log, err := forecast.NewLog(cfg)
		if err != nil {
			return nil, r.opts.sitesError(err)
		}
		in.synthesise(keepalive, log.Add)
		main.Period = log.Period
		return log, nil
	}
	cfg.Replay.Secrets = secrets
	capture, err := forecast.NewCapture(cfg)
	if err != nil {
		return nil, r.opts.sitesError(err)
	}
	main.Observe = capture.Add
	main.Period = capture.Period
	if in != nil {
		in.truncated = capture.AddTruncated
	}
	return capture, nil
}

// forLog returns a copy of cfg that splits every broker's connections. A log's broker has a
// synthesised address, which no configuration lists. The times of its acknowledgements are synthesised too.
func forLog(cfg *replay.SplitConfig) *replay.SplitConfig {
	if cfg == nil {
		return nil
	}
	cfg = new(*cfg)
	cfg.Servers = nil
	cfg.ClientsNeverWait = true
	return cfg
}

// conclude adds the verdict to a result. A failed forecast is an error only with --sites, because the
// report is useful without it otherwise.
func (r *runner) conclude(res result, month forecaster, bar *progress) (result, error) {
	p := res.Report
	if p.Error != "" || !p.Exact() || p.BytesIn == 0 {
		return res, nil
	}
	if len(res.doubts) > 0 {
		res.NoVerdict = strings.Join(res.doubts, "; also, ")
		return res, nil
	}
	length := time.Duration(p.Seconds * float64(time.Second))
	fleet, err := month.Finish(length)
	capture, isCapture := month.(*forecast.Capture)
	if isCapture && (err == nil || capture.Coverage().Whole == 0) { // Without whole packets, no site can be found.
		res.partial = partialMonthOf(capture, fleet, length)
	}
	switch {
	case res.partial != nil:
		res.NoVerdict = res.partial.cause + "; " + res.partial.remedy
	case err == nil:
		res.Verdict = newVerdict(fleet, res, &r.forecast, r.opts.gateway.Tariff())
		if isCapture {
			r.qualify(&res, capture)
		}
		if res.hasVerdict() {
			r.addRemedy(res.Verdict, bar)
		}
	case r.opts.sites != "" && !errors.Is(err, errNoForecast):
		return res, r.opts.sitesError(err)
	case errors.Is(err, forecast.ErrTooManyPackets):
		res.NoVerdict = "a live capture of this size needs --split"
	default:
		res.NoVerdict = err.Error()
	}
	return res, nil
}
