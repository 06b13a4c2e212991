// Command affected prints what `.ci/run since COMMIT` must run for the changes since a commit, including those that are
// not committed. Run it in the repository's root, with the commit as its argument.
//
// The first line has the stages. The second has the directories of the Go packages whose tests the changes can affect,
// or nothing if they can affect all.
package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// defaultStages stands for those of a plain `.ci/run`, with all Go packages.
const defaultStages = "default"

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: affected COMMIT")
	}
	err := run(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
}

func run(commit string) error {
	changed, err := changedSince(".", commit)
	if err != nil {
		return err
	}
	table, err := readTable(".")
	if err != nil {
		return err
	}
	stages, unknown := table.stagesFor(changed)
	if len(unknown) > 0 {
		log.Printf("%s has no row for %s, so the default stages run, with all Go packages", tableFile, unknown[0])
		stages = append(stages, defaultStages)
	}
	if slices.Contains(stages, defaultStages) {
		fmt.Println(strings.Join(stages, " "))
		return nil
	}
	graph, err := loadGraph(".")
	if err != nil {
		return err
	}
	packages := graph.affectedBy(changed)
	log.Printf("changed paths: %d; affected Go packages: %d of %d", len(changed), len(packages), len(graph))
	fmt.Printf("%s\n%s\n", strings.Join(stages, " "), strings.Join(packages, " "))
	return nil
}

// changedSince returns the paths that differ from a commit. A renamed file has both of its names.
func changedSince(root, commit string) ([]string, error) {
	_, err := output(root, "git", "rev-parse", "--verify", "--quiet", "--end-of-options", commit+"^{commit}")
	if err != nil {
		return nil, fmt.Errorf("%q is not a commit of this repository; pass one such as HEAD or origin/main", commit)
	}
	tracked, err := output(root, "git", "diff", "-z", "--name-only", "--no-renames", commit, "--")
	if err != nil {
		return nil, err
	}
	untracked, err := output(root, "git", "ls-files", "-z", "--others", "--exclude-standard")
	paths := strings.Split(tracked+untracked, "\x00")
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" }), err
}

func output(dir, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, args[0], err)
	}
	return string(out), nil
}
