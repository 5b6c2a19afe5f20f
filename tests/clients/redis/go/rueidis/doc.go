// Command rueidis runs the scenario with rueidis.
package main
