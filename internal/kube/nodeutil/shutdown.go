package nodeutil

// ReasonNodeShutdown is the reason in the status of a container that was stopped for a shutdown of its node.
const ReasonNodeShutdown = "NodeShutdown"
