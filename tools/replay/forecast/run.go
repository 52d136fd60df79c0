package forecast

import "sheaf/tools/replay"

// A run is a finished replay, or the traffic beside the tunnel. The usage of a site is the weighted sum of one or more.
type run struct {
	Usage
	weight float64
}

// sum returns the usage of a site.
func sum(runs []run) Usage {
	of := func(field func(Usage) uint64) uint64 {
		total := 0.0
		for _, r := range runs {
			total += r.weight * float64(field(r.Usage))
		}
		return uint64(max(total, 0))
	}
	return Usage{
		Without: of(func(u Usage) uint64 { return u.Without }),
		With:    of(func(u Usage) uint64 { return u.With }),
		WithCertificate: replay.Range{
			Low:  of(func(u Usage) uint64 { return u.WithCertificate.Low }),
			High: of(func(u Usage) uint64 { return u.WithCertificate.High }),
		},
	}
}
