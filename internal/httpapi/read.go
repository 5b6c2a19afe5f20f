package httpapi

import (
	"cmp"
	"errors"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// infoBatch is how many semaphores a listing reads at once. Acquires can run between two batches.
const infoBatch = 100

func (s *Server) whoAmI(r *request) (any, error) {
	mode := "cluster"
	if s.cfg.RedisMode {
		mode = "redis"
	}
	return object{
		"mode":        mode,
		"user":        r.session.User().Name,
		"anonymous":   r.Header.Get("Authorization") == "",
		"permissions": r.session.Permissions(r.query.Get("key")),
	}, nil
}

func listNodes(r *request) (any, error) {
	members, err := r.session.Nodes()
	return object{"nodes": objects(members, nodeObject)}, err
}

func listSemaphores(r *request) (any, error) {
	scan := []string{"SEM.SCAN", cmp.Or(r.query.Get("cursor"), "0")}
	reply := r.session.Do(r.Context(), append(scan, r.options("match", "count")...))[0]
	if reply.Err != nil {
		return nil, reply.Err
	}
	found := reply.Value.(*semaphore.KeyPage)
	var infos []*semaphore.Info
	for keys := range slices.Chunk(found.Keys, infoBatch) {
		var commands [][]string
		for _, key := range keys {
			commands = append(commands, []string{"SEM.INFO", key})
		}
		for _, reply := range r.session.Do(r.Context(), commands...) {
			if reply.Err == nil {
				infos = append(infos, reply.Value.(*semaphore.Info))
			} else if !errors.Is(reply.Err, semaphore.ErrNoSemaphore) { // deleted since the scan
				return nil, reply.Err
			}
		}
	}
	return page("semaphores", objects(infos, summaryObject), found.Next), nil
}

// listing returns the operation that lists holders, waiters or groups.
func listing(name string) operation {
	return func(r *request) (any, error) {
		reply := r.do("sem."+name, r.options("cursor", "count")...)
		rows, next := rowsOf(reply.Value)
		return page(name, rows, next), reply.Err
	}
}

// overview returns a semaphore, the first page of each listing, and the user's permissions.
func overview(r *request) (any, error) {
	reply := r.do("SEM.INFO")
	if reply.Err != nil {
		return nil, reply.Err
	}
	info, key := reply.Value.(*semaphore.Info), r.PathValue("key")
	permissions := r.session.Permissions(key)
	names := slices.DeleteFunc([]string{"holders", "waiters", "groups"}, func(name string) bool {
		return !slices.Contains(permissions, "sem."+name) || name == "groups" && info.Groups == 0 // Redis mode rejects SEM.GROUPS
	})
	var commands [][]string
	for _, name := range names {
		commands = append(commands, append([]string{"sem." + name, key}, r.options("count")...))
	}
	result := object{"semaphore": semaphoreObject(info), "permissions": permissions}
	for i, reply := range r.session.Do(r.Context(), commands...) {
		if reply.Err != nil {
			return nil, reply.Err
		}
		result[names[i]], _ = rowsOf(reply.Value)
	}
	return result, nil
}
