package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
)

// File is the content of a results file.
type File struct {
	Measurements []*Measurement `json:"measurements"` // the names are unique
}

// Measurement is the result of one benchmark, with what it takes to repeat it.
type Measurement struct {
	Name     string            `json:"name"`
	Date     string            `json:"date"`
	Commit   string            `json:"commit"`
	Command  string            `json:"command"`
	Machine  string            `json:"machine"`
	Versions map[string]string `json:"versions"` // by product
	Seconds  int               `json:"seconds"`  // how long the measurement took
	Figures  `json:"figures"`
}

// coresOfMachine matches the number of cores in Measurement.Machine.
var coresOfMachine = regexp.MustCompile(`\d+ cores`)

// Cores returns the size of the machine, as in "2 cores".
func (m *Measurement) Cores() string { return coresOfMachine.FindString(m.Machine) }

// Load reads a results file. A missing file is an empty one.
func Load(path string) (*File, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &File{}, nil
	}
	if err != nil {
		return nil, err
	}
	var f File
	if err := json.Unmarshal(text, &f); err != nil {
		return nil, fmt.Errorf("parse %s: %w", path, err)
	}
	return &f, nil
}

// indentedFigure matches the JSON of a Figure, after json.MarshalIndent has spread it over many lines.
var indentedFigure = regexp.MustCompile(`\{\s+"load":[^}]*\}`)

// Save writes the file, with one line per figure.
func (f *File) Save(path string) error {
	text, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the results: %w", err)
	}
	text = indentedFigure.ReplaceAllFunc(text, func(figure []byte) []byte {
		return []byte(strings.Join(strings.Fields(string(figure)), " "))
	})
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

// Get returns the measurement with this name, or nil.
func (f *File) Get(name string) *Measurement {
	for _, m := range f.Measurements {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// Put adds a measurement, or replaces the one with the same name.
func (f *File) Put(m *Measurement) {
	if old := f.Get(m.Name); old != nil {
		*old = *m
		return
	}
	f.Measurements = append(f.Measurements, m)
}

// Machines returns the distinct machines of the measurements.
func (f *File) Machines() []string {
	var machines []string
	for _, m := range f.Measurements {
		machines = appendNew(machines, m.Machine)
	}
	return machines
}

// Versions returns the distinct products with their versions, sorted.
func (f *File) Versions() []string {
	var versions []string
	for _, m := range f.Measurements {
		for product, version := range m.Versions {
			versions = appendNew(versions, product+" "+version)
		}
	}
	slices.Sort(versions)
	return versions
}

func appendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
