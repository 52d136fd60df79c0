package codec

import (
	"unsafe"

	"sheaf/engine/aggregate/model"
)

// This file holds the shared edit model, model.Body. Only directions whose Limits.Model is 0 need it, which is
// the case if either gateway has turned the body model off.

const sharedEditModelBytes = int(unsafe.Sizeof(model.Body{}))

// sharedEditModel returns the shared edit model, which it allocates on first use.
func (s *state) sharedEditModel() *model.Body {
	if s.models.body == nil {
		s.models.body = new(model.Body)
	}
	return s.models.body
}
