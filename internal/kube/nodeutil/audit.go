package nodeutil

// RequestExtra is the key in the extra of a SubjectAccessReview with which a node describes a request to its own
// port, for the audit log. The values are the path with the query, the client's address with its port, and its user agent.
const RequestExtra = "skiff.io/node-request"
