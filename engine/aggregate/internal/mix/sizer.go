package mix

const (
	// meanMessages is the approximate number of messages over which the cost is averaged.
	meanMessages = 128
	// maxCost bounds what one message adds to the mean, so that a rare long one does not enlarge the tables.
	maxCost = 100
	// costUnit is the fixed-point unit of the mean and the volume.
	costUnit = 4096

	// The tables must at least hold the contexts of one message. They get perLength bytes for each byte of the
	// mean message length, up to maxByLength. That mean covers about lengthMessages messages.
	lengthMessages = 8
	perLength      = 512
	maxByLength    = 128 << 10

	// The volume loses 1/volumeSteps of itself every volumeStep milliseconds, so it covers about
	// a minute.
	volumeStep  = 4000
	volumeSteps = 16
)

// A Sizer chooses the size of the encoder's model. The zero value is ready to use.
//
// Any traffic fills the tables eventually, but doubling them saves only about a tenth of the model's output. Where
// memory is scarce, that is worth it only if the output is a large part of each packet, or if there is a lot of
// it. Tables that are too small increase the output, which makes them grow.
type Sizer struct {
	mean   int64 // mean is a moving average of the output per message.
	length int64 // length is a moving average of the input per message.
	volume int64 // volume is the recent output.
	clock  uint32

	// peak is the largest recent target. It decays with each message instead of with time, so that the tables
	// survive a pause.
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
	s.peak = max(s.peak-s.peak/shrinkPeriod, byMean,
		min(s.length*perLength, maxByLength), min(volume*volume/128, maxSize))
}

// AddReference records the bytes spent on identifying a message's topic, which also uses the tables.
func (s *Sizer) AddReference(cost int) { s.volume += int64(cost) * costUnit }

// Target returns the table size that the traffic justifies, in bytes. A mean output of 3 bytes per message gives
// 64 KiB, 8 gives 256 KiB, and 19 gives 1 MiB. An output of 50 bytes per second also gives 64 KiB, and 200 gives 1
// MiB.
func (s *Sizer) Target() int { return int(min(s.peak, maxSize)) }
