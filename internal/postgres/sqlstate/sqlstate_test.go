package sqlstate

import (
	"strings"
	"testing"
)

// all SQLSTATEs of PostgreSQL 15 to 18 by what they mean for an engine, classes
// with a star. A code is in one line only.
var all = map[Kind]string{
	Lasting: `00* 01* 02* 03* 08P01 09* 0A* 0B* 0F* 0L* 0P* 0Z* 10* 20* 24* 25000 25001 25002 25003 25004 25005 25007 25008 25P01 27*
		2B* 2D* 2F* 34* 38* 39* 3B* 3D* 3F* 42000 42501 42601 42602 42611 42622 42701 42702 42703 42704 42710 42712 42723 42725
		42803 42804 42809 42830 42846 42883 428C9 42939 42P01 42P02 42P03 42P04 42P06 42P07 42P08 42P09 42P10 42P11 42P12
		42P13 42P14 42P15 42P16 42P17 42P18 42P19 42P20 42P21 42P22 55000 55P02 55P04 57P04 58P01 F0* HV* P0* XX000 HD001`,
	Data:     `21* 22* 23* 44* 54* XX001 XX002`,
	Conflict: `25P02 26* 40* 42P05 55006 55P03 72*`,
	Away:     `08000 08001 08003 08004 08006 08007 08H01 25P03 25P04 57000 57P01 57P02 57P03 57P05 58000 58030 58P02`,
	Full:     `53*`,
	ReadOnly: `25006`,
	Refused:  `28000 28P01`,
	Slow:     `57014`,
}

func TestEveryCodeHasItsKind(t *testing.T) {
	seen := map[string]bool{}
	for kind, codes := range all {
		for _, code := range strings.Fields(codes) {
			if class, whole := strings.CutSuffix(code, "*"); whole {
				code = class + "000"
			}
			if seen[code] {
				t.Errorf("%s is here twice", code)
			}
			seen[code] = true
			if got := Of(code).Kind; got != kind {
				t.Errorf("%s is of kind %d, want %d", code, got, kind)
			}
		}
	}
	for code := range meanings {
		if !seen[code] && !strings.Contains(all[Of(code).Kind], code[:2]+"*") && len(code) == 5 {
			t.Errorf("%s is not in this test", code)
		}
	}
}

func TestMeanings(t *testing.T) {
	for _, c := range []struct {
		code          string
		passes, renew bool
		cure          string
	}{
		{"25006", true, true, "the primary"},
		{"26000", true, true, ""},
		{"42P05", true, true, ""},
		{"42501", false, false, "OPERATIONS.md"},
		{"28P01", false, false, "the password"},
		{"53300", true, false, "--max-conns"},
		{"08P01", false, false, "PgBouncer"},
		{"", false, false, ""},
	} {
		m := Of(c.code)
		if m.Passes() != c.passes || m.Renew != c.renew || !strings.Contains(m.Cure, c.cure) || (m.Cure == "") != (c.cure == "") {
			t.Errorf("%q: %+v", c.code, m)
		}
	}
}
