package script

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryCommandOfAScriptIsTriedBeforehand(t *testing.T) {
	r := newRig(t)
	tried := regexp.MustCompile(`[A-Z]{3,}`).FindAllString(strings.Join(strings.Split(rightsLua, "'")[1:], " "), -1)
	command := regexp.MustCompile(`(?:call|fallible|insist)\('([A-Z]+)'`)
	for _, s := range r.lib.Scripts() {
		for _, found := range command.FindAllStringSubmatch(s.Source, -1) {
			if !slices.Contains(tried, found[1]) {
				t.Errorf("%s: %s is not tried", s.Name, found[1])
			}
		}
	}

	if _, err := r.send(r.lib.Rights()); err != nil {
		t.Errorf("with all rights: %v", err)
	}
	r.do("ACL", "SETUSER", "default", "-hdel")
	if _, err := r.send(r.lib.Rights()); err == nil || !strings.HasPrefix(err.Error(), "NOPERM ") || !strings.Contains(err.Error(), "HDEL") {
		t.Errorf("without HDEL: got %v, want NOPERM and its name", err)
	}
}
