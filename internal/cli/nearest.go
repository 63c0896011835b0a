package cli

import (
	"slices"

	"skiff/internal/nearest"
)

// destructive are commands and flags that delete or replace something, or switch off a protection. They
// are never suggested, because somebody may follow a suggestion without reading on.
var destructive = []string{"uninstall", "killall", "delete-data", "remove", "delete", "restore", "rotate", "rotate-ca", "replace-all", "recover", "force", "finish", "yes"}

func didYouMean(name string, candidates []string) string {
	return suggestion(name, candidates, func(c string) string { return c })
}

func didYouMeanFlag(name string, candidates []string) string {
	return suggestion(name, candidates, func(c string) string { return "--" + c })
}

// didYouMeanVariable suggests the variable of a flag.
func didYouMeanVariable(flag string, flags []string) string {
	return suggestion(flag, flags, func(c string) string { return env(c)[0] })
}

func suggestion(name string, candidates []string, write func(string) string) string {
	if c, ok := nearest.Of(name, candidates); ok && !slices.Contains(destructive, c) {
		return ", did you mean " + write(c) + "?"
	}
	return ""
}
