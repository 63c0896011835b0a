#!/bin/sh
# Installs Skiff. It finds, downloads, verifies and unpacks a release; `skiff install` does the rest.
#
#   curl -fsSL URL/install.sh | sh -s - [OPTION...] [ARGUMENT...]
#   ./install.sh [OPTION...] [ARGUMENT...]     in an unpacked archive, without a network
#
# `install.sh --help` lists the options. Nothing runs before the last line, so an interrupted
# download of this script does nothing.
set -eu

# The release that this script belongs to; `make release` sets these. SUMS has the checksums of its
# files in the format of sha256sum. Archives contain this script, so that only the published one
# has theirs.
VERSION='@VERSION@'
KEY='@KEY@'
SUMS='@SUMS@'
RELEASES='@RELEASES@'

# The free space that a release needs until it is installed, in KiB, and the maximum size of a file
# that is not verified yet, in the 512-byte blocks of ulimit.
NEEDED_KIB=262144
MAX_BLOCKS=524288

usage() {
	cat <<END
Installs Skiff $VERSION, upgrades it, or removes it.

  install.sh [OPTION...] [server|agent] [FLAG...]
  install.sh [OPTION...] migrate k3s [FLAG...]      take over from the k3s on this box

Options:
  --version VERSION   install this version
  --channel CHANNEL   install the newest version of a channel: stable or latest
  --mirror URL        download from this directory, which has the files of one release
  --uninstall         remove Skiff from this box, and its node from the cluster; volumes and
                      backups stay, unless --delete-data is given as well
  --help              show this help

Everything else is passed to \`skiff install\`:
  --server URL --token TOKEN          join a cluster as an agent
  server --server URL --token TOKEN   join a cluster as another server
  --no-start, --no-enable             do not start the service, now or at boot
  --bin-dir DIR                       where to put the executable (default: /usr/local/bin)

Variables with the same meaning: INSTALL_SKIFF_VERSION, _CHANNEL, _MIRROR, _BIN_DIR,
_EXEC (further arguments), and, if set to true, _SKIP_START, _SKIP_ENABLE and
_SKIP_DOWNLOAD (use the installed executable). SKIFF_SERVER, SKIFF_TOKEN and so on are
flags of the service.
END
}

say() { printf '%s\n' "$*"; }
fail() {
	printf 'install.sh: %s\n' "$*" >&2
	exit 1
}
have() { command -v "$1" >/dev/null 2>&1; }

main() {
	version=${INSTALL_SKIFF_VERSION:-} channel=${INSTALL_SKIFF_CHANNEL:-} mirror=${INSTALL_SKIFF_MIRROR:-}
	bin_dir=${INSTALL_SKIFF_BIN_DIR:-} action=install_release
	[ -z "$version" ] || channel=
	check_variables

	if [ -n "${INSTALL_SKIFF_EXEC:-}" ]; then
		# One argument per line. xargs understands quotes, and unlike eval it expands nothing.
		arguments=$(printf '%s\n' "$INSTALL_SKIFF_EXEC" | xargs sh -c 'printf "%s\n" "$@"' sh 2>/dev/null) ||
			fail "INSTALL_SKIFF_EXEC has a quote without its counterpart: $INSTALL_SKIFF_EXEC"
		set -f
		IFS='
'
		# shellcheck disable=SC2086 # a list
		set -- $arguments "$@"
		unset IFS
		set +f
	fi

	left=$#
	while [ "$left" -gt 0 ]; do
		argument=$1
		shift
		left=$((left - 1))
		case $argument in
		--version | --channel | --mirror)
			[ "$left" -gt 0 ] || fail "$argument needs a value; see install.sh --help"
			value=$1
			shift
			left=$((left - 1))
			;;
		--version=* | --channel=* | --mirror=*) value=${argument#*=} ;;
		esac
		case $argument in
		--version | --version=*) version=$value channel= ;;
		--channel | --channel=*) channel=$value version= ;;
		--mirror | --mirror=*) mirror=$value ;;
		--uninstall) action=uninstall ;;
		--help | -h)
			usage
			return
			;;
		*) set -- "$@" "$argument" ;;
		esac
	done

	case $version in
	[0-9]*) version=v$version ;;
	esac

	[ "$(id -u)" = 0 ] || fail "this needs root; run it as root, or with sudo: sudo ./install.sh ..., or ... | sudo sh -s - ..."
	find_arch
	newest=$channel # find_source replaces the channel by its version
	if [ "$action" = uninstall ]; then
		uninstall "$@"
		return
	fi
	if [ "${1:-}" = migrate ]; then
		install_release "$@"
		return
	fi
	set -- install "$@"
	[ -z "$bin_dir" ] || set -- "$@" --bin-dir "$bin_dir"
	[ "${INSTALL_SKIFF_SKIP_START:-}" != true ] || set -- "$@" --no-start
	[ "${INSTALL_SKIFF_SKIP_ENABLE:-}" != true ] || set -- "$@" --no-start --no-enable
	install_release "$@"
}

# check_variables refuses variables that would have no effect, like k3s's: a box that should join a cluster
# would become one of its own.
check_variables() {
	for name in $(env | sed -n 's/^\(K3S_[A-Z0-9_]*\)=.*/\1/p; s/^\(INSTALL_K3S_[A-Z0-9_]*\)=.*/\1/p'); do
		case $name in
		INSTALL_K3S_*) fail "$name is for k3s; use INSTALL_SKIFF_${name#INSTALL_K3S_}, or unset it" ;;
		K3S_URL) fail "$name is for k3s; use SKIFF_SERVER, or unset it" ;;
		*) fail "$name is for k3s; use SKIFF_${name#K3S_}, or unset it" ;;
		esac
	done
	for name in $(env | sed -n 's/^INSTALL_SKIFF_\([A-Z0-9_]*\)=.*/\1/p'); do
		case $name in
		VERSION | CHANNEL | MIRROR | BIN_DIR | EXEC | SKIP_START | SKIP_ENABLE | SKIP_DOWNLOAD) ;;
		*) fail "INSTALL_SKIFF_$name is not supported; install.sh --help lists the variables" ;;
		esac
	done
}

find_arch() {
	machine=$(uname -m)
	case $machine in
	x86_64 | amd64) arch=amd64 ;;
	aarch64 | arm64) arch=arm64 ;;
	armv7* | armv8*) arch=arm ;;
	riscv64) arch=riscv64 ;;
	*) fail "there is no Skiff for this processor ($machine), only for x86-64, 64-bit ARM, 32-bit ARM v7 and riscv64" ;;
	esac
}

install_release() {
	if [ "${INSTALL_SKIFF_SKIP_DOWNLOAD:-}" = true ]; then
		find_installed || fail "INSTALL_SKIFF_SKIP_DOWNLOAD is set, but skiff is not installed; put it into ${bin_dir:-/usr/local/bin}"
		run "$skiff" "$@"
		return
	fi
	archive=skiff-$arch.tar.gz
	if find_beside "skiff-$arch"; then
		protect "skiff-$arch"
		verify "$dir/skiff-$arch"
	elif find_beside "$archive"; then
		make_tmp
		protect "$archive"
		unpack "$dir/$archive"
	else
		have curl || have wget || fail "curl and wget are missing; install one of them"
		make_tmp
		find_source
		download "$source/$archive" "$tmp/$archive"
		unpack "$tmp/$archive"
		rm "$tmp/$archive"
		# With these, skiff install prints the line for the next box.
		export INSTALL_SKIFF_MIRROR="$mirror"
		case $0,$source in
		*.sh,http://*) ;; # on that connection, anybody could replace the script that the user has here as a file
		*) export INSTALL_SKIFF_URL="$source/install.sh" ;;
		esac
	fi
	check_version
	run "$dir/skiff-$arch" "$@"
}

# unpack FILE verifies an archive and unpacks it in the temporary directory.
unpack() {
	verify "$1"
	dir=$tmp/release
	mkdir "$dir"
	tar -xzo -f "$1" -C "$dir" || fail "cannot unpack $1 in $dir"
}

uninstall() {
	find_installed || fail "skiff is not installed: it is not in ${bin_dir:-/usr/local/bin} or the PATH"
	run "$skiff" uninstall --yes "$@"
}

# run runs a command of skiff. The rest of this script can be on its standard input, so a migration asks at the terminal.
run() {
	if [ "$2" = migrate ] && [ -t 1 ] && (: </dev/tty) 2>/dev/null; then
		"$@" </dev/tty
	else
		"$@" </dev/null
	fi
}

# find_installed sets skiff to the installed executable.
find_installed() {
	for skiff in "${bin_dir:-/usr/local/bin}/skiff" "$(command -v skiff || true)"; do
		[ ! -x "$skiff" ] || return 0
	done
	return 1
}

# find_beside NAME sets dir to the directory of this script, if that has a file that the script can
# verify, and no other release was asked for. In a pipe, $0 is the name of the shell.
find_beside() {
	case $0 in
	*/*.sh) dir=${0%/*} ;;
	*.sh) dir=. ;;
	*) return 1 ;;
	esac
	[ -z "$channel$mirror" ] && [ "${version:-$VERSION}" = "$VERSION" ] && [ -f "$0" ] && [ -f "$dir/$1" ] && [ -n "$(checksum "$1")" ]
}

# protect NAME copies a file from dir to the temporary directory, and sets dir to that, if another user owns the
# file than this script. In a directory like /tmp, that user could replace it after it was verified.
protect() {
	[ "$(owner "$dir/$1")" != "$(owner "$0")" ] || return 0
	[ -n "${tmp:-}" ] || make_tmp
	reason=$(limit && cp "$dir/$1" "$tmp/$1" 2>&1) || fail "cannot copy $dir/$1 to $tmp: $reason"
	dir=$tmp
}

# owner FILE prints the number of a file's user.
owner() {
	# shellcheck disable=SC2012 # not every box has stat
	ls -lnd "$1" | {
		read -r _ _ user _
		printf '%s\n' "$user"
	}
}

# find_source sets source to the URL of the directory to download from. RELEASES has a directory for
# each version, and one for the files that name the version of each channel.
find_source() {
	if [ -n "$mirror" ]; then
		source=${mirror%/}
		return
	fi
	case $RELEASES in
	@*@) fail "this install.sh does not know where releases are; run it in an unpacked archive, or pass --mirror URL" ;;
	esac
	if [ -n "$channel" ]; then
		download "$RELEASES/download/channels/$channel" "$tmp/channel"
		version=$(head -c 100 "$tmp/channel")
		case $version in
		*[!0-9A-Za-z.+-]* | '') fail "$RELEASES/download/channels/$channel does not name a version" ;;
		esac
		channel=
	fi
	source=$RELEASES/download/${version:-$VERSION}
}

# make_tmp creates a private directory with enough space where programs may run, and removes it at
# the end.
make_tmp() {
	tmp=
	trap cleanup EXIT
	trap 'exit 129' HUP
	trap 'exit 130' INT
	trap 'exit 143' TERM
	for parent in ${TMPDIR:+"$TMPDIR"} /tmp /var/tmp; do
		tmp=$(mktemp -d "$parent/skiff-install.XXXXXX" 2>/dev/null) || continue
		printf '#!/bin/sh\n' >"$tmp/try" && chmod 700 "$tmp/try" && "$tmp/try" 2>/dev/null && [ "$(free_kib "$tmp")" -ge "$NEEDED_KIB" ] && return
		rm -rf "$tmp"
		tmp=
	done
	fail "$((NEEDED_KIB / 1024)) MiB are needed in ${TMPDIR:+$TMPDIR, }/tmp or /var/tmp, where programs may run; make room, or set TMPDIR to another directory"
}

cleanup() {
	status=$?
	trap - EXIT
	[ -z "$tmp" ] || rm -rf "$tmp"
	exit $status
}

free_kib() {
	# shellcheck disable=SC2046 # its columns
	set -- $(df -Pk "$1" | tail -n 1)
	echo "$4"
}

# download URL FILE downloads a file with curl or wget, and shows the progress on a terminal.
download() {
	say "Downloading $1"
	if [ -t 2 ]; then
		get "$1" "$2" --progress || fail "cannot download $1"
	else
		reason=$(get "$1" "$2" 2>&1) || fail "cannot download $1: $(printf '%s\n' "$reason" | tail -n 1)"
	fi
}

# limit limits the size of the files that this subshell writes.
limit() {
	# A larger file ends with an error instead of a signal.
	trap '' XFSZ
	ulimit -f "$MAX_BLOCKS" 2>/dev/null || true
}

get() (
	limit
	if have curl; then
		if [ "${3:-}" = --progress ]; then show=-#; else show=-sS; fi
		exec curl -gfL "$show" --connect-timeout 30 --speed-limit 1000 --speed-time 60 -o "$2" "$1"
	fi
	show=${3:-}
	set -- -O "$2" "$1"
	# Most boxes have a wget with fewer options than GNU's.
	help=$(wget --help 2>&1)
	case $help in *--tries*) set -- -t 3 "$@" ;; esac
	case $help in *-T*) set -- -T 60 "$@" ;; esac
	case $show,$help in
	--progress,*) ;;
	*--no-verbose*) set -- -nv "$@" ;;
	*) set -- -q "$@" ;;
	esac
	exec wget "$@"
)

# checksum NAME prints the checksum of a file of this release, if the script has it.
checksum() { printf '%s\n' "$SUMS" | sed -n "s/^\([0-9a-f]*\)  $1\$/\1/p"; }

# verify FILE checks a file with the checksums in this script or, if it has none for it, with the
# signature of its release.
verify() {
	name=${1##*/} expected=$(checksum "${1##*/}")
	sum=$(sha256sum "$1") || fail "cannot read $1"
	[ "${sum%% *}" != "$expected" ] || return 0
	case $name in
	*.gz) gzip -t "$1" 2>/dev/null || fail "$name is not a complete archive: the copy was interrupted, or the server sent an error page; try again" ;;
	esac
	if [ -n "$expected" ] && [ -z "$channel" ] && [ "${version:-$VERSION}" = "$VERSION" ]; then
		fail "the checksum of $name is not that of Skiff $VERSION: it was damaged or changed, or is another version, for which you need --version or --channel"
	fi
	download "$source/$name.minisig" "$1.minisig"
	verify_signature "$1" || fail "the signature of $name is wrong: it was damaged or changed; download it from another place"
}

# verify_signature FILE checks FILE.minisig with what is installed.
verify_signature() {
	if have minisign; then
		minisign -V -q -H -P "$KEY" -m "$1" >/dev/null 2>&1
	elif openssl pkeyutl -help 2>&1 | grep -q -e -rawin && openssl dgst -blake2b512 /dev/null >/dev/null 2>&1; then
		verify_with_openssl "$1"
	else
		fail "the signature of Skiff ${version:-${channel:-$VERSION}} cannot be verified here; install minisign or openssl 3, or run $source/install.sh"
	fi
}

# verify_with_openssl checks a signature in minisign's format: the Ed25519 signature of the file's
# BLAKE2b hash, after 2 bytes for the algorithm and 8 for the number of the key.
verify_with_openssl() {
	# The beginning of an Ed25519 key in DER.
	printf '\060\052\060\005\006\003\053\145\160\003\041\000' >"$tmp/key"
	printf '%s\n' "$KEY" | openssl base64 -d -A | tail -c 32 >>"$tmp/key"
	sed -n 2p "$1.minisig" | openssl base64 -d -A >"$tmp/signature"
	[ "$(head -c 2 "$tmp/signature")" = ED ] || return 1
	tail -c +11 "$tmp/signature" >"$tmp/ed25519"
	openssl dgst -blake2b512 -binary "$1" >"$tmp/hash"
	openssl pkeyutl -verify -pubin -keyform DER -inkey "$tmp/key" -rawin -in "$tmp/hash" -sigfile "$tmp/ed25519" >/dev/null 2>&1
}

# check_version checks that the executable runs on this box, and that it has the version that was
# asked for: a mirror could answer with an older release, whose signature is valid.
check_version() {
	got=$(version_of "$dir/skiff-$arch") || fail "cannot run $dir/skiff-$arch: $(printf '%s\n' "$got" | tail -n 1)"
	[ "$got" = "${version:-$got}" ] || fail "$source has Skiff $got, not $version"
	[ -n "$newest" ] || [ "$got" != "${version:-$VERSION}" ] || return 0
	had=
	! find_installed || had=$(version_of "$skiff") || had=
	for known in "$VERSION" "$had"; do
		! older "$got" "$known" || fail "$source has Skiff $got as the newest, but there is $known; to install it nevertheless: --version $got"
	done
}

# version_of FILE prints the version of an executable, or why it does not run.
version_of() {
	text=$("$1" version 2>&1) || {
		printf '%s\n' "$text"
		return 1
	}
	printf '%s\n' "$text" | sed -n 's/^skiff  *//p'
}

# older A B reports whether A is older than B, as semver.org orders them: v0.4.0, v0.5.0-rc.2, v0.5.0-rc.10, v0.5.0.
older() {
	a=${1#v} b=${2#v}
	a=${a%%+*} b=${b%%+*}
	if [ "${a%%-*}" != "${b%%-*}" ]; then
		a=${a%%-*}. b=${b%%-*}.
	else
		case $a,$b in
		*-*,*-*) a=${a#*-}. b=${b#*-}. ;;
		*-*,*) return 0 ;;
		*) return 1 ;;
		esac
	fi
	while [ -n "$a" ] && [ "${a%%.*}" = "${b%%.*}" ]; do
		a=${a#*.} b=${b#*.}
	done
	a=${a%%.*} b=${b%%.*}
	# shellcheck disable=SC3012 # dash, bash and BusyBox have it
	case $a$b in
	"$a" | "$b" | *[!0-9]*) [ "$a" \< "$b" ] ;; # one has ended, or is not a number
	*) [ "$a" -lt "$b" ] ;;
	esac
}

{ main "$@"; }
