package pcap

const (
	// blockSecrets is the type of a Decryption Secrets Block, draft-ietf-opsawg-pcapng
	// section 4.7.
	blockSecrets = 0x0a
	// secretsTLS is the type of secrets ("TLSK") that are a TLS key log.
	secretsTLS = 0x544c534b
	// secretsLimit is the largest accepted secrets block, in bytes. Tools write a whole key log into one block,
	// however long it is. At about 1 kB per TLS 1.3 connection, the limit allows more connections than a client
	// has ports.
	secretsLimit = 64 << 20
)

// KeyLog registers a function that receives each TLS key log in the capture, before Next returns the packet that
// follows it. Call KeyLog before the first Next. Without it, key logs are skipped.
//
// lines holds one or more lines in NSS key log format. It is borrowed for the call, and zeroed afterwards. Only
// pcapng has key logs, in Decryption Secrets Blocks, which should precede the packets that they decrypt.
func (r *Reader) KeyLog(use func(lines []byte)) {
	if p, ok := r.format.(*pcapng); ok {
		p.keyLog = use
	}
}

// secrets reads a Decryption Secrets Block:
//
//	type of secrets (4) | length (4) | secrets, padded to 4 | options
func (p *pcapng) secrets(b *block) error {
	h, err := p.take(b, 8)
	if err != nil {
		return err
	}

	kind := p.order.Uint32(h)
	length := p.order.Uint32(h[4:])
	switch {
	case length > b.left:
		return b.damaged("secrets before packet %d claim %d bytes in a block of %d", b.number, length, b.total)
	case kind != secretsTLS || p.keyLog == nil || length == 0:
		return nil
	case length > secretsLimit:
		return b.damaged("secrets before packet %d claim %d bytes; the limit is %d", b.number, length, secretsLimit)
	}

	lines, err := p.takeSecrets(b, int(length))
	defer clear(lines)
	if err != nil {
		return err
	}
	p.keyLog(lines)
	return nil
}

// takeSecrets reads n bytes of the block's body into a new buffer, which the caller must zero. The buffer grows
// only as data arrives, so a false length cannot force a large allocation. Outgrown buffers are zeroed.
func (p *pcapng) takeSecrets(b *block, n int) (lines []byte, err error) {
	for len(lines) < n {
		have := len(lines)
		want := min(n, max(2*len(lines), bufferSize))
		more := make([]byte, want)
		copy(more, lines)
		clear(lines)
		lines = more

		b.left -= uint32(want - have)
		if err := p.src.fill(lines[have:]); err != nil {
			return lines, p.cut(b, err)
		}
	}
	return lines, nil
}
