package codec

import (
	"unsafe"

	"sheaf/engine/aggregate/model"
)

// This file has what only directions with a Limits.Model of 0 need, as those to peers of wire
// versions 4 and 5 are: the shared edit model, model.Body with its model.Text.

const legacyModelBytes = int(unsafe.Sizeof(model.Body{}))

// legacyModel returns the shared edit model, which it allocates on first use.
func (s *state) legacyModel() *model.Body {
	if s.models.body == nil {
		s.models.body = new(model.Body)
	}
	return s.models.body
}
