package codec

import (
	"sheaf/engine/aggregate/internal/mix"
	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

// models holds the adaptive probability models for the fields of a frame, as listed in SPEC.md section 6. Its zero
// value is untrained. Unless noted, an array of two is indexed by whether the group has payload.
type models struct {
	record, more, paired  model.Bit
	spare                 model.Bit
	acked, step, pairs    model.Int
	kinds                 [8][8]model.Bit // indexed by the previous group's kind
	payload               [8]model.Bit    // indexed by kind
	flags                 [2][256]model.Bit
	single                [2]model.Bit
	opened                [2]model.Bit // indexed by whether the group has a single member
	secrets               model.Bit
	secretsLen            model.Int
	count, extra          [2]model.Int
	source                [2][4]model.Bit
	members               [3]model.Members // indexed by memberSource
	fresh, follows        [2]model.Bit
	reuse                 model.Bit
	reversed, unpaired    model.Bit
	keySame               [48]model.Bit // one for each address byte, then the two ports and the protocol
	keyBits               [2]model.Bit  // source and destination address
	keyStep               model.Int
	oneSpan               [2]model.Bit // indexed by whether the group has a single member
	spans                 model.Int
	templateGuess         [3]model.Bit // indexed like oneSpan for the first span, and by 2 for later spans
	templateNew, based    model.Bit
	exact                 [2]model.Bit // indexed by whether the template's last span repeated a stored body
	depth                 [templateDepth]model.Bit
	literal               [2]model.Bit // indexed by whether the template has a body
	literalLen, hole      model.Int
	holesSame             [2]model.Bit // indexed by whether the template has holes
	body                  *model.Body  // allocated on first use, like mix
	literalText           model.Bit
	mix                   *mix.Model
	layout                [2]model.Column
	layoutNext, layoutNew model.Bit
	layoutSame            model.Bit
	layoutLen             model.Int
	opaque                [2]model.Column
	id, label, seq, ack   [2]model.Column
	window, tsval, tsecr  [2]model.Column
	scattered             [2]model.Column // TSvals that are coded relative to the group's first
	sums                  [2]model.Column
	values                [parsers.NumCounters]model.Column // indexed by the hole's counter
	ackOther, tsecrOther  [2]model.Column
	shuffled              [2]model.Bit
	zeroID                model.Bit
	sackRight, sackLeft   [2]model.Column // the first SACK block and the later ones
	rightOther, leftOther model.Column
}
