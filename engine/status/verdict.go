package status

import "net/netip"

// A Verdict answers a question about the result that the tunnel to a peer achieves. A question has
// either one verdict, or one with [AnswerNo] for each problem.
type Verdict struct {
	Question Question `json:"question"`
	Answer   Answer   `json:"answer"`
	// Text gives the evidence, and Fix says what to do about [AnswerNo]. Their wording may change.
	Text string `json:"text"`
	Fix  string `json:"fix,omitempty"`
	// Command is a line for a shell on this host, if Fix refers to one.
	Command string `json:"command,omitempty"`
	// Commands lists the commands within Text and Fix that depend on how the user runs sheaf.
	// It is a pointer, so that a Verdict stays comparable.
	Commands *[]Command `json:"commands,omitempty"`
	// Kind is the same for fixes that differ only in names and numbers. It has no other meaning, and may change.
	Kind string `json:"kind,omitempty"`
	// Server is the server that clients could not connect to, if the verdict is about one.
	Server netip.AddrPort `json:"server,omitzero"`
	// IsFailure is set on the first [AnswerNo] to [QuestionReachability] if none of the peer's clients gets in.
	IsFailure bool `json:"failure,omitempty"`
}

// A Question is the subject of a [Verdict].
type Question string

// These are the questions.
const (
	QuestionReachability Question = "reachability" // Do the clients reach their servers?
	QuestionSplitMode    Question = "split mode"   // Do the connections work in the configured mode?
	QuestionSavings      Question = "savings"      // Does the link carry less than it would without sheaf?
	// Do the connections to brokers use the tunnel, and not pass beside it?
	QuestionBypass Question = "bypass"
)

// An Answer is the result of a [Verdict].
type Answer string

// These are the answers.
const (
	AnswerYes     Answer = "yes"
	AnswerNo      Answer = "no"
	AnswerUnknown Answer = "unknown" // The evidence supports neither of the others.
)
