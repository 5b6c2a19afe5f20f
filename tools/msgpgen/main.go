// Msgpgen generates the MessagePack codecs of package fsm with tinylib/msgp. Run it with "make generate".
//
// The msgp command cannot do this, because it needs methods on every type that a message contains, and package
// semaphore must not import msgp. Msgpgen inlines the types of that package into the messages instead. It also
// makes "omitempty" the default.
//
// Usage:
//
//	msgpgen SEMAPHORE_DIR SCHEMA_FILE
package main

import (
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/tinylib/msgp/gen"
	"github.com/tinylib/msgp/parse"
	"github.com/tinylib/msgp/printer"
)

const qualifier = "semaphore."

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: msgpgen SEMAPHORE_DIR SCHEMA_FILE")
	}
	if err := generate(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func generate(semaphoreDir, schemaFile string) error {
	// Every grant has a ticket and a range. They are pairs, and need no field names.
	public, err := parse.File(semaphoreDir, false, []string{"tuple Ticket Range"})
	if err != nil {
		return fmt.Errorf("parse %s: %w", semaphoreDir, err)
	}
	for _, message := range public.Identities {
		walk(&message, func(e *gen.Elem) { qualify(*e, public) })
	}

	schema, err := parse.File(schemaFile, true, nil)
	if err != nil {
		return fmt.Errorf("parse %s: %w", schemaFile, err)
	}
	for _, message := range schema.Identities {
		walk(&message, func(e *gen.Elem) {
			inline(e, public)
			omitEmptyFields(*e)
		})
	}

	output := strings.TrimSuffix(schemaFile, ".go") + "_gen.go"
	return printer.PrintFile(output, schema, gen.Marshal|gen.Unmarshal|gen.Size)
}

// walk calls visit for a type, which visit may replace, and then walks the types that it contains.
func walk(e *gen.Elem, visit func(*gen.Elem)) {
	visit(e)
	switch e := (*e).(type) {
	case *gen.Struct:
		for i := range e.Fields {
			walk(&e.Fields[i].FieldElem, visit)
		}
	case *gen.Slice:
		walk(&e.Els, visit)
	case *gen.Ptr:
		walk(&e.Value, visit)
	}
}

// qualify gives a type of package semaphore the name that it has in other packages.
func qualify(e gen.Elem, public *parse.FileSet) {
	switch e := e.(type) {
	case *gen.Slice:
		e.Alias("") // msgp caches the name, which contains that of the elements
	case *gen.Ptr:
		e.Alias("")
	default:
		if public.Identities[e.TypeName()] != nil {
			e.Alias(qualifier + e.TypeName())
		}
	}
}

// inline replaces a reference to a type of package semaphore by the definition of that type.
func inline(e *gen.Elem, public *parse.FileSet) {
	reference, ok := (*e).(*gen.BaseElem)
	if !ok || reference.Value != gen.IDENT {
		return
	}
	if name, ok := strings.CutPrefix(reference.TypeName(), qualifier); ok {
		*e = public.Identities[name].Copy()
	}
}

// omitEmptyFields leaves zero fields out of a struct. Slices are always written, because msgp would encode nil
// and empty differently, and equal states must have equal bytes.
func omitEmptyFields(e gen.Elem) {
	s, ok := e.(*gen.Struct)
	if !ok {
		return
	}
	for i, field := range s.Fields {
		if _, isSlice := field.FieldElem.(*gen.Slice); !isSlice {
			s.Fields[i].FieldTagParts = []string{field.FieldTag, "omitempty"}
		}
	}
}
