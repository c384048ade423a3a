package cron

import "testing"

func TestZone(t *testing.T) {
	for name, want := range map[string]string{"": "UTC", "UTC": "UTC", "Europe/Berlin": "Europe/Berlin", "Etc/GMT+1": "Etc/GMT+1"} {
		for range 2 {
			if zone, err := Zone(name); err != nil || zone.String() != want {
				t.Errorf("%q: %v, %v", name, zone, err)
			}
		}
	}
	for name, want := range map[string]string{
		"Local":               `time zone "Local" may differ from engine to engine; use an explicit zone such as Europe/Berlin`,
		"Europe/Berln":        `"Europe/Berln" is not a time zone such as Europe/Berlin or UTC`,
		"europe/berlin":       `"europe/berlin" is not a time zone such as Europe/Berlin or UTC`,
		"right/Europe/Berlin": `"right/Europe/Berlin" is not a time zone such as Europe/Berlin or UTC`,
		"../etc/passwd":       `"../etc/passwd" is not a time zone such as Europe/Berlin or UTC`,
		"A/../../etc/passwd":  `"A/../../etc/passwd" is not a time zone such as Europe/Berlin or UTC`,
		"+02:00":              `"+02:00" is not a time zone such as Europe/Berlin or UTC`,
	} {
		if _, err := Zone(name); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", name, err, want)
		}
	}
}
