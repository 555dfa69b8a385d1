package storage

import (
	"reflect"
	"testing"
)

// TestNodeMetaFormatStays: with the checksum, and as they were before it.
func TestNodeMetaFormatStays(t *testing.T) {
	want := someNodeMeta()
	now, err := want.Encode()
	must(t, err)
	kept := golden(t, "node-2.json", now)
	if string(kept) != string(now) {
		t.Errorf("%s is written now, and was %s", now, kept)
	}
	for _, name := range []string{"node-1.json", "node-2.json"} {
		got, err := parseNodeMeta(golden(t, name, nil))
		got.Sum = ""
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", name, got, err, want)
		}
	}
}
