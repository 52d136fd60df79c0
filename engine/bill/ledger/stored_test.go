package ledger

import (
	"encoding/json"
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredBillsOpen(t *testing.T) {
	stored.Each(t, "bills", func(t *testing.T, f stored.Files) {
		text := []byte(f.Text("sheaf.bills"))
		s, err := parseSheet(text)
		if err != nil {
			t.Fatal(err)
		}
		var envelope struct{ Bills json.RawMessage }
		if err := json.Unmarshal(text, &envelope); err != nil {
			t.Fatal(err)
		}
		stored.WantWhole(t, string(envelope.Bills), s)
	})
}
