package volumeapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
)

// maxElements limits those of all lists in a response. Two bytes of JSON can become a volume with all its fields.
const maxElements = 20_000

// DecodeResponse decodes up to limit bytes of JSON from a node.
func DecodeResponse(body io.Reader, limit int64, response any) error {
	var text json.RawMessage
	if err := json.NewDecoder(io.LimitReader(body, limit)).Decode(&text); err != nil {
		return err
	}
	if bytes.Count(text, []byte(",")) >= maxElements && countElements(text) > maxElements {
		return fmt.Errorf("it lists more than %d things", maxElements)
	}
	return json.Unmarshal(text, response)
}

// countElements counts the commas in the lists of valid JSON.
func countElements(text []byte) (n int) {
	var open []byte
	for i, quoted := 0, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			open = append(open, c)
		case c == ']' || c == '}':
			open = open[:len(open)-1]
		case c == ',' && open[len(open)-1] == '[':
			n++
		}
	}
	return n
}
