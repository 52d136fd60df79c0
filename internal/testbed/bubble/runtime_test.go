//go:build bubble

package bubble

import (
	"strings"
	"testing"
)

func TestChangedRuntimeIsReported(t *testing.T) {
	var shifted [numReasons]string
	copy(shifted[1:], waitReasonStrings[:])
	for _, c := range []struct {
		names [numReasons]string
		table string
	}{
		{[numReasons]string{}, "waitReasonStrings"},
		{shifted, "waitReasonStrings"},
		{waitReasonStrings, "isIdleInSynctest"},
	} {
		var isIdle [numReasons]bool
		err := markWorkersIdle(&c.names, &isIdle)
		if err == nil || !strings.Contains(err.Error(), c.table) || isIdle != [numReasons]bool{} {
			t.Errorf("after a change of %s, the error is %v and the table is %v", c.table, err, isIdle)
		}
	}
}
