package framework

import (
	"errors"
	"strings"
)

// Code is the kind of result that a plugin returns.
type Code int

const (
	// Success is also represented by a nil *Status.
	Success Code = iota
	// Error means that the plugin itself failed. The pod is retried.
	Error
	// Unschedulable means that the pod does not fit, but preemption may help.
	Unschedulable
	// UnschedulableAndUnresolvable means that the pod does not fit and preemption cannot help.
	UnschedulableAndUnresolvable
	// Wait is returned by Permit to delay the binding.
	Wait
	// Skip means that the plugin's later extension points are not needed in this cycle (PreFilter,
	// PreScore), or that it does not bind this pod (Bind).
	Skip
)

// Status is a plugin's result. A nil *Status means Success.
type Status struct {
	Code    Code
	Reasons []string
	// Plugin is the name of the plugin that returned the status. The framework sets it.
	Plugin string
	// Err is the cause of an Error.
	Err error
}

// NewStatus returns a Status with the given reasons.
func NewStatus(code Code, reasons ...string) *Status { return &Status{Code: code, Reasons: reasons} }

// NewRejection returns a Status that a plugin can return for any number of nodes and pods, because
// the framework has nothing to add to it.
func NewRejection(plugin string, code Code, reason string) *Status {
	return &Status{Code: code, Reasons: []string{reason}, Plugin: plugin}
}

// AsStatus returns an Error status for err, or nil if err is nil.
func AsStatus(err error) *Status {
	if err == nil {
		return nil
	}
	return &Status{Code: Error, Reasons: []string{err.Error()}, Err: err}
}

// IsSuccess reports whether s means Success.
func (s *Status) IsSuccess() bool { return s == nil || s.Code == Success }

// IsSkip reports whether s means Skip.
func (s *Status) IsSkip() bool { return s != nil && s.Code == Skip }

// IsRejected reports whether the plugin rejected the pod.
func (s *Status) IsRejected() bool {
	return s != nil && (s.Code == Unschedulable || s.Code == UnschedulableAndUnresolvable)
}

// AsError returns the status as an error, or nil for Success.
func (s *Status) AsError() error {
	switch {
	case s.IsSuccess():
		return nil
	case s.Err != nil:
		return s.Err
	default:
		return errors.New(strings.Join(s.Reasons, ", "))
	}
}

func (s *Status) withPlugin(plugin string) *Status {
	if s != nil && s.Plugin == "" {
		s.Plugin = plugin
	}
	return s
}
