package pathrace

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
)

// attempts has the logins for which the scripts have a name.
var attempts = map[string]struct {
	outcome ways.Outcome
	sign    dialogue.Sign
	size    int
}{
	"used":    {ways.Used, dialogue.SignContinued, 0},
	"check":   {ways.NoLogin, dialogue.SignAccepted, 0},
	"port":    {ways.Unused, dialogue.SignNone, 0},
	"denied":  {ways.Denied, dialogue.SignRefused, 4},
	"403":     {ways.Forbidden, dialogue.SignRefused, 0},
	"closed":  {ways.NoLogin, dialogue.SignRefused, 0},
	"alert":   {ways.Unclear, dialogue.SignRefused, 0},
	"connack": {ways.Unclear, dialogue.SignAnswered, 4},
	"padded":  {ways.Unclear, dialogue.SignAnswered, 20},
	"puback":  {ways.Unclear, dialogue.SignAnswered, 8},
	"reading": {ways.Unclear, dialogue.SignContinued, 4},
	"hasty":   {ways.Unclear, dialogue.SignNone, 0},
}

// A scriptedServer is a Server without connections, whose clock the test sets.
type scriptedServer struct {
	*Server
	clock time.Duration
}

func newScriptedServer() *scriptedServer {
	s := &scriptedServer{clock: time.Hour}
	s.Server = New(Config{Clock: func() time.Duration { return s.clock }})
	return s
}

// play records a device's attempts, each on the path that the ledger chooses. A duration is a pause.
func (s *scriptedServer) play(device int, script string) {
	h, client := &s.history, deviceNumber(device)
	for step := range strings.FieldsSeq(script) {
		if pause, err := time.ParseDuration(step); err == nil {
			s.clock += pause
			continue
		}
		a, taken := attempts[step], pathTunnel
		r, p := h.begin(s.clock, client)
		if r.prefersDirect {
			taken = pathDirect
			h.wentDirect(s.clock, s.clock, client, p, CauseNone)
		}
		h.witnessed(s.clock, client, taken, a.outcome, dialogue.Evidence{Sign: a.sign, AnswerSize: a.size})
		h.judged(s.clock, p, ways.AnyProgram, taken, a.outcome)
	}
}

func TestReasonSaysWhatWasSeen(t *testing.T) {
	const denied, hidden, alerts = "denied denied denied ", "connack connack connack ", "alert alert alert alert "
	for script, want := range map[string]string{
		"check check connack used":        waycount.ClosesAfterLogin,
		"check check 14m59s connack used": waycount.ClosesAfterLogin,
		"check check 15m connack used":    waycount.LoginHidden,
		"403 403 hasty used":              waycount.UpgradeForbidden,
		"403 403 closed used":             waycount.UpgradeForbidden,
		"403 403 15m closed used":         waycount.LoginUnfinished,
		"port port port used":             waycount.ClosesAfterHandshake,
		"closed closed closed connack":    waycount.LoginUnfinished,

		alerts:                          waycount.TurnedAway,
		alerts + "4m59s":                waycount.TurnedAway,
		alerts + "5m":                   "",
		alerts + "connack":              waycount.LoginUnfinished,
		alerts + "used 4m59s " + alerts: waycount.LoginUnfinished,
		alerts + "used 5m " + alerts:    waycount.TurnedAway,
		hidden + hidden:                 waycount.LoginHidden,
		hidden + "alert alert alert":    waycount.LoginHidden,
		hidden + "connack " + alerts:    waycount.TurnedAway,
		"denied 4m59s " + hidden:        waycount.TurnedAway,
		"denied 5m " + hidden:           waycount.LoginRefused,
		denied + "connack":              waycount.TurnedAway,
		denied + "padded":               waycount.TurnedAway,
		denied + "1h connack":           waycount.TurnedAway,
		denied + "used connack":         waycount.LoginRefused,
		denied + "puback":               waycount.LoginRefused,
		denied + "reading":              waycount.LoginRefused,
		denied + "hasty":                waycount.LoginRefused,
	} {
		s := newScriptedServer()
		s.play(1, script)
		got, lockouts := s.Status(), s.Lockouts(status.Recent)
		isRight := got.Direct == 1 && got.DirectWhy == want+" (at 10.1.0.1)" || want == "" && got.Direct == 0
		if !isRight || (len(lockouts) == 1) != (want == waycount.TurnedAway) {
			t.Errorf("%s: got %+v and the lockouts %v, want %q", script, got, lockouts, want)
		}
	}
}

func TestDeviceThatGetsInDirectlyDecidesTheReason(t *testing.T) {
	s := newScriptedServer()
	s.play(1, "check check check used")
	s.play(2, "hasty hasty hasty hasty")
	s.play(3, "alert alert alert alert")
	if got := s.Status(); got.Direct != 3 || got.DirectWhy != waycount.ClosesAfterLogin+" (at 10.1.0.1)" {
		t.Errorf("got %+v", got)
	}
}

func TestLastingConnectionIsNotTurnedAway(t *testing.T) {
	for age, want := range map[time.Duration]bool{raceTime - 1: true, raceTime: false} {
		s := newScriptedServer()
		s.play(1, "alert alert alert alert")
		s.conns.add(&conn{client: netip.AddrPortFrom(deviceNumber(1), 1), path: pathDirect, placedAt: s.clock - age})
		if got := s.Status(); waycount.IsTurnedAway(got.DirectWhy) != want {
			t.Errorf("after %v: got %+v", age, got)
		}
	}
}

func TestReconnectForgetsTheRefusals(t *testing.T) {
	s := newScriptedServer()
	s.play(1, "denied denied denied connack")
	s.Reconnect()
	if got := s.Status(); got.Direct != 0 {
		t.Errorf("before the next attempt: got %+v", got)
	}
	s.play(1, "connack connack connack connack")
	if got := s.Status(); waycount.Clause(got.DirectWhy) != waycount.LoginHidden {
		t.Errorf("after the repair: got %+v", got)
	}
}
