package ingress

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
	discoveryv1 "k8s.io/api/discovery/v1"

	"skiff/internal/metric"
	"skiff/internal/protocol/ingressconfig"
)

// command is a message from Skiff to the proxy's process. It has one field. Only processes of the same executable get any.
type command struct {
	// Secret and Port take effect with the next Commit. Port comes with its listening socket.
	Secret *secretCommand `json:"secret,omitempty"`
	Port   uint16         `json:"port,omitempty"`
	// Service takes effect at once.
	Service *serviceCommand `json:"service,omitempty"`
	// Commit, Ping and Stats are answered, and the last reply is Done.
	Commit *commitCommand `json:"commit,omitempty"`
	Ping   bool           `json:"ping,omitempty"`
	Stats  bool           `json:"stats,omitempty"`
}

type secretCommand struct {
	Name string            `json:"name"`
	Data map[string][]byte `json:"data"`
}

type serviceCommand struct {
	// Key is that of serviceKey.String.
	Key    string                       `json:"key"`
	Slices []*discoveryv1.EndpointSlice `json:"slices"`
}

// commitCommand names everything that the configuration consists of. The process forgets the rest.
type commitCommand struct {
	Secrets  []string `json:"secrets"`
	Services []string `json:"services"`
	Ports    []uint16 `json:"ports"`
	// Debug asks for a log line for each request.
	Debug bool `json:"debug"`
	// Transient makes the process exit when this connection ends.
	Transient bool `json:"transient"`
}

// reply is a message from the process, which may be an attacker's. It has one field.
//
// The process begins each connection with a Port and its socket for each that it listens on, and Done. That much must be
// the same in all versions, and so must its signals and the file of type record, because a new one takes over from the old one.
type reply struct {
	Port  uint16      `json:"port,omitempty"`
	Done  bool        `json:"done,omitempty"`
	Stats *statsReply `json:"stats,omitempty"`
	// Log is a line of slog's JSONHandler. It can come at any time.
	Log json.RawMessage `json:"log,omitempty"`
}

type statsReply struct {
	Source    ingressconfig.Source `json:"source"`
	Classes   [10]uint64           `json:"classes"`
	Durations metric.Counts        `json:"durations"`
}

// maxReply is the size of the largest reply in bytes. It has room for a histogram in which all buckets are used.
const maxReply = 16 << 10

// send writes the length of a message, and the message as JSON. socket may be nil.
func send(conn *net.UnixConn, message any, socket *os.File) error {
	body, err := json.Marshal(message)
	if err != nil {
		return err
	}
	var rights []byte
	if socket != nil {
		rights = unix.UnixRights(int(socket.Fd()))
	}
	data := append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
	n, _, err := conn.WriteMsgUnix(data, rights, nil)
	if err == nil && n < len(data) {
		_, err = conn.Write(data[n:])
	}
	return err
}

// receive reads a message of at most limit bytes. It returns its size, and the file that came with it, if any.
func receive(conn *net.UnixConn, message any, limit uint32) (size int, file *os.File, err error) {
	header, rights := make([]byte, 4), make([]byte, unix.CmsgSpace(4))
	n, rightsSize, _, _, err := conn.ReadMsgUnix(header, rights)
	if err != nil {
		return 0, nil, err
	}
	file = firstFile(rights[:rightsSize])
	defer func() {
		if err != nil {
			file.Close() // nil is fine
			file = nil
		}
	}()
	if _, err := io.ReadFull(conn, header[n:]); err != nil {
		return 0, file, err
	}
	length := binary.BigEndian.Uint32(header)
	if length > limit {
		return 0, file, fmt.Errorf("a message has %d bytes, the limit is %d", length, limit)
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(conn, body); err != nil { // the kernel closes the files that come with it
		return 0, file, err
	}
	return len(body), file, json.Unmarshal(body, message)
}

// firstFile returns the first file in a control message, and closes the others.
func firstFile(control []byte) (file *os.File) {
	messages, _ := unix.ParseSocketControlMessage(control) // the kernel has written it
	for i := range messages {
		fds, _ := unix.ParseUnixRights(&messages[i])
		for _, fd := range fds {
			if file == nil {
				file = os.NewFile(uintptr(fd), "socket")
			} else {
				unix.Close(fd)
			}
		}
	}
	return file
}
