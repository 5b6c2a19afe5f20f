// Package semfile reads and writes the settings of semaphores as YAML:
//
//	semaphores:
//	  - name: llm
//	    capacity: 100
//	    rate: 950/1m
//	    groups:
//	      - name: acme
//	        limit: 20
//
// "semctl export" writes such a file with [Write], and "semctl apply" reads it with [Parse]. In the server's
// configuration, an entry has a glob in "match" instead of a name, and no groups. [ParseTemplates] reads that list.
//
// The keys are the flags of "semctl create" and "semctl group". Those flags use the parsers in value.go too, so a value
// has one syntax. To add a setting, add a line to a table in keys.go.
//
// Aliases and merges ("<<: *defaults") work as in YAML 1.1. They cannot make the time grow faster than the file.
//
// Parsing is strict, because a misspelled limit would be no limit. An error names its line.
package semfile
