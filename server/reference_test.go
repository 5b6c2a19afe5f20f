package server

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/command"
)

var update = flag.Bool("update", false, "rewrite the generated parts of docs/reference/commands.md")

const referencePath = "../docs/reference/commands.md"

// TestReference checks the parts of docs/reference/commands.md that are generated from the command table.
func TestReference(t *testing.T) {
	got := readReference(t)
	want := got
	for name, text := range referenceParts() {
		begin := "<!-- generated: " + name + " -->\n"
		const end = "<!-- end -->"
		before, rest, _ := strings.Cut(want, begin)
		_, after, ok := strings.Cut(rest, end)
		if !ok {
			t.Fatalf("%s lacks %q or its end marker", referencePath, begin)
		}
		want = before + begin + "\n" + text + "\n" + end + after
	}
	if *update {
		writeFile(t, referencePath, want)
	} else if got != want {
		t.Errorf("%s is out of date; run: go test ./server -run TestReference -update", referencePath)
	}
}

// TestEverySemaphoreCommandHasAnExample checks that the examples exist. Package tests/docs runs them.
func TestEverySemaphoreCommandHasAnExample(t *testing.T) {
	page := readReference(t)
	for _, c := range command.Runnable(newCommandTable().All()) {
		if c.Group() != "semaphore" {
			continue
		}

		start := "<!-- generated: " + referenceName(c) + " -->"
		_, section, _ := strings.Cut(page, start)
		section, _, _ = strings.Cut(section, "<!-- generated: ")
		section, _, _ = strings.Cut(section, "\n## ")

		example := regexp.MustCompile(`(?m)(^    > |^    \$ .*|execute_command\(")` + regexp.QuoteMeta(referenceName(c)) + `\b`)
		if !example.MatchString(section) {
			t.Errorf("%s has no example of %s", referencePath, referenceName(c))
		}
	}
}

// referenceParts returns the Markdown of each generated part, by the name in its marker.
func referenceParts() map[string]string {
	parts := map[string]string{}
	var links []string
	redisCommands := map[string][]string{} // by their ACL categories
	for _, c := range command.Runnable(newCommandTable().All()) {
		name := referenceName(c)
		acl := referenceACL(c)
		if c.Group() == "semaphore" {
			parts[name] = fmt.Sprintf("### %s\n\n`%s`\n\n%s\n\nReply: %s\n\nACL: %s\n", name, c.Syntax(), c.Summary, c.Reply, acl)
			anchor := strings.NewReplacer(".", "", " ", "-").Replace(strings.ToLower(name))
			links = append(links, fmt.Sprintf("[`%s`](#%s)", name, anchor))
		} else {
			redisCommands[acl] = append(redisCommands[acl], "`"+name+"`")
		}
	}

	parts["index"] = strings.Join(links, ",\n") + "\n"

	table := "| ACL | Commands |\n|---|---|\n"
	for _, acl := range slices.Sorted(maps.Keys(redisCommands)) {
		table += fmt.Sprintf("| %s | %s |\n", acl, strings.Join(redisCommands[acl], ", "))
	}
	parts["redis commands"] = table
	return parts
}

// referenceACL returns a command's ACL categories. It leaves out @semaphore, which the page names once.
func referenceACL(c *command.Spec) string {
	if c.Has(command.NoAuth | command.NoACL) {
		return "Always allowed"
	}
	categories := strings.Join(c.Categories(), " ")
	return "`" + strings.TrimSuffix(categories, " @semaphore") + "`"
}

// referenceName returns a command's name as users type it, such as "SEM.NODE LIST".
func referenceName(c *command.Spec) string {
	return strings.ToUpper(strings.ReplaceAll(c.FullName(), "|", " "))
}

func readReference(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}
