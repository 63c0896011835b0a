// Package restic reads and writes repositories in version 2 of restic's format
// (restic.readthedocs.io/en/stable/100_references.html), in little memory. restic 0.14 and later can use them.
//
//	config         the polynomial with which files are cut into blobs
//	keys/ID        the master Key, encrypted with a passphrase
//	snapshots/ID   a time, and the ID of a tree
//	index/ID       which pack has which blobs
//	data/XX/ID     a pack: blobs of data or trees, and a header that lists them
//	locks/ID       who uses the repository
//
// Files are named by their SHA-256, and never change. A Repository has the small ones, which servers handle. Blobs
// has the content, which only the program skiff-backup reads and writes. The packs are the truth, and the index is a
// cache: that is how an interrupted backup resumes, and how the next backup replaces a lost pack.
package restic
