package discovery

import (
	"errors"
	"maps"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// This file lets the gossip of a server's registrar follow the list of servers.

// servers returns that list. It is empty for a registrar without a server.
func (g *gossipGroup) servers() serverlist.List {
	if g.host.Servers == nil {
		return serverlist.List{}
	}
	return g.host.Servers()
}

// seedAddrs returns the configured addresses, or else those of the listed servers.
func (g *gossipGroup) seedAddrs() []string {
	if len(g.configured) > 0 {
		return g.configured
	}
	return g.servers().Seeds
}

// NotifyAlive implements [memberlist.AliveDelegate]. It keeps removed servers out of the group, and those of another protocol.
func (g *gossipGroup) NotifyAlive(peer *memberlist.Node) error {
	meta := decodeMeta(string(peer.Meta))
	if slices.Contains(g.servers().Removed, meta.name) {
		return errors.New("server " + meta.name + " was removed")
	}
	process := describeRegistrar(meta.name, peer.Address())
	err := meta.build.Check(process, "this one")
	if err != nil {
		g.host.Refuse(meta.build, process)
	}
	return err
}

// forgetDead stops counting the dead registrars with these names.
func (r *registrarSet) forgetDead(names []string) {
	r.others = slices.DeleteFunc(r.others, func(k *knownRegistrar) bool { return !k.alive && slices.Contains(names, k.Name) })
}

// followList applies an open list with these names. A dead registrar that is not on it no longer counts. Its successor
// has another name, so leaving the list takes the place of a restart for its node (rule 12).
func (c *core) followList(names []string) {
	r := &c.registrars
	r.others = slices.DeleteFunc(r.others, func(k *knownRegistrar) bool { return !k.alive && !slices.Contains(names, k.Name) })
	for _, name := range (serverlist.List{Names: c.listed}).Down(names) {
		for _, inst := range c.byName[serverlist.NodeOf(name)] {
			inst.replaced = true
		}
	}
	c.listed = names
}

// followSeeds starts a search at once if an open list has a new address. Only the loop of the registrar calls it.
func (g *gossipGroup) followSeeds(seeds []string) {
	if slices.ContainsFunc(seeds, func(addr string) bool { return !slices.Contains(g.lastSeeds, addr) }) {
		chans.Signal(g.searchNow)
	}
	g.lastSeeds = seeds
}

// forgetFormer forgets the members that are gone, and all addresses. An open list has those that are worth a search.
func (g *gossipGroup) forgetFormer() {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.remembered)
	maps.DeleteFunc(g.peers, func(_ string, p peer) bool { return !p.alive })
}
