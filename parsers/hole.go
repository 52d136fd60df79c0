package parsers

// AddHole marks a per-flow field in the span. It does nothing if the span already has MaxHoles. Holes must be
// added in order of offset.
func (sp *Span) AddHole(off, length int, kind HoleKind, counter, step uint8) {
	if sp.NumHoles == MaxHoles {
		return
	}
	h := &sp.Holes[sp.NumHoles] // Setting the fields in place is faster than copying a Hole.
	h.Off = off
	h.Len = length
	h.Kind = kind
	h.Counter = counter
	h.Step = step
	sp.NumHoles++
}
