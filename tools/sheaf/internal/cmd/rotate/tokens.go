package rotate

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/base/display"
)

// A consent answers a question with yes or no.
type consent func(question string) bool

// These are two of the states that "sheaf invite --list" shows.
const (
	tokenOpen   = "open"
	tokenOldKey = "old-key"
)

// tokens describes each token that is in a state, given the hub's current key.
func (r *rotation) tokens(state string) (lines []string) {
	store, err := engine.Invitations(r.cfg)
	if err != nil {
		return nil
	}
	all, _ := store.List() // An unreadable invitation did not work before either.
	for _, e := range all {
		if string(e.StateFor(time.Now(), r.key.Fingerprint())) == state {
			left := display.Count(uint64(e.Uses-e.Used), "use")
			lines = append(lines, fmt.Sprintf("%s: %s left until %s",
				display.OneLine(e.Name), left, e.Expires.UTC().Format(time.DateOnly)))
		}
	}
	return lines
}

// confirmVoiding fails if there are open tokens and the user wants to keep them. A token pins the hub's
// key, and may be in devices that have already been shipped.
func (r *rotation) confirmVoiding(agree consent) error {
	lines := r.tokens(tokenOpen)
	n := len(lines)
	if n == 0 {
		return nil
	}
	if n > maxListed {
		lines = append(lines[:maxListed], fmt.Sprintf("and %d more", n-maxListed))
	}
	question := fmt.Sprintf("A new key voids %s, including any copies in factory images:\n  %s\nReplace the key anyway?",
		display.Count(uint64(n), "open token"), strings.Join(lines, "\n  "))
	if !agree(question) {
		return errors.New("cancelled; the key and the tokens are unchanged")
	}
	return nil
}
