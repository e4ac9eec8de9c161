package enroll

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// This file decides about the ledger's list of servers, without I/O.

// A RemovedServer says that an operator has removed a server. That is never undone (E16), but a server with an empty
// state directory has another ID, and may take the name.
type RemovedServer struct {
	Name string `json:"name"`
	ID   string `json:"id,omitempty"`
	Removal
}

// removalOf returns the removal of the server with that id, or nil. An entry without an id has none, so its
// server is back if it starts again.
func removalOf(all []RemovedServer, id string) *RemovedServer {
	if i := slices.IndexFunc(all, func(r RemovedServer) bool { return r.ID == id }); i >= 0 && id != "" {
		return &all[i]
	}
	return nil
}

// mergeRemovals sorts all, and keeps the first removal of each server.
func mergeRemovals(all []RemovedServer) []RemovedServer {
	slices.SortFunc(all, func(a, b RemovedServer) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID), a.At.Compare(b.At), strings.Compare(a.String(), b.String()))
	})
	return slices.CompactFunc(all, func(a, b RemovedServer) bool { return a.Name == b.Name && a.ID == b.ID })
}

// newestServers returns the newest entry for each name in all, sorted. That of a removed server is marked as gone.
func newestServers(all []Server, removals []RemovedServer) []Server {
	newest := make(map[string]Server)
	for _, s := range all {
		if removalOf(removals, s.ID) != nil {
			s = s.gone()
		}
		if known, ok := newest[s.Name]; !ok || isNewer(s, known) {
			newest[s.Name] = s
		}
	}
	return slices.SortedFunc(maps.Values(newest), func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
}

// gone returns the entry that takes s off the list.
func (s Server) gone() Server { return Server{Name: s.Name, ID: s.ID, Serial: s.Serial, IsGone: true} }

// removeServer takes the server with that name off the list for good.
func (l *Ledger) removeServer(name string, why Removal) error {
	i := slices.IndexFunc(l.Servers, func(s Server) bool { return s.Name == name })
	if i < 0 {
		return fmt.Errorf("%w called %.64q", serverlist.ErrUnknown, name)
	}
	l.Removals = append(l.Removals, RemovedServer{Name: name, ID: l.Servers[i].ID, Removal: why})
	l.forget(name)
	return nil
}

// list returns the list of the server called self, whose --voters is wanted.
func (l *Ledger) list(self string, wanted int) serverlist.List {
	list := serverlist.List{Names: []string{self}, Size: 1, Wanted: wanted}
	for _, s := range l.Others(self) {
		list.Names = append(list.Names, s.Name)
		list.Seeds = append(list.Seeds, s.At(s.Gossip))
		if s.ID != "" {
			list.Size++
		}
	}
	slices.Sort(list.Names)
	for _, s := range l.Servers {
		if s.IsGone && s.Name != self {
			list.Gone = append(list.Gone, s.Name)
			if removalOf(l.Removals, s.ID) != nil {
				list.Removed = append(list.Removed, s.Name)
			}
		}
	}
	// --voters also counts servers that have yet to join, but it must not undo a removal.
	if len(l.Removals) > 0 {
		wanted = min(wanted, len(list.Names))
	}
	// Stored entries without an id may be those of replaced servers, so they count only up to three.
	list.Size = max(list.Size, min(len(list.Names), 3), wanted)
	return list
}
