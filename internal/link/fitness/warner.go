package fitness

// Groups is the number of groups among which each connection of a node picks one at random. Each has its own warnings.
const Groups = 256

// A warned connection opens several more to search for a server. If overload is the trouble, thousands of searches would
// keep it from ending. So a server warns only some of its connections at a time.
const (
	// While no other server is known to work, about so many search for one, for searchRounds each.
	maxSearching = 16
	searchRounds = 16

	// Limit (cluster): Connections that leave a server that cannot serve: about {} in {moveRounds} seconds. The others
	// follow.
	maxMoving  = 256
	moveRounds = 4
)

// A Warner decides which groups a server warns. The zero value is ready for use.
type Warner struct {
	first   int // The first group that is being warned.
	rounds  int // For how long it has been.
	clients int // The most connections during this trouble. Groups do not shrink when others have left.
}

// Next returns the groups to warn in a round with that verdict, at a broker with so many connections.
func (w *Warner) Next(v Verdict, clients int) (groups []int) {
	if v.Trouble == nil {
		*w = Warner{}
	}
	if !v.IsFailing {
		return nil
	}
	w.clients = max(w.clients, clients, 1)
	limit, rounds := maxSearching, searchRounds
	if v.IsUnready {
		limit, rounds = maxMoving, moveRounds
	}
	for i := range min(max(Groups*limit/w.clients, 1), Groups) {
		groups = append(groups, (w.first+i)%Groups)
	}
	if w.rounds++; w.rounds >= rounds {
		w.first, w.rounds = (w.first+len(groups))%Groups, 0
	}
	return groups
}
