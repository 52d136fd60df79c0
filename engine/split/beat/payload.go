package beat

import "slices"

// This file decides whether a program may read the payload of a host's WebSocket beats.

const (
	// nonceLen is the length of the random payloads with which Python's websockets matches its pongs to its pings.
	nonceLen = 4
	// A byte jumps if it lies more than maxDrift from where its last step would have taken it (see jumps).
	maxDrift = 8
	// A byte's score rises by jumpScore if it jumps, and falls by one otherwise. It stays within maxScore of zero.
	jumpScore, maxScore = 2, 8
	// A byte with steadyScore has jumped too rarely for chance.
	steadyScore = -3
)

// A meaning says what the payloads of a host's beats have shown so far. A restart saves its number.
type meaning uint8

const (
	meaningless meaning = iota // The payload is empty, has never changed, or is random.
	undecided                  // There have been too few beats.
	meaningful
)

// A payloadWatch follows the payloads of one host's WebSocket beats. The zero value has seen none.
//
// A counter, a time or a reading has a most significant byte, which hardly moves or moves in equal steps. A payload
// therefore counts as random only if each of its bytes keeps jumping. That holds for either byte order.
type payloadWatch struct {
	last    string
	meaning meaning // meaning is that of the last payload.

	hasLast, hasChanged bool
	hadPayload          bool // hadPayload is set once a payload has not been empty.

	hasStep bool
	step    [nonceLen]byte // step is the difference between the last two payloads.
	scores  [nonceLen]int8
}

// follow takes the payload of the host's next beat.
func (w *payloadWatch) follow(token string) {
	w.hasChanged = w.hasChanged || (w.hasLast && token != w.last)
	switch nonce := w.followNonce(token); {
	case token == "", token == gatewayToken: // With two tunnels in series, the pings can be those of another gateway.
		w.meaning = meaningless
	case !w.hasLast:
		w.meaning = undecided
	case !w.hasChanged:
		w.meaning = meaningless
	default:
		w.meaning = nonce
	}

	w.last = token
	w.hasLast = true
	w.hadPayload = w.hadPayload || token != ""
}

// followNonce returns what a payload means if it is no constant.
func (w *payloadWatch) followNonce(token string) meaning {
	step, mayBeRandom := w.stepTo(token)
	before, hadStep := w.step, w.hasStep
	w.step = step
	w.hasStep = mayBeRandom

	for i, score := range w.scores {
		switch {
		case !w.hasLast, mayBeRandom && !hadStep:
		case !mayBeRandom:
			score = min(score, 0) - jumpScore
		case jumps(before[i], step[i]):
			score += jumpScore
		default:
			score--
		}
		w.scores[i] = min(max(score, -maxScore), maxScore)
	}

	switch lowest := slices.Min(w.scores[:]); {
	case !mayBeRandom, lowest <= steadyScore:
		return meaningful
	case !hadStep, lowest < 0:
		return undecided
	}
	return meaningless
}

// stepTo returns the difference from the last payload. It reports false for what chance does less than once in a thousand
// times: that two bytes stand still, that both payloads are text, or that the payload before them returns.
func (w *payloadWatch) stepTo(token string) (step [nonceLen]byte, mayBeRandom bool) {
	if len(token) != nonceLen || len(w.last) != nonceLen {
		return step, false
	}

	still := 0
	isText := true
	returns := w.hasStep
	for i := range step {
		step[i] = token[i] - w.last[i]
		if step[i] == 0 {
			still++
		}
		isText = isText && isPrintable(token[i]) && isPrintable(w.last[i])
		returns = returns && step[i] == -w.step[i]
	}
	return step, still < 2 && !isText && !returns
}

// jumps reports whether two successive steps of a byte differ by more than maxDrift. The top bit does not count, because
// it may be the sign of a float.
func jumps(before, step byte) bool { return (step-before+maxDrift)&0x7f > 2*maxDrift }

func isPrintable(b byte) bool { return ' ' <= b && b <= '~' }

// meaningOf returns what the last payload of a layer's beats means to the host that gets it. No host of a protocol that
// is followed inside WebSocket reads a payload.
func (c *Conn) meaningOf(w *payloadWatch, l layer) meaning {
	if l == inner || c.dialect(inner) != nil {
		return meaningless
	}
	return w.meaning
}

// payloadMustCross reports whether the payload of the host's last beat keeps the other gateway from standing in for it.
func (c *Conn) payloadMustCross(l layer) bool {
	return c.hasOwnPayload(l) && (c.sentPayloads.meaning != meaningless || !c.peerFlags[inner])
}

// hasOwnPayload reports whether the host's last beat had a payload that is meant for an unknown program.
func (c *Conn) hasOwnPayload(l layer) bool {
	last := c.sentPayloads.last
	return l == outer && c.dialect(inner) == nil && last != "" && last != gatewayToken
}

// offersPayloads reports whether the hint offers to repeat the payload of the other host's beats. A gateway need not
// do that, and an unknown program may cope with no other payload.
func (c *Conn) offersPayloads() bool {
	return c.receivedPayloads.hadPayload && c.dialect(inner) == nil
}
