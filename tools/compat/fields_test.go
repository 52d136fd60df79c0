package compat

import (
	"go/types"
	"reflect"
	"strings"
	"testing"
)

// checkFields compares struct tags, which apidiff ignores. It covers the fields that a healthy
// gateway leaves out of its output, and the keys that no example uses.
func checkFields(t *testing.T, old, next *build) []string {
	promised := taggedFields(old.loadPromisedAPI(t), isSecondName)
	return promised.missingFrom(taggedFields(next.loadAPI(t), func(*types.TypeName) bool { return false }))
}

// isSecondName reports whether a type's name is an alias of another public type, which has its fields checked under
// its own name. If such an alias goes, checkAPI reports that once.
func isSecondName(object *types.TypeName) bool {
	target, ok := types.Unalias(object.Type()).(*types.Named)
	return ok && target.Obj() != object && strings.HasPrefix(target.Obj().Name(), publicPrefix)
}

func taggedFields(api *types.Package, skip func(*types.TypeName) bool) set {
	facts := set{}
	for _, name := range api.Scope().Names() {
		if object, ok := api.Scope().Lookup(name).(*types.TypeName); ok && !skip(object) {
			addFields(facts, strings.TrimPrefix(name, publicPrefix), object.Type())
		}
	}
	return facts
}

// addFields adds the tagged fields of a struct, including those of the structs that it embeds.
func addFields(facts set, owner string, typ types.Type) {
	if p, ok := typ.(*types.Pointer); ok {
		typ = p.Elem()
	}
	s, ok := typ.Underlying().(*types.Struct)
	for i := 0; ok && i < s.NumFields(); i++ {
		if s.Field(i).Embedded() && s.Tag(i) == "" {
			addFields(facts, owner, s.Field(i).Type())
		}
		for _, format := range []string{"json", "toml"} {
			name, options, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get(format), ",")
			if name == "" || name == "-" {
				continue
			}
			fact := owner + " " + format + ":" + name
			facts[fact] = true
			if format == "json" && !strings.Contains(options, "omit") {
				facts[fact+" is always present"] = true
			}
		}
	}
}
