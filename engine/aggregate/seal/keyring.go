package seal

// A stage is a phase of a connection that has its own keys. TLS 1.3 has handshake keys and then traffic keys. TLS
// 1.2 has only traffic keys.
type stage uint8

const (
	stageHandshake stage = iota
	stageTraffic
	stages
)

// A keyring holds the keys for the outbound direction of a connection: those in use, and candidates for later
// stages. It also tracks the record sequence number, which TLS does not transmit.
type keyring struct {
	current *Keys // nil if no keys are in use
	before  *Keys // the keys before the last KeyUpdate, or nil
	stage   stage // the stage of current
	number  uint64
	proven  bool // whether number is certain, usually because the last record decrypted
	ready   [stages]candidate
	passed  uint64  // encrypted records that were skipped since the previous stage ended
	misses  int     // consecutive records that failed to decrypt
	head    [4]byte // header of the current handshake message: type(1), length(3)
	had     int     // bytes of head seen so far
	message int     // bytes of that message's body that are still to come
}

// A candidate holds keys that are not in use yet, and the state of the search for the sequence number at which
// they decrypt a record.
type candidate struct {
	keys   *Keys  // nil if there is no candidate
	near   uint64 // a recent sequence number
	hinted bool   // whether near is valid
	cursor uint64 // the next number for the exhaustive search
	tries  int    // how many records the keys have been tried on
}

const (
	// A record's sequence number is first sought from searchBehind below a recent number to searchAhead above it.
	// That is done for the first searchEager records, and then for one in searchLazy. If the start of the
	// connection was missed, all numbers from 0 to searchEnd are also tried, a few with each record.
	searchBehind = 64
	searchAhead  = 1 << 10
	searchEager  = 16
	searchLazy   = 64
	searchEnd    = 1 << 22

	// maxMisses is how many consecutive records may fail before keys whose search is exhausted are no longer
	// tried. Such keys belong to another connection.
	maxMisses = 64

	// uncounted is how many of the skipped records may have been handshake records, which do not count towards the
	// traffic keys' sequence number.
	uncounted = 16
)

// any reports whether there are keys to try.
func (k *keyring) any() bool {
	return k.current != nil || k.ready[stageHandshake].keys != nil || k.ready[stageTraffic].keys != nil
}

// maxShortFlight is the most records in a handshake flight that is too short to be worth decrypting. A resumed
// session has two: EncryptedExtensions and Finished.
const maxShortFlight = 2

// shortFlight reports whether the last record stayed encrypted because its handshake flight is too short to
// justify sending the handshake keys. The peer may have withheld those keys for the same reason.
func (k *keyring) shortFlight(o *Opener) bool {
	return k.current == nil && k.any() && o.counted && k.passed <= maxShortFlight &&
		(!o.worthDecrypting || (o.conn.TLS13() && k.ready[stageHandshake].keys == nil))
}

// has reports whether the current keys or the candidate for stage s have the given key material.
func (k *keyring) has(s stage, material []byte) bool {
	for _, keys := range []*Keys{k.current, k.ready[s].keys} {
		if keys != nil && string(keys.Material()) == string(material) {
			return true
		}
	}
	return false
}

// learn takes ownership of keys as the candidate for a stage, or erases them if they are not needed. If hinted is
// true, near is a recent sequence number.
func (k *keyring) learn(s stage, keys *Keys, near uint64, hinted bool) {
	if k.current != nil && (s < k.stage || (s == k.stage && k.proven)) {
		keys.Clear()
		return
	}
	k.ready[s].keys.Clear()
	k.ready[s] = candidate{keys: keys, near: near, hinted: hinted}
	k.misses = 0
}

