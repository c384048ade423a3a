package uniquekey

import "testing"

func TestWhenAKeyOutlastsItsRun(t *testing.T) {
	for hold, want := range map[Hold]struct{ afterSuccess, afterFailure bool }{
		{}:                                       {false, false},
		{FreeOnFailure: true}:                    {false, false},
		{HasTimeLeft: true}:                      {true, true},
		{HasTimeLeft: true, FreeOnFailure: true}: {true, false},
	} {
		if hold.OutlastsRun(true) != want.afterSuccess || hold.OutlastsRun(false) != want.afterFailure {
			t.Errorf("%+v: want %+v", hold, want)
		}
	}
}
