package mix

// These are the ways to forecast a numeric field.
const (
	byPrevious = iota // It keeps its value.
	byStep            // It changes as it did last time.
	byMean            // It returns to its moving average.
	byCause           // It follows the clock, the message's length or a carry.
	byField           // It equals the field's newest value in any topic.
	numForecasts
)

const (
	// trendMemory is about how many values the errors are averaged over.
	trendMemory = 40
	// The errors that a trend inherits count as at most inheritedCount values.
	inheritedCount = 4
)

type forecasts [numForecasts]int64

// A trend records how a numeric field changes, and how well each forecast has done.
type trend struct {
	step   int64
	toMean int64               // toMean is the moving average minus the previous value.
	errors [numForecasts]int16 // These are moving averages of log2 of the error.
	check  uint16
	count  uint8
	best   uint8
	_      [2]byte // The size is 32 bytes on every CPU.
}

// trend returns the entry for key. A new entry inherits its errors from the entry for shared, which stands for the
// same field in all topics.
func (m *Model) trend(key, shared uint32) *trend {
	t := m.trendSlot(key)
	if t.check != uint16(key>>16) {
		if s := m.trendSlot(shared); s.check == uint16(shared>>16) {
			*t = trend{step: s.step, errors: s.errors, best: s.best, count: min(s.count, inheritedCount)}
		} else {
			*t = trend{}
		}
		t.check = uint16(key >> 16)
	}
	return t
}

func (m *Model) trendSlot(key uint32) *trend { return &m.trends[key&uint32(len(m.trends)-1)] }

// share makes a trend that has seen few values the starting point for the same field in other topics.
func (m *Model) share(t *trend, shared uint32) {
	if t.count < trendMemory {
		s := m.trendSlot(shared)
		*s = *t
		s.check = uint16(shared >> 16)
	}
}

// update records the error of each forecast. floor is added to each, so that an exact forecast has a finite
// logarithm.
func (t *trend) update(misses *forecasts, floor int64) {
	rate := int32(1<<12) / int32(t.count+1)
	t.count = min(t.count+1, trendMemory)
	t.best = 0
	for i, miss := range misses {
		t.errors[i] += int16((log2(uint64(max(miss, -miss)+floor)|1) - int32(t.errors[i])) * rate >> 12)
		if t.errors[i] < t.errors[t.best] {
			t.best = uint8(i)
		}
	}
	t.step = misses[byPrevious]
	t.toMean = misses[byMean]>>2 - misses[byMean]
}

// A curve is a bell-shaped distribution over the values of a digit or a byte.
type curve struct {
	origin int64 // origin is the lower edge of value 0, relative to the forecast.
	step   int64 // step is the width of one value. It is 0 if there is no forecast.
}

// Distances on a curve are in units of 2^-16 of the typical error. The table has an entry for
// every 2^13 of them.
var tailTable = func() (t [514]uint32) {
	for i := range uint64(len(t)) {
		t[i] = uint32(1 << 42 / (1<<12 + 200*i + 12*i*i + i*i*i))
	}
	return t
}()

// curve returns the distribution of values that are step wide and start at origin.
func (t *trend) curve(origin, step int64) curve {
	// This approximates a division by the typical error, 2^(e/256).
	e := int32(max(t.errors[t.best], 0))
	shift := e >> 8
	factor := int64(512-e&255) * 144
	scale := func(x int64) int64 {
		if shift > 12 {
			return min(max(x>>(shift-12), -1<<40), 1<<40) * factor >> 12
		}
		return min(max(x, -1<<40), 1<<40) * factor >> shift
	}
	return curve{scale(origin), scale(step)}
}

// below returns the probability mass below a value, out of 2^31. No value has a probability of zero.
func (k curve) below(value int32) int64 {
	x := k.origin + k.step*int64(value)
	d := min(max(x, -x), 512<<13)
	upper, lower := int64(tailTable[d>>13]), int64(tailTable[d>>13+1])
	tail := upper - (upper-lower)*(d&(1<<13-1))>>13
	if x > 0 {
		tail = 1<<31 - tail
	}
	return tail + int64(value)<<8
}
