package tlsterm

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/ways"
)

func TestEachSiteHasItsOwnLimitOfSignatures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var greedy, other Site
		takeAll := func(s *Site) (n int) {
			for s.takeSignature() {
				n++
			}
			return n
		}
		atOnce := takeAll(&greedy)
		time.Sleep(time.Second)
		if later, others := takeAll(&greedy), takeAll(&other); atOnce != signatureBurst || later != signatureRate || others != signatureBurst {
			t.Errorf("a site gets %d signatures at once and %d a second later, and another gets %d", atOnce, later, others)
		}
	})
}

func TestReasonsAreBounded(t *testing.T) {
	var o outcomes
	for i := range maxReasons + 2 {
		o.add(&Device{Site: new(Site)}, ways.AtHub, errors.New(strconv.Itoa(i)))
	}
	if len(o.atHub) != maxReasons+1 || o.atHub[otherReason] != 2 {
		t.Errorf("the reasons are %v, want maxReasons of them, and the other 2 counted together", o.atHub)
	}
}
