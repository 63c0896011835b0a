package clusterinfo

// These headers of the API's responses tell the halves of a cluster apart, which a recovery or restore can create.
const (
	// StoreHeader, for nodes, is the identity of the server's store, a space, and its generation, which each recovery or
	// restore raises. Resource versions of one store mean nothing in another.
	StoreHeader = "Skiff-Store"
	// SupersededByHeader comes with the 503 that nodes get from a half that has given way. It has the addresses of
	// the other half's servers, HOST:PORT, separated by commas.
	SupersededByHeader = "Skiff-Superseded-By"
	// SupersededHeader, for all other clients of such a half, says what has happened and what to do.
	SupersededHeader = "Skiff-Superseded"
)
