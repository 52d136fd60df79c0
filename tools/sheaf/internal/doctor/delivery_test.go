package doctor

import (
	"errors"
	"strings"
	"testing"
	"time"

	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

func TestJudgeDelivery(t *testing.T) {
	empty := mosquitto.Queue{IsStored: true}
	waiting := mosquitto.Queue{IsStored: true, Length: 120, First: mosquitto.MessageID{1}}
	sent := waiting
	sent.InFlight = 20
	repeating := sent
	repeating.Retained = 20
	for name, c := range map[string]struct {
		connection bridgeState
		evidence   queueEvidence
		state      bridgeState
		text       string
	}{
		"empty":             {bridgeAccepted, queueEvidence{first: empty, last: empty}, bridgeDelivering, "is empty"},
		"empty behind TLS":  {bridgeUnseen, queueEvidence{first: empty, last: empty}, bridgeUnseen, "is empty"},
		"moving behind TLS": {bridgeUnseen, queueEvidence{first: sent, last: empty}, bridgeDelivering, "is delivering"},
		"on its way":        {bridgeAccepted, queueEvidence{first: sent, last: sent, isAnswered: true}, bridgeDelivering, "is delivering"},
		"behind with TLS":   {bridgeUnseen, queueEvidence{first: sent, last: sent, accepted: 19, acceptedIn: time.Minute}, bridgeImpaired, "is behind"},
		"in time with TLS":  {bridgeUnseen, queueEvidence{first: sent, last: sent, accepted: 20, acceptedIn: time.Minute}, bridgeUnseen, "not checked"},
		"only repeating":    {bridgeUnseen, queueEvidence{first: repeating, last: repeating, acceptedIn: time.Minute}, bridgeUnseen, "not checked"},
		"never answered":    {bridgeAccepted, queueEvidence{first: sent, last: sent}, bridgeAccepted, "not checked"},
		"stalled":           {bridgeAccepted, queueEvidence{first: waiting, last: waiting, isAnswered: true}, bridgeFailing, "stalled"},
		"stalled with TLS":  {bridgeUnseen, queueEvidence{first: waiting, last: waiting}, bridgeFailing, "120 messages"},
		"down":              {bridgeDown, queueEvidence{first: waiting, last: waiting}, bridgeDown, "holds 120 messages"},
		"full":              {bridgeAccepted, queueEvidence{first: sent, last: sent, isAnswered: true, isFull: true}, bridgeFailing, "new ones are dropped"},
		"no session":        {bridgeAccepted, queueEvidence{}, bridgeAccepted, "not checked"},
		"no evidence":       {bridgeAccepted, queueEvidence{err: errors.New("that needs root")}, bridgeAccepted, "not checked: that needs root"},
		"full disk":         {bridgeAccepted, queueEvidence{err: hostsetup.ErrUnsaved}, bridgeFailing, "cannot save"},
		"no persistence":    {bridgeAccepted, queueEvidence{err: hostsetup.ErrNoPersistence}, bridgeImpaired, "persistence true"},
		"other file":        {bridgeDown, queueEvidence{err: &hostsetup.OtherFileError{Main: "/run/x", File: "/y"}}, bridgeFailing, "runs with /run/x"},
	} {
		if got := judgeDelivery(bridgeFinding{state: c.connection}, c.evidence); got.state != c.state || !strings.Contains(got.text, c.text) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
