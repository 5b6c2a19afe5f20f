package run

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/resp"
)

// PermitEnv describes a permit as NAME=value pairs. For a job that runs without a permit, it returns only
// SEM_NAME.
func PermitEnv(p *client.Permit) []string {
	env := []string{"SEM_NAME=" + p.Name()}
	if !p.Held() {
		return env
	}
	return append(env,
		"SEM_HOLDER="+p.Holder(),
		fmt.Sprint("SEM_TOKEN=", p.Token()),
		fmt.Sprint("SEM_SLOT=", p.Slot()),
		"SEM_SLOTS="+FormatSlots(p),
	)
}

// jobEnv returns the job's environment: that of semctl, plus PermitEnv and any SEM_COST_FILE. It omits
// semctl's passwords. It also omits inherited SEM_ variables, which describe another permit if this semctl is
// itself the job of a "semctl run".
func jobEnv(p *client.Permit, costFile *os.File) []string {
	omit := []string{"SEMSERVER_PASSWORD", "SEM_NAME", "SEM_HOLDER", "SEM_TOKEN", "SEM_SLOT", "SEM_SLOTS", "SEM_COST_FILE"}
	env := slices.DeleteFunc(os.Environ(), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return slices.Contains(omit, name)
	})
	for i, pair := range env {
		if list, ok := strings.CutPrefix(pair, "SEMSERVER_ADDR="); ok {
			env[i] = "SEMSERVER_ADDR=" + withoutLogins(list)
		}
	}
	if costFile != nil {
		env = append(env, "SEM_COST_FILE="+costFile.Name())
	}
	return append(env, PermitEnv(p)...)
}

// withoutLogins removes the users and passwords from a list of addresses. An invalid list becomes
// empty, because a password could be anywhere in it.
func withoutLogins(list string) string {
	addresses, err := resp.ParseAddresses([]string{list})
	if err != nil {
		return ""
	}
	entries := strings.Split(list, ",")
	for i, address := range addresses {
		switch {
		case address.Password != "" && address.TLS:
			entries[i] = "rediss://" + address.Addr
		case address.Password != "":
			entries[i] = "redis://" + address.Addr
		}
	}
	return strings.Join(entries, ",")
}

// FormatSlots lists the slots of a permit, as in "0,2-4".
func FormatSlots(p *client.Permit) string {
	var ranges []string
	for _, s := range p.Slots() {
		if s.First == s.Last {
			ranges = append(ranges, fmt.Sprint(s.First))
		} else {
			ranges = append(ranges, fmt.Sprintf("%d-%d", s.First, s.Last))
		}
	}
	return strings.Join(ranges, ",")
}
