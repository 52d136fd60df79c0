package configedit

import (
	"fmt"
	"strings"
	"testing"
)

// factsAsComments is the older form of factsOfFormat1.
const factsAsComments = `# Written by "sheaf join" for invitation k3 and key abc-def.
# The hub calls this site plant-7.
# For "sheaf doctor" (version 1): it was invited with the LANs [10.1.0.0/24] and the brokers [10.99.0.1:1883].
# For "sheaf bridge" (version 1): the hub makes the TLS connections for [10.99.0.1:1883].
`

func TestOnlyStaleCommentsAreDropped(t *testing.T) {
	const rest = "# Ours\nkey = 'key'\n"
	stored, err := parseJoinFacts([]byte(factsOfFormat1))
	if err != nil {
		t.Fatal(err)
	}
	for _, newline := range []string{"\n", "\r\n"} {
		lines := strings.NewReplacer("\n", newline).Replace
		text, plain := lines(factsAsComments+rest), lines(JoinHeader+"\n"+rest)
		if got := stored.DropStaleComments(text); got != text {
			t.Errorf("with the same facts, got %q, want %q", got, text)
		}
		for _, fact := range []string{"k3", "abc-def", "plant-7", "[10.1.0.0/24", "brokers [10.99.0.1:1", "for [10.99.0.1:1"} {
			stale := strings.Replace(text, fact, fact[:len(fact)-1]+"0", 1)
			if got := stored.DropStaleComments(stale); got != plain {
				t.Errorf("with another %s, got %q, want %q", fact, got, plain)
			}
		}
		if got := stored.DropStaleComments(plain); got != plain {
			t.Errorf("without the comments, got %q, want %q", got, plain)
		}
	}
}

func FuzzJoinNote(f *testing.F) {
	f.Add("key = 'key'\n")
	f.Add(strings.Replace(factsAsComments, "/24", "", 1) + "\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		ParseJoinNote(text)
		const want = "{[10.1.0.0/24] [10.99.0.1:1883] [10.99.0.1:1883]}"
		if got, ok := ParseJoinNote(factsAsComments + text); !ok || fmt.Sprint(got) != want {
			t.Errorf("before %q, the comments have %v, want %v", text, got, want)
		}
	})
}
