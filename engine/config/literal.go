package config

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
)

// Normalize returns c as [Parse] would have stored it. A Config that a program has built or changed
// may use every spelling that a file may use. In addition, a positive [Duration] counts as set, Compress
// may be any integer, and a resolver without a port uses port 53.
//
// The functions of package engine call Normalize themselves. It does not modify c, with which its result
// shares all unchanged values.
func Normalize(c *Config) *Config {
	v, _ := standardize(reflect.ValueOf(*c), "")
	standard := v.Interface().(Config)
	doc := document{warnings: slices.Clip(c.warnings)}
	standard.migrate(&doc)
	standard.warnings = doc.warnings
	return &standard
}

// Validate returns the error that [Parse] would return for the same values, without a line number.
// Unlike a file, c needs no source of traffic, because a program may bring its own port.
func (c *Config) Validate() error {
	c = Normalize(c)
	err := checkDecoded(reflect.ValueOf(*c))
	if err == nil {
		err = c.check()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, printable{err})
	}
	return nil
}

// standardize returns v in its standard spelling, and reports whether that differs from v. It copies
// only the parts that change, because a hub's configuration can be large.
func standardize(v reflect.Value, f form) (_ reflect.Value, changed bool) {
	switch v.Type() {
	case reflect.TypeFor[Duration]():
		d := v.Interface().(Duration)
		return reflect.ValueOf(Duration{Duration: d.Duration, Set: d.Set || d.Duration > 0}), d.Duration > 0 && !d.Set
	case reflect.TypeFor[netip.AddrPort]():
		a := v.Interface().(netip.AddrPort)
		standard := standardResolver(a)
		return reflect.ValueOf(standard), standard != a
	}
	out := v
	switch v.Kind() {
	case reflect.String:
		s := f.standard(v.String())
		return reflect.ValueOf(s).Convert(v.Type()), s != v.String()
	case reflect.Interface:
		return standardizeAny(v, f)
	case reflect.Pointer:
		if v.IsNil() {
			break
		}
		if elem, differs := standardize(v.Elem(), f); differs {
			return copyOf(elem).Addr(), true
		}
	case reflect.Struct:
		for _, field := range fieldsOf(v.Type()) {
			if value, differs := standardize(v.FieldByIndex(field.index), field.form); differs {
				out = copyOf(out)
				changed = true
				out.FieldByIndex(field.index).Set(value)
			}
		}
	case reflect.Slice, reflect.Map:
		for key, item := range v.Seq2() {
			value, differs := standardize(item, f)
			if !differs {
				continue
			}
			if !changed {
				out = cloneItems(v)
				changed = true
			}
			setItem(out, key, value)
		}
	}
	return out, changed
}

// standardizeAny is like [standardize] for a field of any type, in which the decoder stores an int64
// or a string.
func standardizeAny(v reflect.Value, f form) (_ reflect.Value, changed bool) {
	switch elem := v.Elem(); {
	case elem.CanInt(), elem.CanUint():
		return elem.Convert(reflect.TypeFor[int64]()), elem.Type() != reflect.TypeFor[int64]()
	case elem.Kind() == reflect.String:
		s := f.standard(elem.String())
		return reflect.ValueOf(s), elem.Interface() != s
	}
	return v, false
}

// copyOf returns a shallow copy of v that can be modified.
func copyOf(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	return out
}

// cloneItems returns a shallow copy of a slice or map.
func cloneItems(v reflect.Value) reflect.Value {
	var out reflect.Value
	if v.Kind() == reflect.Map {
		out = reflect.MakeMap(v.Type())
	} else {
		out = reflect.MakeSlice(v.Type(), v.Len(), v.Len())
	}
	for key, item := range v.Seq2() {
		setItem(out, key, item)
	}
	return out
}

// setItem stores a value in a slice or map.
func setItem(v, key, value reflect.Value) {
	if v.Kind() == reflect.Map {
		v.SetMapIndex(key, value)
	} else {
		v.Index(int(key.Int())).Set(value)
	}
}

// checkDecoded makes the checks that a file's values undergo while they are decoded. Its error starts
// with the key.
func checkDecoded(v reflect.Value) error {
	switch v.Type() {
	case reflect.TypeFor[Duration]():
		d := v.Interface().(Duration).Duration
		return checkDuration(d, d.String())
	case reflect.TypeFor[Prefix]():
		if !v.Interface().(Prefix).IsValid() {
			return errors.New("expected a prefix like 10.2.0.0/24")
		}
	case reflect.TypeFor[netip.AddrPort]():
		a := v.Interface().(netip.AddrPort)
		return checkResolver(a, a.String())
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return checkDecoded(v.Elem())
		}
	case reflect.Struct:
		for _, field := range fieldsOf(v.Type()) {
			if err := checkDecoded(v.FieldByIndex(field.index)); err != nil {
				return fmt.Errorf("%s: %w", field.key, err)
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			if err := checkDecoded(v.Index(i)); err != nil {
				return fmt.Errorf("entry %d: %w", i+1, err)
			}
		}
	}
	return nil
}
