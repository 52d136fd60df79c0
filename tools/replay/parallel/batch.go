package parallel

import "cmp"

// A Batch is flushed when it reaches either of these bounds.
const (
	maxSteps = 4096
	maxBytes = 256 << 10
)

// A Batch collects steps that each of several models must take in order. A single step is too short to be worth a
// goroutine. A Batch is not safe for concurrent use.
type Batch struct {
	// Models is the number of models. It must be set before the first step is added.
	Models int

	steps []func(model int) error
	bytes int
	err   error
}

// Add appends a step that owns the given number of bytes.
func (b *Batch) Add(bytes int, step func(model int) error) {
	b.steps = append(b.steps, step)
	b.bytes += bytes
	if len(b.steps) >= maxSteps || b.bytes >= maxBytes {
		b.Flush()
	}
}

// Flush lets all models take the waiting steps. After an error, it discards the steps instead.
func (b *Batch) Flush() {
	steps := b.steps
	b.steps = nil
	b.bytes = 0
	if len(steps) == 0 || b.err != nil {
		return
	}

	errs := make([]error, b.Models)
	Do(b.Models, func(model int) {
		for _, step := range steps {
			if err := step(model); err != nil {
				errs[model] = err
				return
			}
		}
	})
	b.err = cmp.Or(errs...)
}

// Err returns the error of a step that has failed. Of several models, it reports the one with the lowest index.
func (b *Batch) Err() error { return b.err }
