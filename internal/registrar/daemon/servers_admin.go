package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// A serverAdmin implements [httpapi.ServerAdmin].
type serverAdmin struct{ r *registrar }

func (a serverAdmin) Replication() store.Replication { return a.r.history.Replication() }

// List has a row for each registrar that answers, and for each that is missed.
func (a serverAdmin) List(ctx context.Context) httpapi.ServerList {
	up := a.r.answeringMembers(ctx)
	replication := a.Replication()
	addrs := a.expected(replication)
	var rows []httpapi.ListedServer
	for _, m := range up {
		row := httpapi.ListedServer{Name: m.Name, Address: m.Addr, State: httpapi.ServerUp, Role: a.roleOf(m, replication), Version: m.Version}
		if a.r.cfg.Server != nil {
			row.Address = addrs[m.Name]
		}
		rows = append(rows, row)
	}
	for name, addr := range addrs {
		if !slices.Contains(memberNames(up), name) {
			rows = append(rows, httpapi.ListedServer{Name: name, Address: addr, State: httpapi.ServerDown})
		}
	}
	slices.SortStableFunc(rows, func(a, b httpapi.ListedServer) int { return strings.Compare(a.Name, b.Name) })
	list := httpapi.ServerList{Servers: rows, Size: max(cmp.Or(a.r.servers().Size, len(rows)), len(up))}
	for i, row := range rows {
		rows[i].Lag = replication.Of(row.Name).Lag
		if row.Role == roleLeader {
			list.Leader = row.Name
		}
	}
	if a.r.copies != nil {
		list.Size, list.HasMajority = 1, true
		if len(up) < len(rows) {
			list.Advice = fmt.Sprintf("%d of %d are up; %s; if one stays, check the network between the copies", len(up), len(rows), leaveByThemselves)
		}
		return list
	}
	list.HasMajority = 2*len(up) > list.Size
	if all := max(list.Size, len(rows)); len(up) < all {
		list.Advice = fmt.Sprintf("%d of %d are up; start the others, or if they are gone for good, %s", len(up), all, a.r.servers().Advice(memberNames(up)))
	}
	return list
}

// expected returns the address of each listed server by its name. A plain registrar has no list, so it names the
// registrars that gossip or the store knows.
func (a serverAdmin) expected(replication store.Replication) map[string]string {
	addrs := make(map[string]string)
	if a.r.cfg.Server != nil {
		for _, s := range a.r.cfg.Server.Recent().Others("") {
			addrs[s.Name] = s.At(s.API)
		}
		return addrs
	}
	for _, replica := range replication.Replicas {
		addrs[replica.Name] = ""
	}
	s := a.r.discovery.Status()
	for _, m := range slices.Concat(s.Missing, s.Members) {
		addrs[m.Name] = m.Addr
	}
	return addrs
}

const roleLeader = "leader"

const leaveByThemselves = "copies that have stopped leave the list by themselves within seconds"

// roleOf returns the role of a registrar that is up.
func (a serverAdmin) roleOf(m discovery.Member, replication store.Replication) string {
	switch {
	case m.ID == replication.LeaderID:
		return roleLeader
	case a.r.cfg.Database == nil && replication.Of(m.Name).IsJoining:
		return "joining"
	}
	return "follower"
}

// Remove removes a server that has stopped, if a majority is up.
func (a serverAdmin) Remove(ctx context.Context, name string, why enroll.Removal) (httpapi.ServerChange, error) {
	return a.remove(ctx, why, func(list serverlist.List, up, running []string) ([]string, error) {
		return []string{name}, list.CheckRemoval(name, up, running)
	})
}

// Recover removes all servers but the survivors, if these have no majority.
func (a serverAdmin) Recover(ctx context.Context, survivors []string, why enroll.Removal) (httpapi.ServerChange, error) {
	why.Reason = cmp.Or(why.Reason, "the cluster was recovered from "+strings.Join(survivors, ", "))
	done, err := a.remove(ctx, why, func(list serverlist.List, up, running []string) ([]string, error) {
		return list.Down(up), list.CheckRecovery(survivors, up, running)
	})
	losses := []string{"tokens and machines that only the removed servers knew of are lost, and so are such revocations; singletons and entities start anew"}
	if a.r.cfg.Database == nil {
		losses = append(losses, "the latest changes of runs and schedules may be lost, so waiting runs go on hold; "+
			"when the queue is back, cancel those that have run, and release the rest with: tandem queue release")
	}
	done.Notes = append(losses, done.Notes...)
	return done, err
}

// remove asks all servers for a sign of life and for their lists, and removes those that choose then returns.
func (a serverAdmin) remove(ctx context.Context, why enroll.Removal, choose func(list serverlist.List, up, running []string) ([]string, error)) (done httpapi.ServerChange, _ error) {
	if a.r.copies != nil {
		return done, removalProblem(http.StatusConflict, "refused", errors.New(leaveByThemselves+", and the others need no majority"))
	}
	service := a.r.cfg.Server
	running, err := service.Exchange(ctx)
	if err = cmp.Or(err, service.CheckRemoved()); err != nil { //nolint:staticcheck // cmp.Or returns nil if all are nil.
		return done, removalProblem(http.StatusServiceUnavailable, "state", err)
	}
	up := memberNames(a.r.answeringMembers(ctx))
	switch done.Removed, err = choose(service.List(), up, append(running, up...)); {
	case errors.Is(err, serverlist.ErrUnknown):
		return done, removalProblem(http.StatusNotFound, "not-found", err)
	case err != nil:
		return done, removalProblem(http.StatusConflict, "refused", err)
	case ctx.Err() != nil: // Servers may only have seemed silent.
		return done, removalProblem(http.StatusServiceUnavailable, "state", context.Cause(ctx))
	}
	if err := service.RemoveServers(done.Removed, why); err != nil {
		return done, removalProblem(http.StatusServiceUnavailable, "state", err)
	}
	ctx, stop := context.WithTimeout(ctx, enroll.TellTimeout)
	defer stop()
	if err := service.State.Tell(ctx); err != nil {
		done.Notes = append(done.Notes, err.Error()+"; the servers keep trying")
	}
	if done.Servers = service.List().Names; len(done.Servers) < 3 {
		done.Notes = append(done.Notes, "the cluster needs every server until it has three; add one with: tandem token server")
	}
	return done, nil
}

func removalProblem(status int, code string, err error) error {
	return web.Problemf(status, code, "nothing was removed: %v", err)
}
