package mix

const (
	// meanMessages is about how many messages the mean cost covers.
	meanMessages = 128
	// maxCost bounds what one message adds to the mean, so that a rare long one earns little.
	maxCost = 100
	// costUnit is the fixed-point unit of the mean and the volume.
	costUnit = 4096

	// The tables must at least hold the contexts of a message. Each byte of the mean length, over
	// about lengthMessages, earns perLength bytes, up to maxByLength.
	lengthMessages = 8
	perLength      = 512
	maxByLength    = 128 << 10

	// The volume loses 1/volumeSteps of itself every volumeStep milliseconds, so it covers about
	// a minute.
	volumeStep  = 4000
	volumeSteps = 16
)

// A Sizer chooses the size of a writer's model. The zero value is ready to use.
//
// Any traffic fills the tables in the end, but doubling them saves only about a tenth of the
// model's output. That is worth the memory if the output is a good part of each packet, or if
// there is much of it. Tables that are too small raise the output, and so earn their growth.
type Sizer struct {
	mean   int64 // mean is a moving average of the output per message.
	length int64 // length is a moving average of the input per message.
	volume int64 // volume is the recent output.
	clock  uint32

	// peak is the largest recent target. It fades with messages and not with time, so that
	// the tables survive a pause.
	peak int64
}

// Add records that a message of some length was coded in cost bytes. The clock is in milliseconds.
func (s *Sizer) Add(clock uint32, length, cost int) {
	s.length += (int64(length) - s.length) / lengthMessages
	s.mean += (int64(min(cost, maxCost))*costUnit - s.mean) / meanMessages
	if steps := (clock - s.clock) / volumeStep; steps > 0 {
		s.volume -= s.volume * int64(min(steps, volumeSteps)) / volumeSteps
		s.clock += steps * volumeStep
	}
	s.volume += int64(cost) * costUnit
	byMean := 2048 * s.mean * (s.mean + 8*costUnit) / (costUnit * costUnit)
	volume := min(s.volume/costUnit, maxSize)
	s.peak = max(s.peak-s.peak/shrinkPeriod, byMean, min(s.length*perLength, maxByLength), min(volume*volume/128, maxSize))
}

// AddReference records the cost of naming a topic, which also uses the tables.
func (s *Sizer) AddReference(cost int) { s.volume += int64(cost) * costUnit }

// Target returns the size that the traffic has earned, in bytes. A mean of 3 bytes per message
// earns 64 KiB, 8 earn 256 KiB, and 19 earn 1 MiB. An output of 50 bytes per second also earns
// 64 KiB, and 200 earn 1 MiB.
func (s *Sizer) Target() int { return int(min(s.peak, maxSize)) }
