package settings

import (
	"fmt"
	"strings"
	"unicode"

	"sheaf/engine/config/sitekeys"
	"sheaf/engine/status"
	"sheaf/engine/wire"
)

// A report is what a site says about one document.
type report struct {
	id    ID
	phase phase
	kept  sitekeys.Kept
	why   string
	// needsSplit is set if the site terminates TLS, which works only in split mode.
	needsSplit bool
}

const (
	reportHeader = len(ID{}) + 2
	// The phase has phaseBits, and the rest of its byte continues the byte of keys.
	phaseBits = 4
	// needsSplitBit is the one bit of that rest that stands for no key.
	needsSplitBit = 1 << 7
	// maxWhy limits the reason in a report, in bytes.
	maxWhy = 300
)

// whyAwaitingRules is the reason of a site that has confirmed its settings, but whose policy rules have yet to follow.
const whyAwaitingRules = "waits for its devices' handshakes"

// awaitsRules reports whether the settings are in effect except for the adopted servers. No other trial has a reason.
func (r report) awaitsRules() bool { return r.phase == phaseTrying && r.why != "" }

func appendReport(dst []byte, r report) []byte {
	state := byte(r.phase) | byte(r.kept>>8)<<phaseBits
	if r.needsSplit {
		state |= needsSplitBit
	}
	dst = append(append(dst, r.id[:]...), state, byte(r.kept))
	return append(dst, r.why[:min(len(r.why), maxWhy)]...)
}

// parseReport parses the report of an untrusted site. The error matches [wire.ErrFrame].
func parseReport(b []byte) (report, error) {
	if len(b) < reportHeader || len(b) > reportHeader+maxWhy {
		return report{}, fmt.Errorf("%w: a report on settings has %d bytes", wire.ErrFrame, len(b))
	}
	state := b[reportHeader-2]
	return report{
		id:         ID(b),
		phase:      phase(state & (1<<phaseBits - 1)),
		kept:       sitekeys.Kept((state&^needsSplitBit)>>phaseBits)<<8 | sitekeys.Kept(b[reportHeader-1]),
		needsSplit: state&needsSplitBit != 0,
		why:        printable(string(b[reportHeader:])),
	}, nil
}

func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || r == unicode.ReplacementChar {
			return '?'
		}
		return r
	}, text)
}

var states = [...]status.SettingsState{
	phaseCurrent: status.SettingsCurrent, phaseTrying: status.SettingsTrying, phaseFellBack: status.SettingsFellBack,
	phaseRefused: status.SettingsRefused, phaseHeld: status.SettingsOtherHub,
}

func (r report) status() *status.Settings {
	s := &status.Settings{State: status.SettingsUnknown, ID: r.id.String(), Why: r.why, Local: r.kept.Names()}
	if int(r.phase) < len(states) {
		s.State = states[r.phase]
	}
	if r.phase == phaseCurrent {
		why := sitekeys.ParseReasons(r.why)
		s.WhyRoutes = why.Routes
		s.WhyAdopt = why.Adopt
	}
	return s
}
