package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/wire"
)

// replyFields maps the names of a reply's fields to their values as text. Like RESP, it has 1 and 0 for true and false.
type replyFields map[string]string

// parseFields decodes the first object in a JSON text.
func parseFields(t *testing.T, text []byte) replyFields {
	t.Helper()
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&object); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	r := replyFields{}
	for name, value := range object {
		switch value {
		case true:
			r[name] = "1"
		case false:
			r[name] = "0"
		default:
			r[name] = fmt.Sprint(value)
		}
	}
	return r
}

// firstRow names the values in the first row of a RESP listing.
func firstRow(t *testing.T, listing, rowType any) replyFields {
	t.Helper()
	row := listing.([]any)[1].([]any)[0].([]any)
	fields := wire.Fields(rowType)
	if len(row) != len(fields) {
		t.Fatalf("got the row %v, want the fields of %T", row, rowType)
	}
	r := replyFields{}
	for i, field := range fields {
		r[field.Name] = fmt.Sprint(row[i])
	}
	return r
}

// matches reports whether two readings of one thing agree. Durations and the log advance between them.
func (r replyFields) matches(other replyFields) bool {
	const tolerance = 60_000
	for name, value := range r {
		otherValue, ok := other[name]
		if !ok {
			return false
		}
		if value == otherValue {
			continue
		}
		advances := strings.HasSuffix(name, "_ms") || name == "applied_index"
		a, _ := strconv.Atoi(value)
		b, _ := strconv.Atoi(otherValue)
		if !advances || max(a-b, b-a) > tolerance {
			return false
		}
	}
	return len(r) == len(other)
}

func TestHTTPEveryInterfaceHasTheSameFields(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	semctl := testserver.Build(t, "cmd/semctl")
	spec, err := openapi3.NewLoader().LoadFromFile("../../internal/httpapi/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	api := newAPIClient(t, n)

	c := n.Dial()
	c.MustDo("SEM.CREATE", "s", 3, "MAXHOLD", 7_200_000, "GROUPLIMIT", 2, "RATE", 50, 1000)
	c.Acquire("s", "HOLDER", "h", "PERMITS", 2, "LEASE", 3_600_000, "LABEL", "first", "GROUP", "g")
	n.Dial().MustSend("SEM.ACQUIRE", "s", "HOLDER", "w", "WAIT", 600_000, "LABEL", "second", "GROUP", "g")
	c.AwaitWaiters("s", 1)

	for _, thing := range []struct {
		schema string // in openapi.yaml
		resp   replyFields
		path   string // of the HTTP API
		args   string // of semctl
	}{
		{"Semaphore", resptest.Fields(c.MustDo("SEM.INFO", "s")), "/semaphores/s", "info s"},
		{"Holder", firstRow(t, c.MustDo("SEM.HOLDERS", "s"), wire.Holder{}), "/semaphores/s/holders", "holders s"},
		{"Waiter", firstRow(t, c.MustDo("SEM.WAITERS", "s"), wire.Waiter{}), "/semaphores/s/waiters", "waiters s"},
		{"Group", firstRow(t, c.MustDo("SEM.GROUPS", "s"), wire.Group{}), "/semaphores/s/groups", "groups s"},
		{"Node", resptest.Fields(c.MustDo("SEM.NODE", "LIST").([]any)[0]), "/nodes", "node list"},
	} {
		// The first object without other objects than slots is the thing itself, or the first row of a listing.
		object := api.want("GET "+thing.path, 200, `\{[^{}]*("slots":\[[^\]]*\])?\}`)[0]
		overHTTP := parseFields(t, []byte(object))

		documented := slices.Sorted(maps.Keys(spec.Components.Schemas[thing.schema].Value.Properties))
		if got := slices.Sorted(maps.Keys(overHTTP)); !slices.Equal(got, documented) {
			t.Errorf("%s: HTTP has %v, but openapi.yaml has %v", thing.schema, got, documented)
		}

		delete(overHTTP, "path")  // a URL means nothing elsewhere
		delete(overHTTP, "slots") // elsewhere only on request
		if !overHTTP.matches(thing.resp) {
			t.Errorf("%s: HTTP has %v, but RESP has %v", thing.schema, overHTTP, thing.resp)
		}

		output, err := exec.Command(semctl, append(strings.Fields(thing.args), "--json", "--addr", n.Addr)...).Output()
		if err != nil {
			t.Fatalf("semctl %s: %v", thing.args, err)
		}
		if printed := parseFields(t, output); !printed.matches(thing.resp) {
			t.Errorf("%s: semctl has %v, but RESP has %v", thing.schema, printed, thing.resp)
		}
	}
}
