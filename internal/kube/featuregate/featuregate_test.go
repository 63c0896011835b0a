package featuregate

import "testing"

func TestEnabled(t *testing.T) {
	defer func(real string) { list = real }(list)
	list = "# Commented ga/on on\n\nOnAndMore ga/on off why\nOn alpha/off  on\nOff beta/on off\nPartly ga/on partly on Mondays\nForeign ga/on n/a\nLast ga/on on"
	for name, want := range map[string]bool{
		"On": true, "Last": true,
		"OnAndMore": false, "Off": false, "Partly": false, "Foreign": false, "Commented": false, "Unknown": false, "": false,
	} {
		if got := (Gates{}).Enabled(name); got != want {
			t.Errorf("Enabled(%q) = %t, want %t", name, got, want)
		}
	}
}