// open decrypts a complete record with the current keys, a candidate, or the keys after a missed KeyUpdate. On
// success, those keys become current and k.number is the record's sequence number. The plaintext is borrowed from
// o.scratch.
func (k *keyring) open(o *Opener, record []byte) (inner []byte, ok bool) {
	if k.current != nil {
		if inner, ok := o.scratch.open(k.current, record, k.number); ok {
			k.prove()
			return inner, true
		}
	}
	for s := range stages {
		c := &k.ready[s]
		// A short handshake flight is not worth decrypting, but it can still verify the keys.
		short := s == stageHandshake && !o.worthDecrypting
		if c.keys == nil || (c.exhausted() && k.misses > maxMisses) || (short && c.usable()) {
			continue
		}
		n, ok := c.find(record, k.passed, o.counted)
		if ok && c.keys.unverified {
			ok = o.conn.verify(s, c.keys)
		}
		if ok && !short {
			k.use(o, s, n)
			return o.scratch.open(k.current, record, n)
		}
	}
	if k.current == nil || k.proven || k.misses > maxMisses {
		return nil, false
	}
	around := candidate{keys: k.current, near: k.number, hinted: true, cursor: searchEnd}
	if n, ok := around.find(record, 0, false); ok {
		k.number = n
		k.prove()
		return o.scratch.open(k.current, record, n)
	}
	return k.updated(o, record)
}

// updated tries to decrypt a record on the assumption that a KeyUpdate was missed.
func (k *keyring) updated(o *Opener, record []byte) (inner []byte, ok bool) {
	next, err := k.current.Next()
	if err != nil {
		return nil, false
	}
	n, ok := Find(next, record, 0, searchBehind)
	if !ok {
		next.Clear()
		return nil, false
	}
	k.follow(o, next)
	k.number = n
	k.prove()
	return o.scratch.open(next, record, n)
}

// chunk returns how many sequence numbers to try for each record, which takes about 60 µs. One attempt takes 60 ns
// with AES, 180 ns with ChaCha20, and 400 ns in TLS 1.2, where the whole record must be decrypted.
func (k *Keys) chunk() uint64 {
	switch {
	case !k.suite.TLS13:
		return 1 << 7
	case k.suite.IsChaCha20():
		return 1 << 8
	}
	return 1 << 10
}

// find searches for a record's sequence number. passed is how many encrypted records were skipped. If counted is
// true, the connection was seen from its start, so that count is complete.
func (c *candidate) find(record []byte, passed uint64, counted bool) (uint64, bool) {
	try := func(from, to uint64) (uint64, bool) { return Find(c.keys, record, from, to) }
	if n, ok := try(0, 1); ok {
		return n, true
	}
	if counted {
		c.cursor = searchEnd // The count is known, so the exhaustive search is not needed.
		if n, ok := try(passed-min(passed, uncounted), passed+1); ok {
			return n, true
		}
	}
	c.tries++
	if c.hinted && (c.tries <= searchEager || c.tries%searchLazy == 0) {
		if n, ok := try(c.near-min(c.near, searchBehind), c.near+searchAhead); ok {
			return n, true
		}
	}
	if c.exhausted() {
		return 0, false
	}
	from := c.cursor
	c.cursor += c.keys.chunk()
	return try(from, c.cursor)
}

// exhausted reports whether the search has tried every sequence number.
func (c *candidate) exhausted() bool { return c.cursor >= searchEnd }

// usable reports whether the keys may be used before a record has authenticated under them.
func (c *candidate) usable() bool { return c.keys != nil && !c.keys.unverified }

// discard erases the candidate of a stage.
func (k *keyring) discard(s stage) {
	k.ready[s].keys.Clear()
	k.ready[s] = candidate{}
}

// use makes the candidate for a stage current, at the given sequence number, and erases all earlier keys.
func (k *keyring) use(o *Opener, s stage, number uint64) {
	keys := k.ready[s].keys
	k.ready[s] = candidate{}
	for i := range s {
		k.discard(i)
	}
	k.current.Clear()
	k.before.Clear()
	k.current = keys
	k.before = nil
	k.stage = s
	k.number = number
	k.had = 0
	k.passed = 0
	o.ring.clear()
	k.prove()
}

