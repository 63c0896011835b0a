package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/internal/migrate/k3s"
)

// k3sHint returns the end of an error about an unknown flag that k3s or one of its components has, "" for others.
func k3sHint(flag string, values ...string) string {
	if hint := k3s.Hint(flag, values...); hint != "" {
		return " (k3s); " + hint
	}
	return ""
}

// k3sVariableHint is like k3sHint, for a variable in which K3S_ was replaced by SKIFF_.
func k3sVariableHint(variable string, known []string) string {
	flag := cmp.Or(k3s.FlagOf("K3S_"+strings.TrimPrefix(variable, envPrefix)), envFlag(variable))
	if slices.Contains(known, flag) {
		return "; use " + env(flag)[0]
	}
	return k3sHint(flag)
}

// valuesOf returns the values of a flag on a command line that could not be parsed.
func valuesOf(c *cli.Context, flag string) (values []string) {
	var args []string
	if lineage := c.Lineage(); len(lineage) > 1 && lineage[1].App != nil {
		args = lineage[1].Args().Slice()
	}
	for i, arg := range args {
		switch name, value, joined := strings.Cut(strings.TrimLeft(arg, "-"), "="); {
		case name != flag:
		case joined:
			values = append(values, value)
		case i+1 < len(args):
			values = append(values, args[i+1])
		}
	}
	return values
}

// explainK3sValue replaces the error about a flag's value if that is one of k3s.
func explainK3sValue(c *cli.Context, flag, mistake string) string {
	for value := range strings.SplitSeq(valueText(c, flag), ",") {
		switch hint := k3s.ValueHint(flag, value); {
		case hint == "":
		case flag != "disable": // the value may be secret
			return "this value is for k3s; " + hint
		case strings.Contains(mistake, strconv.Quote(value)):
			return fmt.Sprintf("unknown component %q (k3s); %s", value, hint)
		}
	}
	return mistake
}
