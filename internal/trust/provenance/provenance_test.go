package provenance

import "testing"

func TestFate_N3(t *testing.T) {
	t.Parallel()
	local := func(m Machine) Provenance { return Provenance{Machine: m, File: "f", IsLocal: true, HasLocks: true} }
	shared := func(m Machine) Provenance { return Provenance{Machine: m, File: "f", HasLocks: true} }
	x, y := []string{"x"}, []string{"y"}
	was := Machine{Boot: "1", ID: "i", Name: "n", Board: "b", Cards: x, Disks: x}
	for name, tc := range map[string]struct {
		now  Provenance
		want Fate
	}{
		"a restart":                     {local(was), Crashed},
		"a new container":               {local(Machine{Boot: "1", ID: "other"}), Crashed},
		"a copy":                        {Provenance{Machine: was, File: "g", HasLocks: true}, Unknown},
		"a mounted snapshot":            {Provenance{Machine: was, File: "f", Device: 2, HasLocks: true}, Unknown},
		"no locks":                      {Provenance{Machine: was, File: "f"}, Unknown},
		"no id of the boot":             {local(Machine{ID: "i", Name: "n"}), Unknown},
		"a reboot":                      {local(Machine{Boot: "2", ID: "i", Name: "n"}), Rebooted},
		"a reboot with a new name":      {local(Machine{Boot: "2", Name: "other", Cards: x}), Rebooted},
		"a reboot and a new container":  {local(Machine{Boot: "2"}), Rebooted},
		"a clone with another id":       {local(Machine{Boot: "2", ID: "other"}), Unknown},
		"a clone with another name":     {local(Machine{Boot: "2", ID: "i", Name: "other"}), Unknown},
		"a clone with another board":    {local(Machine{Boot: "2", ID: "i", Name: "n", Board: "other"}), Unknown},
		"a clone with another card":     {local(Machine{Boot: "2", ID: "i", Name: "n", Cards: y}), Unknown},
		"a clone with another disk":     {local(Machine{Boot: "2", ID: "i", Name: "n", Disks: y}), Unknown},
		"a shared home after a reboot":  {shared(Machine{Boot: "2", ID: "i", Name: "n"}), Rebooted},
		"a shared home and one image":   {shared(Machine{Boot: "2", ID: "i", Name: "other"}), Unknown},
		"a shared volume of containers": {shared(Machine{Boot: "2", ID: "i"}), Unknown},
	} {
		if got := FateOf(local(was), tc.now); got != tc.want {
			t.Errorf("%s: the fate is %d, want %d", name, got, tc.want)
		}
	}
}
