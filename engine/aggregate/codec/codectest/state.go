// Package codectest provides test packets and compares the compression states of an Encoder and a Decoder. Only
// tests import it.
//
// It finds the state by reflection, in a field named state. Package codec therefore need not export it, and
// codec's own tests can import this package. The comparison also catches any field of the state that only one end
// uses.
package codectest

import (
	"bytes"
	"fmt"
	"reflect"
	"sync"
	"unsafe"
)

// Differ describes the first difference between the states of an Encoder and the peer's Decoder, such as
// "state.contexts[3].end is 17, 18 at the reader". It returns "" if they are equal. Both arguments are pointers.
//
// The decoder must have received all of the encoder's frames, and the encoder must not have processed a frame from
// its peer since writing its last one. The probability models are large, and are compared only if models is true.
func Differ(encoder, decoder any, models bool) string {
	c := comparison{models: models, twins: map[unsafe.Pointer]unsafe.Pointer{}}
	if d := c.differ(stateOf(encoder), stateOf(decoder)); d != "" {
		return "state" + d
	}
	return ""
}

// Size returns the number of contexts and templates in the state, which indicates the cost of Differ.
func Size(encoder any) int {
	s := stateOf(encoder)
	return s.FieldByName("contexts").Len() + s.FieldByName("templates").FieldByName("table").Len()
}

func stateOf(v any) reflect.Value { return reflect.ValueOf(v).Elem().FieldByName("state") }

// A comparison walks two states in parallel, field by field.
type comparison struct {
	models bool                              // whether to compare the probability models
	twins  map[unsafe.Pointer]unsafe.Pointer // maps each visited pointer of one state to its counterpart
}

// differ returns the path to the first difference between a and b and a description of it, or "".
func (c *comparison) differ(a, b reflect.Value) string {
	p := planOf(a.Type())
	if p.flat && bytes.Equal(p.bytes(a), p.bytes(b)) {
		return "" // Otherwise the code below finds the part that differs.
	}
	switch a.Kind() {
	case reflect.Struct:
		return c.differFields(p, a, b)
	case reflect.Slice, reflect.Array:
		if a.Len() != b.Len() {
			return fmt.Sprintf(" has %d elements, %d at the reader", a.Len(), b.Len())
		}
		for i := range a.Len() {
			if d := c.differ(a.Index(i), b.Index(i)); d != "" {
				return fmt.Sprintf("[%d]%s", i, d)
			}
		}
	case reflect.Pointer:
		if a.IsNil() || b.IsNil() {
			if a.IsNil() != b.IsNil() {
				return " is nil at one end only"
			}
			return ""
		}
		x, y := a.UnsafePointer(), b.UnsafePointer()
		if twin, ok := c.twins[x]; !ok {
			c.twins[x] = y
			return c.differ(a.Elem(), b.Elem())
		} else if twin != y {
			return " is the same as that of another place at one end only"
		}
	default:
		if !a.Equal(b) {
			return fmt.Sprintf(" is %v, %v at the reader", a, b)
		}
	}
	return ""
}

func (c *comparison) differFields(p *plan, a, b reflect.Value) string {
	for _, r := range p.runs {
		if r.fields == 1 || !bytes.Equal(r.bytes(a), r.bytes(b)) {
			if d := c.differRun(p, r, a, b); d != "" {
				return d
			}
		}
	}
	return ""
}

// differRun compares the fields of a run one by one.
func (c *comparison) differRun(p *plan, r run, a, b reflect.Value) string {
	for i := r.first; i < r.first+r.fields; i++ {
		f := p.fields[i]
		if f == "models" && !c.models {
			continue
		}
		if d := c.differ(a.Field(i), b.Field(i)); d != "" {
			return "." + f + d
		}
	}
	return ""
}

// A plan describes a type's memory layout, so that its values can be compared quickly.
type plan struct {
	flat   bool // whether it consists of numbers without padding, or is a slice of such a type
	size   uintptr
	fields []string
	runs   []run // its fields, grouped into runs
}

// A run is either a sequence of adjacent struct fields that can be compared as raw bytes, or one field that
// cannot.
type run struct {
	first, fields int
	offset, size  uintptr
}

// bytes returns the memory of the run within the struct v, borrowed from v.
func (r run) bytes(v reflect.Value) []byte {
	return unsafe.Slice((*byte)(unsafe.Add(v.Addr().UnsafePointer(), r.offset)), r.size)
}

var plans sync.Map // caches plans by reflect.Type, because making one takes longer than most comparisons

func planOf(t reflect.Type) *plan {
	known, ok := plans.Load(t)
	if ok {
		return known.(*plan)
	}
	p := &plan{flat: flat(t), size: t.Size()}
	switch t.Kind() {
	case reflect.Slice:
		p.flat = flat(t.Elem())
		p.size = t.Elem().Size()
	case reflect.Struct:
		for i := range t.NumField() {
			f := t.Field(i)
			p.fields = append(p.fields, f.Name)
			if n := len(p.runs); n > 0 && flat(f.Type) && flat(t.Field(i-1).Type) &&
				p.runs[n-1].offset+p.runs[n-1].size == f.Offset {
				p.runs[n-1].fields++
				p.runs[n-1].size += f.Type.Size()
			} else {
				p.runs = append(p.runs, run{i, 1, f.Offset, f.Type.Size()})
			}
		}
	}
	plans.Store(t, p)
	return p
}

// bytes returns the memory of a value that consists only of numbers, borrowed from v.
func (p *plan) bytes(v reflect.Value) []byte {
	if v.Kind() == reflect.Slice {
		return unsafe.Slice((*byte)(v.UnsafePointer()), uintptr(v.Len())*p.size)
	}
	return unsafe.Slice((*byte)(v.Addr().UnsafePointer()), p.size)
}

func flat(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Bool, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Int,
		reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return true
	case reflect.Array:
		return flat(t.Elem())
	case reflect.Struct:
		size := uintptr(0)
		for f := range t.Fields() {
			if !flat(f.Type) {
				return false
			}
			size += f.Type.Size()
		}
		return size == t.Size()
	}
	return false
}
