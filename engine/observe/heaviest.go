package observe

// Heaviest is a bounded table of the keys with the most weight. It admits every key until it is full.
// After that it uses a variant of the Misra-Gries algorithm: the weight of an unlisted key is charged
// to the next slot in turn, and the key takes over a slot that has no credit left. The zero value is ready.
type Heaviest[K comparable, V any] struct {
	index map[K]int32 // The values index slots.
	slots []slot[K, V]
	hand  int
}

type slot[K comparable, V any] struct {
	key    K
	credit uint64
	value  V
}

// Charge adds weight to a key in a table of at most limit slots. It returns the key's value, which is
// borrowed until the next call, or nil if the key stays unlisted. If the key has just been admitted,
// the value is zero or still that of the evicted key.
func (h *Heaviest[K, V]) Charge(key K, weight uint64, limit int) (value *V, admitted bool) {
	if i, ok := h.index[key]; ok {
		s := &h.slots[i]
		s.credit += weight
		return &s.value, false
	}
	if h.index == nil {
		h.index = make(map[K]int32)
	}
	i := len(h.slots)
	if i < limit {
		h.slots = append(h.slots, slot[K, V]{})
	} else {
		i = (h.hand + 1) % len(h.slots)
		h.hand = i
		if h.slots[i].credit >= weight {
			h.slots[i].credit -= weight
			return nil, false
		}
		delete(h.index, h.slots[i].key)
	}
	s := &h.slots[i]
	h.index[key] = int32(i)
	s.key = key
	s.credit = weight
	return &s.value, true
}

// Len returns the number of keys.
func (h *Heaviest[K, V]) Len() int { return len(h.slots) }

// All yields the keys and their values.
func (h *Heaviest[K, V]) All(yield func(K, V) bool) {
	for i := range h.slots {
		if !yield(h.slots[i].key, h.slots[i].value) {
			return
		}
	}
}
