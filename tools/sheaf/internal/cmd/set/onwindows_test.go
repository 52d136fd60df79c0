package set

import (
	"regexp"
	"testing"

	"sheaf/internal/base/system/systemtest"
)

func TestConversionOnWindows(t *testing.T) {
	systemtest.FakeWindows(t)
	r := conversionRequest{Source: `C:\my store.jks`, Target: `C:\hub\a.pem`}
	c, err := r.convert([]byte("\xfe\xed\xfe\xed"))
	if err != nil {
		t.Fatal(err)
	}

	want := regexp.MustCompile(`^keytool -importkeystore -srckeystore "C:\\my store.jks" [^$']* -in C:\\hub\\a.pem.p12 [^$']*` +
		regexp.QuoteMeta(`>C:\hub\a.pem.new && move /y C:\hub\a.pem.new C:\hub\a.pem & del C:\hub\a.pem.p12`) + `$`)
	if !want.MatchString(c.Command) {
		t.Errorf("the command is %s, want a match of %v", c.Command, want)
	}
}
