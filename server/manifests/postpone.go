package manifests

import (
	"fmt"
	"slices"

	"skiff/server/manifests/folder"
)

// failedFiles returns the files that were not applied completely.
func (p *syncState) failedFiles(files []file) []file {
	return slices.DeleteFunc(slices.Clone(files), func(f file) bool {
		return !slices.ContainsFunc(p.problems, func(x problem) bool { return x.file == f.name && x.ignoredIn == identity{} })
	})
}

// postpones reports whether an object must stay, because a document that has failed may be meant for it. A typo in a kind
// or a field would otherwise delete it.
func (p *syncState) postpones(rm removal, failed []file) bool {
	var culprit string
	if i := slices.IndexFunc(failed, func(f file) bool { return f.name == rm.file || folder.Mentions(f.text, rm.name) }); i >= 0 {
		culprit = failed[i].name
	} else if i := slices.IndexFunc(p.problems, func(x problem) bool { return x.ignoredIn.GroupKind == rm.GroupKind && x.ignoredIn.name == rm.name }); i >= 0 {
		culprit = p.problems[i].file // the ignored field may be a misspelled namespace
	} else {
		return false
	}
	p.problem(problem{file: rm.file, text: fmt.Sprintf("keeps %s until %s is applied completely", rm.identity, culprit), transient: true})
	return true
}
