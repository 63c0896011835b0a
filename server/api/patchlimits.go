package api

import jsonpatch "gopkg.in/evanphx/json-patch.v4"

// maxPatchOperations bounds the number of operations in a JSON patch.
const maxPatchOperations = 10000

// maxPatchWork bounds the number of list elements that a patch compares or copies. Merging two
// lists compares each element of one with each element of the other.
const maxPatchWork = 100_000_000

// The bytes that copy operations of a JSON patch add are limited. Each copy can double
// the object, so a few dozen could use up all memory. The library has only this global variable for
// the limit, which therefore also applies to patches of admission webhooks.
func init() { jsonpatch.AccumulatedCopySizeLimit = 512 << 10 }

// mergeWork returns the number of comparisons to merge the patch's lists into lists of at most
// longest elements.
func mergeWork(patch any, longest int) (n int) {
	switch patch := patch.(type) {
	case map[string]any:
		for _, v := range patch {
			n += mergeWork(v, longest)
		}
	case []any:
		n = len(patch) * (len(patch) + longest)
		for _, v := range patch {
			n += mergeWork(v, longest)
		}
	}
	return n
}

func longestList(value any) (n int) {
	switch value := value.(type) {
	case map[string]any:
		for _, v := range value {
			n = max(n, longestList(v))
		}
	case []any:
		n = len(value)
		for _, v := range value {
			n = max(n, longestList(v))
		}
	}
	return n
}
