package aggregate

import (
	"errors"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/wire"
)

// A Lane is one gateway's end of a lane, with a Merger for what it sends and an Expander for what it receives. The
// two share state, because a frame may refer to packets of the other direction.
type Lane struct {
	Merger   Merger
	Expander Expander
}

// ErrConfig reports an invalid Config.
var ErrConfig = errors.New("aggregate: configuration")

// NewLane returns one end of a lane at the start of an epoch. Each epoch needs a new Lane at both ends. Any error
// matches ErrConfig.
func NewLane(cfg Config) (*Lane, error) {
	cfg = cfg.withDefaults()
	if cfg.Registry == nil {
		return nil, errors.Join(ErrConfig, errors.New("no registry of protocols"))
	}
	if err := cfg.Limits.Check(); err != nil {
		return nil, errors.Join(ErrConfig, err)
	}
	if err := wire.CheckPad(cfg.Pad); err != nil {
		return nil, errors.Join(ErrConfig, err)
	}

	l := &Lane{}
	coding := codec.Config{
		Similarity:  cfg.Similarity,
		Limits:      cfg.Limits,
		Private:     cfg.private(),
		SendHistory: cfg.SendHistory,
	}
	if cfg.TLS != nil {
		coding.Sealer = sealer{cfg.TLS}
	}
	enc, dec := codec.New(coding)
	l.Merger.init(cfg, enc)

	if cfg.TLS != nil {
		cfg.TLS.Bound(MostSealed(cfg.Limits))
		cfg.TLS.Begin(&l.Merger.stats.TLS)
	}

	if o := cfg.Observer; o != nil {
		dec.OnArrival = func(a *codec.Arrival) { o.Received(a, l.Expander.literalCost) }
	}
	l.Expander.decoder = dec
	l.Expander.merger = &l.Merger
	if o, ok := cfg.Observer.(traceObserver); ok {
		l.trace(o, cfg.TLS)
	}
	return l, nil
}

// Outstanding returns the number of written frames that the peer has not yet acknowledged.
func (l *Lane) Outstanding() uint64 {
	return l.Merger.encoder.Written() - l.Expander.decoder.Acked()
}
