package support

import (
	"bytes"
	"os"
	"strings"
	"unicode"

	"golang.org/x/sys/unix"
)

// program has the texts of Skiff's executable, and so all messages of Skiff and its libraries. They are public.
type program struct {
	// texts are the parts of the executable that are mostly text.
	texts [][]byte
	// words stand between spaces in those, and are in lower case.
	words map[string]bool
	// found caches has. searches is how many more texts it may look for.
	found    map[string]bool
	searches int
}

// maxSearches limits the searches for each file of the archive. One takes a few milliseconds.
const maxSearches = 1500

// mapExecutable returns the content of the running executable. Its pages are shared with the process.
func mapExecutable() (data []byte, unmap func(), err error) {
	f, err := os.Open("/proc/self/exe")
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil {
		data, err = unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_PRIVATE)
	}
	return data, func() { _ = unix.Munmap(data) }, err // the process ends soon anyway
}

func newProgram(executable []byte) *program {
	const block = 4 << 10
	p := &program{words: map[string]bool{}, found: map[string]bool{}, searches: maxSearches}
	begin := 0
	for at := 0; at < len(executable); at += block {
		end := min(at+block, len(executable))
		isText := isMostlyText(executable[at:end])
		if at > begin && !isText || isText && end == len(executable) {
			p.texts = append(p.texts, executable[max(0, begin-block):end]) // texts do not end with a block
		}
		if !isText {
			begin = end
		}
	}
	for _, text := range append(p.texts, []byte(shortWords), []byte(kernelWords)) {
		for word := range bytes.SplitSeq(text, []byte(" ")) {
			if word = bytes.TrimRight(word, ".,:;"); isWord(word) {
				p.words[strings.ToLower(string(word))] = true
			}
		}
	}
	return p
}

// isMostlyText tells text from machine code and compressed data, of which less than half is printable.
func isMostlyText(data []byte) bool {
	printable := 0
	for _, c := range data {
		if ' ' <= c && c <= '~' {
			printable++
		}
	}
	return printable*10 >= len(data)*6
}

func isWord(word []byte) bool {
	return 0 < len(word) && len(word) <= 30 && !bytes.ContainsFunc(word, func(c rune) bool { return (c|0x20 < 'a' || c|0x20 > 'z') && c != '-' && c != '_' && c != '\'' })
}

// has reports whether text is a word or an identifier of the program. Tables of digits and letters would
// contain many weak passwords, so an identifier has few digits.
func (p *program) has(text string) bool {
	if len(text) > 0 && (text == strings.ToUpper(text) || text[1:] == strings.ToLower(text[1:])) && p.words[strings.ToLower(text)] {
		return true
	}
	digits := 0
	for _, c := range text {
		if '0' <= c && c <= '9' {
			digits++
		}
	}
	if len(text) < 4 || len(text) > 150 || digits > 3 {
		return false
	}
	found, searched := p.found[text]
	if !searched && p.searches > 0 {
		p.searches--
		for i := 0; i < len(p.texts) && !found; i++ {
			found = bytes.Contains(p.texts[i], []byte(text))
		}
		p.found[text] = found
	}
	return found
}

// hasReason reports whether text consists of the program's words in camel case. It puts some reasons together.
func (p *program) hasReason(text string) bool {
	for rest := text; rest != ""; {
		end := 1 + strings.IndexFunc(rest[1:]+"A", unicode.IsUpper)
		if !unicode.IsUpper(rune(rest[0])) || end < 2 || !p.words[strings.ToLower(rest[:end])] {
			return false
		}
		rest = rest[end:]
	}
	return true
}

// shortWords are too short to be searched for, and do not stand between spaces in the program.
const shortWords = `ok lib pts nat nul`

// kernelWords are in the kernel's messages about faults that matter to a cluster.
const kernelWords = `oom oom-killer oom-kill oom_reaper invoked killed reaped total-vm anon-rss file-rss shmem-rss pgtables oom_score_adj ` +
	`segfault panic oops bug taint tainted trace lockup stall stalls hung blocked rcu watchdog throttled under-voltage undervoltage voltage normalised thermal ` +
	`ext ext-fs xfs btrfs overlayfs remounting remount read-only journal aborted aborting corruption corrupted inode superblock sector blk_update_request ` +
	`mmc mmcblk nvme usb ata scsi i o reset offline medium critical nf_conntrack conntrack dropping neighbour overflow martian promiscuous ` +
	`entered forwarding blocking carrier duplex mbps gbps renamed netdev apparmor selinux denied audit cpu pid uid comm rw ro`
