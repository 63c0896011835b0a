// Package protofield reads and edits encoded protobuf messages field by field. It is for messages that would take many
// times their length if they were decoded, such as the schemas of custom resources.
package protofield

import "google.golang.org/protobuf/encoding/protowire"

// Each calls f with the number, the content if it has a length, and the whole encoding of each field of a message. A malformed
// rest counts as one field.
func Each(message []byte, f func(number protowire.Number, body, whole []byte)) {
	for len(message) > 0 {
		number, typ, n := protowire.ConsumeField(message)
		if n < 0 {
			f(0, nil, message)
			return
		}
		var body []byte
		if typ == protowire.BytesType {
			body, _ = protowire.ConsumeBytes(message[protowire.SizeTag(number):])
		}
		f(number, body, message[:n])
		message = message[n:]
	}
}

// First returns the content of the first field with a number, nil if there is none.
func First(message []byte, want protowire.Number) (content []byte) {
	Each(message, func(number protowire.Number, body, _ []byte) {
		if number == want && content == nil {
			content = body
		}
	})
	return content
}

// True returns the value of a boolean field, given its whole encoding.
func True(whole []byte) bool { return whole[len(whole)-1] != 0 }

// Without returns a copy of a message that lacks the fields at a path.
func Without(message []byte, path ...protowire.Number) (out []byte) {
	Each(message, func(number protowire.Number, body, whole []byte) {
		switch {
		case number != path[0]:
			out = append(out, whole...)
		case len(path) > 1:
			out = Append(out, number, Without(body, path[1:]...))
		}
	})
	return out
}

// Append appends a field that has a length.
func Append(dst []byte, number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), content)
}