// follow switches to the keys that follow a KeyUpdate.
func (k *keyring) follow(o *Opener, next *Keys) {
	k.before.Clear()
	k.before = k.current
	k.current = next
	k.number = 0
	k.had = 0
	o.ring.clear()
}

// prove records that the current keys and sequence number are correct.
func (k *keyring) prove() {
	k.proven = true
	k.misses = 0
}

// miss records that a record failed to decrypt.
func (k *keyring) miss() {
	k.misses++
	k.proven = false
}

// pass counts an encrypted record that was not decrypted. It leaves k.proven alone, because some records are never
// tried, such as those whose nonce is split across segments or that were partly sent before.
func (k *keyring) pass() {
	k.passed++
	k.number++
	k.had = 0 // The position within the handshake messages is now unknown.
}

// certain reports whether the keys and sequence number are known well enough to start decrypting a record whose
// tag has not arrived. At the start of a connection, it activates the handshake keys.
func (k *keyring) certain(o *Opener) bool {
	if c := &k.ready[stageHandshake]; k.current == nil && c.usable() && o.counted && k.passed == 0 {
		k.use(o, stageHandshake, 0)
	}
	return k.current != nil && k.proven
}

// change handles a TLS 1.2 ChangeCipherSpec, after which sequence numbers start at 0.
func (k *keyring) change(o *Opener) {
	k.passed = 0
	if c := &k.ready[stageTraffic]; c.usable() && k.current == nil {
		k.use(o, stageTraffic, 0)
	}
}

// handshake scans decrypted TLS 1.3 handshake data, and switches keys at the end of a Finished or KeyUpdate
// message (RFC 8446 sections 4.4.4 and 4.6.3). Messages may span records (section 5.1).
func (k *keyring) handshake(o *Opener, b []byte) {
	const (
		certificateRequest = 13
		finished           = 20
		keyUpdate          = 24
	)
	if !k.current.suite.TLS13 {
		return
	}
	for len(b) > 0 {
		if had := k.had; had < len(k.head) {
			k.had += copy(k.head[had:], b)
			b = b[k.had-had:]
			if k.had < len(k.head) {
				return
			}
			k.message = int(k.head[1])<<16 | int(k.head[2])<<8 | int(k.head[3])
		}
		n := min(k.message, len(b))
		k.message -= n
		b = b[n:]
		if k.message > 0 {
			return
		}
		k.had = 0
		switch {
		case k.head[0] == certificateRequest:
			// The client's flight is long only if it has certificates. Only then are its handshake keys worth sending
			// to the peer (see Conn.Secrets).
			o.conn.certificates = true
		case k.head[0] == finished && k.stage == stageHandshake:
			k.end(o)
			return
		case k.head[0] == keyUpdate && k.stage == stageTraffic:
			if next, err := k.current.Next(); err == nil {
				k.follow(o, next)
			}
			return
		}
	}
}

// end ends the handshake stage. The traffic keys start at sequence number 0.
func (k *keyring) end(o *Opener) {
	k.passed = 0
	if c := &k.ready[stageTraffic]; c.usable() {
		k.use(o, stageTraffic, 0)
		return
	}
	k.current.Clear()
	k.before.Clear()
	k.current = nil
	k.before = nil
	k.proven = false
}

// clearFromPeer records that the peer can no longer be assumed to have any of the keys.
func (k *keyring) clearFromPeer() {
	for _, keys := range []*Keys{k.current, k.ready[0].keys, k.ready[1].keys} {
		if keys != nil {
			keys.fromPeer = false
		}
	}
}

// clear erases all keys, as far as they can be overwritten.
func (k *keyring) clear() {
	for _, keys := range []*Keys{k.current, k.before, k.ready[0].keys, k.ready[1].keys} {
		keys.Clear()
	}
	*k = keyring{}
}
