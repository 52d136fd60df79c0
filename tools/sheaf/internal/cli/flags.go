package cli

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"sheaf/engine/config"
	"sheaf/internal/base/quantity"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
)

// Duration returns a flag value that accepts spellings such as "25 s" and "1d". It sets *p to def.
func Duration(p *time.Duration, def time.Duration) pflag.Value {
	return &quantityValue{Value: newValue(p, def, "duration", quantity.ParseDuration)}
}

// Size returns a flag value that accepts a number of bytes, with or without a unit. It sets *p to def.
func Size(p *int, def int) pflag.Value {
	size := newValue(p, def, "size", func(s string) (int, error) {
		n, err := strconv.ParseInt(s, 0, 64)
		if err != nil {
			n, err = quantity.ParseSize(s)
		}
		if n < math.MinInt || n > math.MaxInt {
			return 0, fmt.Errorf("%q is too large", s)
		}
		return int(n), err
	})
	return &quantityValue{Value: size}
}

// Number returns a flag value that accepts a decimal point or comma. It sets *p to def.
func Number(p *float64, def float64) pflag.Value {
	return newValue(p, def, "number", func(s string) (float64, error) {
		if f, err := strconv.ParseFloat(s, 64); err == nil {
			return f, nil
		}
		return quantity.ParseNumber(s)
	})
}

// Keyword returns a flag value that stores its argument in lower case. It sets *p to def.
func Keyword[T ~string](p *T, def T) pflag.Value {
	return newValue(p, def, "string", func(s string) (T, error) { return T(usertext.Keyword(s)), nil })
}

// PrefixList is a flag value that takes prefixes, repeated or separated by commas.
type PrefixList []netip.Prefix

func (l *PrefixList) Type() string { return "prefixes" }

func (l *PrefixList) String() string { return display.List(*l) }

func (l *PrefixList) Set(text string) error {
	for item := range strings.SplitSeq(text, ",") {
		var p config.Prefix
		if err := p.UnmarshalText([]byte(strings.TrimSpace(item))); err != nil {
			return err
		}
		*l = append(*l, p.Prefix)
	}
	return nil
}

// value adapts a parser to [pflag.Value].
type value[T comparable] struct {
	target *T
	kind   string
	parse  func(string) (T, error)
}

func newValue[T comparable](p *T, def T, kind string, parse func(string) (T, error)) *value[T] {
	*p = def
	return &value[T]{p, kind, parse}
}

func (v *value[T]) Type() string   { return v.kind }
func (v *value[T]) String() string { return fmt.Sprint(*v.target) }

func (v *value[T]) Set(s string) (err error) {
	*v.target, err = v.parse(s)
	return err
}
