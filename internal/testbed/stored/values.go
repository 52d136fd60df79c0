package stored

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// Want checks the printed form of a value that was read from a stored file.
func Want(t *testing.T, what string, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("%s: got %s, want %s", what, text, want)
	}
}

// WantWhole checks that a reader has kept every value of a stored JSON text, by encoding its result again.
func WantWhole(t *testing.T, text string, result any) {
	t.Helper()
	encoded, err := json.Marshal(result)
	if err != nil {
		t.Fatal(err)
	}
	for _, loss := range losses("", decode(t, text), decode(t, string(encoded))) {
		t.Error(loss)
	}
}

// decode keeps numbers as text, because a digest does not fit a float.
func decode(t *testing.T, text string) (value any) {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		t.Fatalf("decoding %q: %v", text, err)
	}
	return value
}

// losses describes the values of want that got lacks or has changed. An object in got may have further members.
func losses(path string, want, got any) (all []string) {
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			for _, key := range slices.Sorted(maps.Keys(want)) {
				all = append(all, losses(path+"."+key, want[key], got[key])...)
			}
			return all
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) == len(want) {
			for i := range want {
				all = append(all, losses(fmt.Sprintf("%s[%d]", path, i), want[i], got[i])...)
			}
			return all
		}
	default:
		if got == want {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s: got %v, want the stored %v", path, got, want)}
}
