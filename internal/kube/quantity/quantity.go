// Package quantity rejects quantities for which upstream's parser would need far more time and
// memory than their length suggests: it expands "1e-2147483600" digit by digit.
//
//	err := quantity.Check(body, func(probe []byte) error { return json.Unmarshal(probe, new(corev1.Pod)) })
//	if err == nil {
//		err = json.Unmarshal(body, &pod)
//	}
package quantity

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

const (
	// maxExponent is how many digits an exponent may have. Upstream's largest number is
	// about 9e18.
	maxExponent = 2
	// maxDigits is how many digits a number may have in all.
	maxDigits = 100
)

// Parse is resource.ParseQuantity for untrusted input.
func Parse(text string) (resource.Quantity, error) {
	if TooLong([]byte(text)) {
		return resource.Quantity{}, refusal(text)
	}
	return resource.ParseQuantity(text)
}

// TooLong reports whether a text looks like a quantity that is too expensive to parse.
func TooLong(text []byte) bool {
	return ContainsTooLong(text) && len(bytes.Trim(text, "0123456789.+-eEinumkKMGTP")) == 0
}

// ContainsTooLong reports whether data contains a number that is too long for a quantity.
func ContainsTooLong(data []byte) bool {
	start, end := next(data, 0)
	return start < end
}

// refusal returns the error about a quantity that is too long.
func refusal(number string) error {
	if len(number) > 40 {
		number = number[:40] + "..."
	}
	return fmt.Errorf("quantity %q is out of range: at most %d digits are allowed, and %d in the exponent", number, maxDigits, maxExponent)
}

// UnmarshalJSON is json.Unmarshal for untrusted input and types with quantities.
func UnmarshalJSON[T any](data []byte, into *T) error {
	if err := Check(data, func(probe []byte) error { return json.Unmarshal(probe, new(T)) }); err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// Check returns an error for JSON with a quantity that is too expensive to parse. Such numbers may
// also be part of other strings, such as hashes. So Check replaces them with something that is not
// a quantity, and calls decode with the result, which must decode it into a temporary value. If
// there are no such numbers, decode is not called.
func Check(data []byte, decode func(probe []byte) error) error {
	start, end := next(data, 0)
	if start == end {
		return nil
	}
	return Explain(decode(maskNumbers(data)), string(data[start:end]))
}

// Explain replaces a probe's error about a quantity with one about the original number.
func Explain(err error, number string) error {
	// Not all decoders wrap their errors.
	if err != nil && (errors.Is(err, resource.ErrFormatWrong) || strings.Contains(err.Error(), resource.ErrFormatWrong.Error())) {
		return refusal(number)
	}
	return err
}

// maskNumbers returns a copy of the same length in which numbers that are too long are
// replaced.
func maskNumbers(data []byte) []byte {
	out := bytes.Clone(data)
	inText, at := false, 0
	for start, end := next(data, 0); start < end; start, end = next(data, end) {
		inText, at = textAt(data, at, start, inText), start
		if inText {
			out[end-1] = 'x' // what is before may be a part of "\u00e1"
			continue
		}
		if start > 0 && data[start-1] == '-' {
			start--
		}
		for i := start; i < end; i++ {
			out[i] = 'x'
		}
		out[start], out[end-1] = '"', '"'
	}
	return out
}

// textAt reports whether data[to] is inside a JSON string, given whether data[from] is.
func textAt(data []byte, from, to int, in bool) bool {
	for i := from; i < to; i++ {
		switch {
		case in && data[i] == '\\':
			i++
		case data[i] == '"':
			in = !in
		}
	}
	return in
}

// next finds the next number that is too long for a quantity, from data[from] on, without its
// sign. start and end are the same if there is none.
func next(data []byte, from int) (start, end int) {
	// Such a number has more than maxExponent digits in a row, so that most bytes can be
	// skipped.
	for i := from + maxExponent; i < len(data); i += maxExponent + 1 {
		if !isDigit(data[i]) {
			continue
		}
		start, end = number(data, from, i), i+1
		for end < len(data) && isNumber(data[end]) {
			end++
		}
		if end-start > maxDigits {
			return start, end
		}
		if mantissa := exponentOf(data, from, start); mantissa < start && end-start > maxExponent {
			return mantissa, end
		}
		i = end
	}
	return 0, 0
}

// exponentOf returns the start of the number whose exponent starts at data[i], or i if there
// is none.
func exponentOf(data []byte, from, i int) int {
	e := i - 1
	if e > from && (data[e] == '-' || data[e] == '+') {
		e--
	}
	if e <= from || data[e]|0x20 != 'e' || !isNumber(data[e-1]) {
		return i
	}
	return number(data, from, e)
}

// number returns the start of the digits before data[i].
func number(data []byte, from, i int) int {
	for i > from && isNumber(data[i-1]) {
		i--
	}
	return i
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isNumber(c byte) bool { return isDigit(c) || c == '.' }
