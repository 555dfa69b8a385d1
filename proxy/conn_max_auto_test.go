package proxy

import (
	"fmt"
	"testing"

	"pen/state"
)

func TestPlacesThatANodeFindsForItself(t *testing.T) {
	for _, tt := range []struct {
		files   int
		memory  int64
		connMax []int
		want    string
	}{
		{0, 0, []int{0}, "[500]"},
		{20_000, 0, []int{0}, "[10000]"},
		{0, 1 << 30, []int{0}, "[16384]"},
		{20_000, 250 << 20, []int{0}, "[4000]"},
		{20_000, 1 << 30, []int{0}, "[10000]"},
		{20_000, 0, []int{500}, "[500]"},
		{20_000, 0, []int{0, 2000, 0}, "[4000 2000 4000]"},
		{20_000, 0, []int{0, 20_000}, "[500 20000]"},
		{800, 0, []int{0, 0, 0}, "[400 400 400]"}, // shared, as descriptors are
		{2, 0, []int{0}, "[1]"},
	} {
		view := &state.View{}
		for _, n := range tt.connMax {
			view.Services = append(view.Services, &state.Service{ConnMax: n})
		}
		var got []int
		for _, sv := range (&Options{Files: tt.files, Memory: tt.memory}).withConnLimits(view).Services {
			got = append(got, sv.ConnMax)
		}
		if fmt.Sprint(got) != tt.want {
			t.Errorf("%d files, %d bytes, conn_max %v: got %v, want %s", tt.files, tt.memory, tt.connMax, got, tt.want)
		}
		for i, sv := range view.Services {
			if sv.ConnMax != tt.connMax[i] {
				t.Error("the state's view has changed")
			}
		}
	}
}

func TestAutomaticConnMaxAllowsForTLSToServers(t *testing.T) {
	view := &state.View{Services: []*state.Service{{}, {}}}
	view.Services[1].ServerTLS.Mode = state.ServerTLSVerify
	sized := (&Options{Memory: 750 << 20}).withConnLimits(view).Services
	if plain, secure := sized[0].ConnMax, sized[1].ConnMax; plain != 6000 || secure != 2000 {
		t.Errorf("got %d and %d connections, want 6000 and 2000", plain, secure)
	}
}

func TestAutomaticConnMaxLeavesDescriptorsForFurtherPorts(t *testing.T) {
	further, _ := state.ParsePorts("1001-3000")
	view := &state.View{Services: []*state.Service{{FurtherPorts: further}}}
	if got := (&Options{Files: 12_000}).withConnLimits(view).Services[0].ConnMax; got != 5000 {
		t.Errorf("got %d connections, want 5000 beside 2000 listeners", got)
	}
}

func TestUnusedDefaultTakesNoShareOfConnections(t *testing.T) {
	view := &state.View{Services: []*state.Service{{Name: state.DefaultService}, {Name: "plain"}, {Name: "site"}}}
	if got := (&Options{Files: 12_000}).withConnLimits(view).Services[2].ConnMax; got != 3000 {
		t.Errorf("got %d connections, want half of 6000", got)
	}
}
