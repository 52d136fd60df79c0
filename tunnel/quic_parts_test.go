package tunnel

import (
	"reflect"
	"testing"

	"github.com/quic-go/quic-go"
)

// Each package that can reach quic-go's connection compiles its generic code again.
func TestExportedTypesHideQUIC(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var visit func(typ reflect.Type, path string)
	visit = func(typ reflect.Type, path string) {
		if seen[typ] {
			return
		}
		seen[typ] = true

		if typ == reflect.TypeFor[quic.Conn]() || typ == reflect.TypeFor[quic.Transport]() {
			t.Errorf("%s is a %v, want it behind an interface", path, typ)
			return
		}
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map, reflect.Chan:
			visit(typ.Elem(), path)
		case reflect.Struct:
			for field := range typ.Fields() {
				visit(field.Type, path+"."+field.Name)
			}
		}
	}
	visit(reflect.TypeFor[Lane](), "Lane") // A lane leads to its datagrams, its peer and the tunnel.
}
