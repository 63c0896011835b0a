package volumeapi

import (
	"strings"
	"testing"
)

func TestDecodeResponse(t *testing.T) {
	for _, c := range []struct {
		element string
		n       int
		ok      bool
	}{
		{`{"name":"a\",[,,","namespace":"b"}`, maxElements, true}, {"{}", maxElements + 2, false}, {"null", maxElements + 2, false},
	} {
		var i Inventory
		err := DecodeResponse(strings.NewReader(`{"volumes":[`+strings.Repeat(c.element+",", c.n-1)+c.element+"]}"), maxInventory, &i)
		if (err == nil) != c.ok || c.ok != (len(i.Volumes) == c.n) {
			t.Errorf("%+v: %d volumes, %v", c, len(i.Volumes), err)
		}
	}
}
