package codec

import (
	"unsafe"

	"sheaf/engine/aggregate/model"
)

// This file holds the shared edit model, model.Body. Only directions whose Limits.Model is 0 need it, such as
// those to peers of wire versions 4 and 5.

const legacyModelBytes = int(unsafe.Sizeof(model.Body{}))

// legacyModel returns the shared edit model, which it allocates on first use.
func (s *state) legacyModel() *model.Body {
	if s.models.body == nil {
		s.models.body = new(model.Body)
	}
	return s.models.body
}
