package semfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Decode returns the root of the only YAML document in r, or nil if there is none. A syntax error names its line.
func Decode(r io.Reader) (*yaml.Node, error) {
	// Stop reading at the first error, because the wrong file may be huge or endless.
	var consumed bytes.Buffer
	documents, err := decodeAll(io.TeeReader(r, &consumed))
	switch {
	case err != nil:
		return nil, locate(consumed.Bytes(), err)
	case len(documents) == 0:
		return nil, nil
	case len(documents) > 1:
		return nil, errorAt(documents[1].Line, "expected a single YAML document")
	}
	return documents[0].Content[0], nil
}

// decodeAll returns the YAML documents in r.
func decodeAll(r io.Reader) ([]*yaml.Node, error) {
	var documents []*yaml.Node
	decoder := yaml.NewDecoder(r)
	for {
		document := new(yaml.Node)
		err := decoder.Decode(document)
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, err
		}
		documents = append(documents, document)
	}
}

// libraryPrefix matches the start of the YAML library's errors.
var libraryPrefix = regexp.MustCompile(`^(?:yaml: )?(line \d+: )?`)

// searchedLines is among how many of the last lines that were read locate searches. Each step of the search parses the file
// again, so a search among all lines would grow faster than the file.
const searchedLines = 256

// locate returns an error of decodeAll with its line. The library names no line for some errors, and for others an earlier
// one. So locate searches for the fewest lines that give the same error.
func locate(text []byte, syntaxErr error) error {
	starts := []int{0} // of each line, and the end of the text
	for line := range bytes.Lines(text) {
		starts = append(starts, starts[len(starts)-1]+len(line))
	}
	lines := len(starts) - 1
	failsAfter := func(count int) bool {
		_, err := decodeAll(bytes.NewReader(text[:starts[count]]))
		return err != nil && err.Error() == syntaxErr.Error()
	}

	skipped := max(0, lines-searchedLines)
	culprit := skipped + sort.Search(lines-skipped+1, func(i int) bool { return failsAfter(skipped + i) })

	prefix := libraryPrefix.FindStringSubmatch(syntaxErr.Error())
	problem := fmt.Sprintf("%.200s", strings.TrimPrefix(syntaxErr.Error(), prefix[0])) // it can quote the file
	switch {
	case culprit > lines:
		return errors.New(problem) // no line is at fault, as when a read has failed
	case culprit == skipped:
		// The mistake is further up, as with a quote that is never closed. The library names the line of such a start.
		return fmt.Errorf("%sinvalid YAML: %s", prefix[1], problem)
	}

	// A no-break space turns its line into a text, so the library stumbles only over the next one.
	if culprit > 1 && bytes.Contains(text[starts[culprit-2]:starts[culprit]], []byte(":\u00a0")) {
		problem += "; replace the no-break space after a colon, here or in the line above, by a space"
	}
	return errorAt(culprit, "invalid YAML: %s%s", problem, syntaxHint(text[starts[culprit-1]:starts[culprit]]))
}

var (
	tabIndentation = regexp.MustCompile(`^ *\t`)
	unquotedGlob   = regexp.MustCompile(`\bmatch: +[*\[]`) // to YAML, this starts an alias or a list
)

// syntaxHint names the fix for a common mistake in a line, or returns "". The library describes only the state of its parser.
func syntaxHint(line []byte) string {
	switch {
	case tabIndentation.Match(line):
		return "; indent with spaces, not tabs"
	case bytes.HasPrefix(line, []byte("```")):
		return "; remove the fence of the Markdown block"
	case unquotedGlob.Match(line):
		return "; put the pattern in quotes"
	default:
		return ""
	}
}
