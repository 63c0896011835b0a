package health

// PodNetworkMisconfigured is the name of a problem with several causes.
const PodNetworkMisconfigured = "PodNetworkMisconfigured" // see docs/reference/problems.md
