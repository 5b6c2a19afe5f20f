package semaphore_test

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

func TestListOfRequestsIsComplete(t *testing.T) {
	var declared, listed []string
	method := regexp.MustCompile(`(?m)^func \(.*?(\w+)\) Semaphore\(\)`)
	files, _ := filepath.Glob("*.go")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range method.FindAllSubmatch(source, -1) {
			declared = append(declared, string(match[1]))
		}
	}
	for _, request := range semtest.Requests() {
		listed = append(listed, reflect.TypeOf(request).Name())
	}

	slices.Sort(declared)
	slices.Sort(listed)
	if !slices.Equal(declared, listed) {
		t.Errorf("the package has the requests\n%v, but semtest.Requests has\n%v", declared, listed)
	}
}

func TestEveryRequestHasTraitsThatFitItsFields(t *testing.T) {
	for _, request := range semtest.Requests() {
		has := func(field string) bool { return reflect.ValueOf(request).FieldByName(field).IsValid() }
		traits := semaphore.TraitsOf(semaphore.WithOnlyGroups(request, "acme "))
		_, isListing := request.(semaphore.Groups)

		switch {
		case traits == semaphore.Traits{}:
			t.Errorf("%T is missing in TraitsOf", request)
		case has("OnlyGroups") != (traits.Scope == semaphore.ScopeHolder), has("OnlyGroups") && traits.OnlyGroups != "acme ":
			t.Errorf("%T needs all or none of the field OnlyGroups, ScopeHolder, and a case in WithOnlyGroups", request)
		case has("Group") && !isListing && traits.Scope == semaphore.ScopeSemaphore:
			t.Errorf("%T names a group, but escapes the ACL's rules for groups", request)
		}
	}
}
