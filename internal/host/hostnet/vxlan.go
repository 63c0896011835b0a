package hostnet

// VXLANPort and VXLANID are the UDP port and the VNI of the overlay network. Only nodes may send
// such packets, because their sender can impersonate any pod. The port is Linux's original one, as
// in other distributions. The VNI differs from that of other programs, so that they can run on the
// same box.
const (
	VXLANPort = 8472
	VXLANID   = 0x534b46
)
