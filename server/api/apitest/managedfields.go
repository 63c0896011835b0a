package apitest

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

var (
	jsonFields = regexp.MustCompile(`,\s*"managedFields": ?\[`)
	yamlFields = regexp.MustCompile(`(?m)^ *managedFields:\n(?: *- apiVersion: .*\n *fieldsType: .*\n(?s:.*?)\n *operation: .*\n(?: *(?:subresource|time): .*\n)*)+`)
)

// cutManagedFields removes managed fields from a response. It returns those in JSON with one line
// for each entry, sorted by manager, because their own order depends on the time.
func cutManagedFields(text string) (rest, entries string) {
	var lines []string
	for at := jsonFields.FindStringIndex(text); at != nil; at = jsonFields.FindStringIndex(text) {
		var list []metav1.ManagedFieldsEntry
		decoder := json.NewDecoder(strings.NewReader(text[at[1]-1:]))
		if decoder.Decode(&list) != nil {
			break
		}
		text = text[:at[0]] + text[at[1]-1+int(decoder.InputOffset()):]
		for _, e := range list {
			who := strings.TrimSpace(fmt.Sprint(e.Manager, " ", e.Operation, " ", e.APIVersion, " ", e.Subresource))
			lines = append(lines, fmt.Sprintf("%s: %s\n", who, e.FieldsV1.GetRawString()))
		}
	}
	slices.Sort(lines)
	return yamlFields.ReplaceAllString(text, ""), strings.Join(lines, "")
}
