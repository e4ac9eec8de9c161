package daemon

import "github.com/tandem-actors/tandem/internal/actor/staying"

// startStaying lets the registrar of a server learn which nodes still need it when it stops. A registrar by itself does
// not stay, because its service manager allows it only seconds to stop.
func (r *registrar) startStaying() (err error) {
	if r.cfg.Server == nil {
		return nil
	}
	r.staying, err = staying.Serve(staying.ServerConfig{
		Bus: r.bus, Realm: r.cfg.Realm, Name: r.cfg.Name, Logger: r.cfg.Logger,
		Servers: func() int {
			list := r.servers()
			if list.IsOpen { // Any one copy serves all nodes.
				return 1
			}
			return max(list.Size, len(list.Names))
		},
	})
	return err
}
