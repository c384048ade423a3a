// Package tutorial follows a page of the manual as a reader would: it saves the files that the page prints, types its
// commands, and compares what they print with the page. It owns the processes that it starts, until the test ends.
//
// A block of a page is one of these:
//
//   - In a "console" block, a line that begins with "$ " is a command, and the lines below it are its output. There,
//     "…" stands for any text, and ids, times and the widths of columns may differ.
//   - A command that ends in "# terminal 1" keeps running, until the next command for that terminal or a lower one stops
//     it as Ctrl+C does. Any other command must end with 0, or with the code in a comment such as "# exit code 3".
//     [Reader.SeparateTerminals] changes the first rule for pages about clusters.
//   - Any other block is a file, and the text before it ends with the file's name, as in "`main.go`:". A "diff" block
//     changes that file. Its old lines must be in the file exactly once.
package tutorial

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	fenced      = regexp.MustCompile("(?ms)(?:`([^`\n]+)`:\n\n)?^```(\\w*)\n(.*?)^```$")
	commandLine = regexp.MustCompile(`(?m)^\$ (.*?)(?: +# terminal (\d)| +# exit code (\d))?\n`)

	// varying matches what is different in each run, or on each machine.
	varying = regexp.MustCompile(strings.Join([]string{
		`\b[0-9a-f]{8}(-[0-9a-f]{4,12})+\b`,          // an id
		`\b(\w{3} \d\d? \w{3} )?\d\d:\d\d(:\d\d)?\b`, // a time
		`\b(\d+ m )?\d[\d.]* ?m?s\b`,                 // a short duration
		`127\.0\.0\.1:\d+`,
	}, "|"))
)

type block struct {
	file     string // empty if the text before the block names none
	language string
	text     string
}

func blocksOf(page string) (blocks []block) {
	for _, m := range fenced.FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, block{file: m[1], language: m[2], text: m[3]})
	}
	return blocks
}

type command struct {
	line     string
	terminal string // empty for a command that ends by itself
	exitCode int
	output   string
}

// commandsOf splits a console block.
func commandsOf(text string) (commands []command) {
	outputs := commandLine.Split(text, -1)[1:]
	for i, m := range commandLine.FindAllStringSubmatch(text, -1) {
		code, _ := strconv.Atoi(m[3]) // without a comment, it is 0
		commands = append(commands, command{line: m[1], terminal: m[2], exitCode: code, output: outputs[i]})
	}
	return commands
}

// shows reports whether the output that a page shows is the one that a command has printed.
func shows(shown, printed string) bool {
	parts := strings.Split(steady(shown), "…")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(strings.TrimSpace(part))
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$").MatchString(steady(printed))
}

// steady returns a text as one line, without what differs from run to run.
func steady(text string) string {
	return strings.Join(strings.Fields(varying.ReplaceAllString(text, "?")), " ")
}

// patched returns a text with the changes of a diff block, in which "@@" separates the places.
func patched(text, diff string) (string, error) {
	for hunk := range strings.SplitSeq(diff, "@@\n") {
		var before, after strings.Builder
		for line := range strings.Lines(hunk) {
			if line == "\n" {
				line = " \n"
			}
			if line[0] != '+' {
				before.WriteString(line[1:])
			}
			if line[0] != '-' {
				after.WriteString(line[1:])
			}
		}
		if n := strings.Count(text, before.String()); n != 1 {
			return "", fmt.Errorf("these lines are in the file %d times:\n%s", n, &before)
		}
		text = strings.Replace(text, before.String(), after.String(), 1)
	}
	return text, nil
}
