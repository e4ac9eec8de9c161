package notes

import "testing"

func TestFate_N3(t *testing.T) {
	t.Parallel()
	local := func(m machine) provenance { return provenance{Machine: m, File: "f", IsLocal: true, HasLocks: true} }
	shared := func(m machine) provenance { return provenance{Machine: m, File: "f", HasLocks: true} }
	x, y := []string{"x"}, []string{"y"}
	was := machine{Boot: "1", ID: "i", Name: "n", Board: "b", Cards: x, Disks: x}
	for name, tc := range map[string]struct {
		now  provenance
		want Fate
	}{
		"a restart":                     {local(was), Crashed},
		"a new container":               {local(machine{Boot: "1", ID: "other"}), Crashed},
		"a copy":                        {provenance{Machine: was, File: "g", HasLocks: true}, Unknown},
		"a mounted snapshot":            {provenance{Machine: was, File: "f", Device: 2, HasLocks: true}, Unknown},
		"no locks":                      {provenance{Machine: was, File: "f"}, Unknown},
		"no id of the boot":             {local(machine{ID: "i", Name: "n"}), Unknown},
		"a reboot":                      {local(machine{Boot: "2", ID: "i", Name: "n"}), Rebooted},
		"a reboot with a new name":      {local(machine{Boot: "2", Name: "other", Cards: x}), Rebooted},
		"a reboot and a new container":  {local(machine{Boot: "2"}), Rebooted},
		"a clone with another id":       {local(machine{Boot: "2", ID: "other"}), Unknown},
		"a clone with another name":     {local(machine{Boot: "2", ID: "i", Name: "other"}), Unknown},
		"a clone with another board":    {local(machine{Boot: "2", ID: "i", Name: "n", Board: "other"}), Unknown},
		"a clone with another card":     {local(machine{Boot: "2", ID: "i", Name: "n", Cards: y}), Unknown},
		"a clone with another disk":     {local(machine{Boot: "2", ID: "i", Name: "n", Disks: y}), Unknown},
		"a shared home after a reboot":  {shared(machine{Boot: "2", ID: "i", Name: "n"}), Rebooted},
		"a shared home and one image":   {shared(machine{Boot: "2", ID: "i", Name: "other"}), Unknown},
		"a shared volume of containers": {shared(machine{Boot: "2", ID: "i"}), Unknown},
	} {
		if got := fateOf(local(was), tc.now); got != tc.want {
			t.Errorf("%s: the fate is %d, want %d", name, got, tc.want)
		}
	}
}
