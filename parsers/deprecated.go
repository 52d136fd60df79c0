package parsers

// Grammar is the former name of [Framer].
//
// Deprecated: Use [Framer].
type Grammar = Framer

// Verdict is the former name of [Outcome].
//
// Deprecated: Use [Outcome].
type Verdict = Outcome

// Good is the former name of [Complete].
//
// Deprecated: Use [Complete].
const Good = Complete

// Short is the former name of [NeedMore].
//
// Deprecated: Use [NeedMore].
const Short = NeedMore

// Wrong is the former name of [Invalid].
//
// Deprecated: Use [Invalid].
const Wrong = Invalid
