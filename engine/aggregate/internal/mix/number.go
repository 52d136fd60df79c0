package mix

// Decimal numbers are forecast in fixed point, without their sign.
const (
	fractionDigits = 8
	maxDigits      = 18
)

var powersOfTen = func() (t [maxDigits + 1]int64) {
	t[0] = 1
	for i := range maxDigits {
		t[i+1] = 10 * t[i]
	}
	return t
}()

// A decimal is a number that was read from the window.
type decimal struct {
	value  int64
	digits int8 // digits counts those before the point.
	point  int8 // point is the power of ten that stands for 1.
	last   int8 // last is the power of ten of the last digit.
}

// decimal reads the number at a position. Digits that do not fit are ignored.
func (w *window) decimal(at uint32) (d decimal) {
	at += bit(w.at(at) == '-')
	for ; d.digits < maxDigits && at != w.end && w.at(at)-'0' < 10; at++ {
		d.value = 10*d.value + int64(w.at(at)-'0')
		d.digits++
	}
	d.point = min(fractionDigits, maxDigits-d.digits)
	d.last = d.point
	if w.at(at) == '.' && at != w.end {
		for at++; d.last > 0 && at != w.end && w.at(at)-'0' < 10; at++ {
			d.value = 10*d.value + int64(w.at(at)-'0')
			d.last--
		}
	}
	d.value *= powersOfTen[d.last]
	return d
}

// A number is the state of a cursor inside a decimal number.
type number struct {
	active      bool
	inFraction  bool
	place       int8 // place is the power of ten of the next digit.
	start       uint32
	key, shared uint32
	old         decimal
	trend       trend
	forecasts   forecasts
	rest        int64 // rest is the best forecast minus the digits coded so far.
}

// beginNumber starts forecasting a decimal number, because the topic's previous message has one at the cursor.
func (m *Model) beginNumber(c *cursor) {
	n := &c.number
	w := &m.window
	n.old = w.decimal(c.sources[fromTopic].at)
	n.shared = hash(c.field, c.offset-bit(byte(c.recent) == '-')+bit(c.relation == otherSender)<<16)
	n.key = hash(n.shared, c.topic)
	n.trend = *m.trend(n.key, n.shared)
	v := n.old.value
	n.forecasts = forecasts{
		v, v + n.trend.step, v + n.trend.toMean, v + c.cause(n.old), w.decimal(c.sources[fromField].at).value,
	}
	n.active = true
	n.inFraction = false
	n.start = w.end
	n.place = n.old.point + n.old.digits - 1
	n.rest = n.forecast()
}

// forecast returns the best forecast plus half a unit of the last digit, so that truncating it rounds correctly.
func (n *number) forecast() int64 { return n.forecasts[n.trend.best] + powersOfTen[n.old.last]/2 }

// cause returns the expected change of a number, by treating it as a length field, a timestamp or a counter.
func (c *cursor) cause(old decimal) int64 {
	switch {
	case c.mode == inHeader:
		return int64(c.growth) * powersOfTen[old.point]
	case old.digits >= 10: // Unix time has ten digits of seconds, whatever its resolution.
		return int64(c.elapsed) * powersOfTen[fractionDigits-3]
	case old.digits == 2 && byte(c.recent) == ':' && byte(c.recent>>24) == ':': // hh:mm:ss
		return (old.value+int64(c.elapsed)*powersOfTen[fractionDigits-3])%(60*powersOfTen[fractionDigits]) - old.value
	}
	return powersOfTen[old.last]
}

// expectsDigit reports whether the forecast covers the next byte.
func (n *number) expectsDigit() bool {
	return n.active && n.place >= 0 && (n.inFraction || n.place >= n.old.point)
}

// digit returns the digit that comes closest to the forecast. The margin, from 0 to 3, says how far the forecast
// is from the neighbouring digits compared with its typical error.
func (n *number) digit() (b byte, margin uint32) {
	unit := powersOfTen[n.place]
	if n.rest < 0 {
		return '0', 0
	}
	d := n.rest / unit
	if d > 9 {
		return '9', 0
	}
	inside := n.rest - d*unit
	distance := log2(uint64(min(inside, unit-inside))|1) - int32(n.trend.errors[n.trend.best])
	return '0' + byte(d), bit(distance > 2<<8) + bit(distance > 3<<8) + bit(distance > 5<<8)
}

// advanceNumber moves past b, which is already in the window.
func (m *Model) advanceNumber(n *number, b byte) {
	switch {
	case b-'0' < 10:
		if n.expectsDigit() {
			n.rest -= int64(b-'0') * powersOfTen[n.place]
			n.place--
		}
	case b == '.' && !n.inFraction:
		n.inFraction = true
		n.place = n.old.point - 1
		n.rest = n.forecast() - m.window.decimal(n.start).value
	default:
		m.endNumber(n)
	}
}

func (m *Model) endNumber(n *number) {
	n.active = false
	d := m.window.decimal(n.start)
	if d.digits == 0 {
		return
	}
	for i, f := range n.forecasts {
		n.forecasts[i] = d.value - f
	}
	n.trend.update(&n.forecasts, powersOfTen[min(d.last, n.old.last)]>>3)
	*m.trendSlot(n.key) = n.trend
	m.share(&n.trend, n.shared)
}

// mayStartNumber excludes the digits inside identifiers and encoded data.
func (c *cursor) mayStartNumber() bool {
	return c.offset == 0 ||
		(classOf[byte(c.recent)] != digit && (c.classes&letter == 0 || (!c.diverged && c.classes&digit == 0)))
}
