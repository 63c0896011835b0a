// Package localvolume manages the volumes of the built-in storage class on a node. Each is a directory
// in <data-dir>/volumes, or in another directory that the node's configuration allows. Servers request
// the changes (package volumeapi); the node needs no access to persistent volumes.
//
//	.new-NAME ──► NAME ◄──► .skiff-trash/NAME ──► .removed-NAME ──► erased
//	               └────────── if it skips the trash ────┘
//
// Each arrow but the last is one rename on the volume's own disk. So after a power cut, a volume is
// whole and in one of these places. Only erase removes files. Next to the volumes are:
//
//	.skiff-volumes             empty; without it, the disk is missing
//	.skiff-records/NAME.json   the volume's claim and PersistentVolume
//	.skiff-trash/NAME.json     since when it is in the trash, and its size
//	.skiff-trash/.clock        how long Skiff has run with something in this trash
//	.skiff-AREA/NAME/          a Copy: for a standby or a move, a restore, or snapshots
//
// A volume can also stand for a folder of the user, which none of this touches (folder.go).
//
// docs/internals/adr/0049-the-trash.md gives the reasons.
package localvolume
