package manifests

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// failedFiles returns the files that were not applied completely.
func (p *syncState) failedFiles(files []file) []file {
	return slices.DeleteFunc(slices.Clone(files), func(f file) bool {
		return !slices.ContainsFunc(p.problems, func(x problem) bool { return x.file == f.name })
	})
}

// postpones reports whether an object must stay, because a document that has failed may be meant for it. A typo in a kind
// or a field would otherwise delete a namespace, or a chart with its volumes.
func (p *syncState) postpones(rm removal, failed []file) bool {
	i := slices.IndexFunc(failed, func(f file) bool { return f.name == rm.file || f.mayName(rm.name) })
	if i >= 0 {
		p.problem(problem{file: rm.file, text: fmt.Sprintf("keeps %s until %s is applied completely", rm.identity, failed[i].name), transient: true})
	}
	return i >= 0
}

// mayName reports whether an object of that name may have moved to the file.
func (f *file) mayName(name string) bool {
	word, err := regexp.Compile(`(^|[^\w.-])` + regexp.QuoteMeta(name) + `($|[^\w.-])`)
	return err != nil || errors.Is(f.problem, errBeingWritten) || word.Match(f.text)
}
