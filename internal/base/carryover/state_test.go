package carryover

import (
	"bytes"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

var savedAt = time.Date(2027, 1, 10, 12, 0, 0, 0, time.UTC)

// fill sets every field of a value, so that a field whose name or type changes alters the encoding.
func fill(v reflect.Value) {
	switch p := v.Addr().Interface().(type) {
	case **os.File:
		*p = os.Stdin
		return
	case *time.Time:
		*p = savedAt
		return
	case *netip.Addr:
		*p = netip.MustParseAddr("10.1.0.7")
		return
	case *netip.AddrPort:
		*p = netip.MustParseAddrPort("10.1.0.7:1883")
		return
	case *netip.Prefix:
		*p = netip.MustParsePrefix("10.1.0.0/24")
		return
	}

	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(field)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Array:
		fill(v.Index(0))
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString("text")
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

func packFull(t testing.TB) (*State, *Handover) {
	full := new(State)
	fill(reflect.ValueOf(full).Elem())
	h, err := Pack(full, savedAt)
	if err != nil {
		t.Fatal(err)
	}
	return full, h
}

func TestEveryFieldSurvives(t *testing.T) {
	want, h := packFull(t)
	if got, err := Unpack(h, savedAt); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Unpack returns %+v and %v, want %+v", got, err, want)
	}
}

// The file has every field of version 1. It must never change: a later release reads the states of this one.
func TestVersion1OpensWhole(t *testing.T) {
	stored, err := os.ReadFile("testdata/version1.json")
	if err != nil {
		t.Fatal(err)
	}
	stored = bytes.TrimSpace(stored)

	state, err := Unpack(&Handover{State: stored, Files: make([]*os.File, 3)}, savedAt)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Pack(state, savedAt); err != nil || !bytes.Equal(again.State, stored) {
		t.Errorf("the stored state has lost fields, and is now\n%s (%v), want\n%s", again.State, err, stored)
	}
}

func TestUnusableStates(t *testing.T) {
	_, h := packFull(t)
	valid := string(h.State)
	for _, c := range []struct {
		name, state string
		files       int
		age         time.Duration
		want        string
	}{
		{"at the limit", valid, len(h.Files), MaxAge, ""},
		{"stale", valid, len(h.Files), MaxAge + time.Second, "the state is 1m1s old"},
		{"from the future", valid, len(h.Files), -MaxAge - time.Second, "old"},
		{"later version", `{"Version":2,"Peers":"of another type"}`, 0, 0, "version 2"},
		{"cut off", valid[:len(valid)/2], len(h.Files), 0, "damaged"},
		{"empty", "", 0, 0, "damaged"},
		{"no version", "{}", 0, 0, "damaged"},
		{"lacks a file", valid, len(h.Files) - 1, 0, "damaged"},
	} {
		_, err := Unpack(&Handover{State: []byte(c.state), Files: h.Files[:c.files]}, savedAt.Add(c.age))
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: the error is %v, want one with %q", c.name, err, c.want)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	_, h := packFull(f)
	f.Add(h.State)
	f.Fuzz(func(t *testing.T, encoded []byte) {
		state, err := Unpack(&Handover{State: encoded, Files: h.Files}, savedAt)
		if err != nil {
			return
		}
		for _, d := range state.descriptors() {
			if d.File == nil {
				t.Error("a descriptor has no file")
			}
		}
	})
}
