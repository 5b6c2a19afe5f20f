// Package report stores benchmark results, and generates the performance page and the README's rows from them.
//
// A File holds one Measurement per name. A Measurement is a list of Figures, and says when, where and how they were
// measured. So one measurement can be repeated without the others.
//
// # Add a section to the page
//
// The page is the concatenation of the templates in page/, in the order of their names. They use text/template, and
// their data is the File. A section is left out while the file lacks its measurement:
//
//	{{with .Get "growth" -}}
//	## Large states
//
//	With a million holders, an acquire takes {{.One "acquire" "holders" 1000000}} µs.
//	That is {{ratio (.One "acquire" "holders" 1000000) (.One "acquire" "holders" 1000)}} times as long as with 1,000.
//
//	{{(.Pick "acquire").Table "system" "x"}}
//
//	{{lines "growth" "Time of an acquire" "Entries" "µs" (.Pick "acquire")}}
//
//	{{end -}}
//
// The methods of Figures select and tabulate. The functions are:
//
//	number N                          N with two significant digits, such as 12,000
//	ratio A B                         the median of the round-by-round ratios of two figures, formatted
//	overlap A B                       whether the spreads of two figures overlap, so that they show no winner
//	mul A B, div A B, sub A B         arithmetic on numbers, or on the medians of figures
//	join LIST SEPARATOR               strings.Join
//	bars NAME TITLE FIGURES           a chart with one bar per system
//	lines NAME TITLE X Y FIGURES      a chart with one line per system, on logarithmic axes with these labels
//
// A template must not state a result in its own words. It computes the number, and asks "overlap" before it names a
// winner. The exception is 80-single-runs.tmpl, whose figures no measurement repeats.
//
// After changing a template, run "make bench ARGS='-publish -only none'".
package report
