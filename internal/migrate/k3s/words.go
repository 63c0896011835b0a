package k3s

import "strings"

// unitWords splits a line of a systemd unit, in which a backslash also works between single quotes.
func unitWords(line string) []string { return splitWords(line, false, nil) }

// shellWords splits a command of a shell, up to a redirection. It replaces variables unless getenv is nil.
func shellWords(line string, getenv func(string) string) []string {
	return splitWords(line, true, getenv)
}

func splitWords(line string, shell bool, getenv func(string) string) (words []string) {
	var word []byte // nil between words
	var quote byte
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\' && i+1 < len(line) && !(shell && quote == '\''):
			if i++; line[i] != '\n' {
				word = append(word, line[i])
			}
		case c == quote:
			quote = 0
		case c == '$' && getenv != nil && quote != '\'':
			rest, braced := strings.CutPrefix(line[i+1:], "{")
			name := rest[:nameLength(rest)]
			if rest = rest[len(name):]; braced {
				rest = strings.TrimPrefix(rest, "}")
			}
			if quote != 0 {
				word, i = append(word, getenv(name)...), len(line)-len(rest)-1
			} else { // the value may have several words
				line, i = strings.NewReplacer("$", `\$`, "<", `\<`, ">", `\>`).Replace(getenv(name))+rest, -1
			}
		case quote != 0:
			word = append(word, c)
		case c == '"' || c == '\'':
			quote, word = c, append([]byte{}, word...)
		case shell && (c == '>' || c == '<'):
			return words
		case c != ' ' && c != '\t' && c != '\n':
			word = append(word, c)
		case word != nil:
			words, word = append(words, string(word)), nil
		}
	}
	if word != nil {
		words = append(words, string(word))
	}
	return words
}

// nameLength returns the length of the variable's name at the start of a text.
func nameLength(text string) int {
	return len(text) - len(strings.TrimLeft(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"))
}
