//go:build ignore

/*
 * container-monitor DIR RUNTIME [ARG...]
 *
 * Runs an OCI runtime that leaves a detached process behind, becomes the parent of that
 * process, and records how it exits. It also keeps the process's pipes and terminal open
 * while skiff is not running. It copies no data, and only wakes up for an exit or a request.
 *
 * A monitor is two processes: the active one, and its parent as a standby. Both are
 * subreapers, and they share their state and their table of files. So if the active one is
 * killed, the standby inherits its children and continues where it stopped.
 *
 * Package runtime/monitor is the other end, and describes the protocol.
 */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* The files that the monitor inherits. Standard input, output and error are the process's. */
enum { STATE = 3, LISTENER, FIRST_CLIENT, KEPT_STDIN, KEPT_STDOUT, KEPT_STDERR };

enum { STARTING, RUNNING, EXITED, FAILED };

enum { ABORT = 'a', CLOSE_STDIN = 'c', KEEP_CONSOLE = 'k' };

/* The exit code of a child that has vanished. */
enum { UNKNOWN = 255 };

/* The state is a mapped file, so that recording an exit needs no space and cannot fail. */
static struct state {
	_Atomic int32_t phase; /* set last */
	int32_t runtime_pid;
	int32_t pid;
	int32_t code;      /* of the runtime if FAILED; negative for an errno */
	int64_t exit_time; /* nanoseconds since 1970 */
	int32_t client, console; /* files, or -1 */
} *state;

static int dev_null, signals;

/* Set from SIGTERM until a client connects: the box is shutting down, and nobody will read the output. */
static int abandoned;

typedef union {
	struct cmsghdr header;
	char space[CMSG_SPACE(sizeof(int))];
} one_file;

/* notify tells the client to read the state. It also sends file, unless that is -1. */
static void notify(int file)
{
	one_file control = { .header = { .cmsg_len = CMSG_LEN(sizeof file), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS } };
	struct msghdr message = { .msg_iov = &(struct iovec){ "", 1 }, .msg_iovlen = 1 };

	if (file >= 0) {
		memcpy(CMSG_DATA(&control.header), &file, sizeof file);
		message.msg_control = &control;
		message.msg_controllen = sizeof control;
	}
	sendmsg(state->client, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
}

/* replace closes the file in slot after it has put another one there. */
static void replace(int32_t *slot, int file)
{
	int old = *slot;

	*slot = file;
	close(old);
}

static void finish(int phase, int code)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	state->exit_time = (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
	if (state->code >= 0) /* an errno says more */
		state->code = code;
	state->phase = phase;
}

/* read_pid returns the content of the runtime's PID file, or 0. */
static int read_pid(void)
{
	char text[16] = "";
	int file = open("pid", O_RDONLY | O_CLOEXEC);
	ssize_t n = read(file, text, sizeof text - 1);

	close(file);
	return n > 0 ? atoi(text) : 0;
}

static void record_exit(int pid, int code)
{
	if (state->phase == RUNNING && pid == state->pid) {
		finish(EXITED, code);
	} else if (state->phase == STARTING && pid == state->runtime_pid) {
		if (code == 0 && (state->pid = read_pid()) > 0)
			state->phase = RUNNING;
		else
			finish(FAILED, code);
	} else {
		return; /* an orphan of a container in the host's PID namespace */
	}
	notify(-1);
}

/*
 * reap records each exit before it reaps the child, so that a kill in between loses nothing.
 * While the runtime runs, other children wait: one of them may turn out to be the process.
 */
static void reap(void)
{
	while (state->phase < EXITED) {
		int only = state->phase == STARTING ? state->runtime_pid : 0;
		siginfo_t child = { 0 };

		if (waitid(only ? P_PID : P_ALL, only, &child, WEXITED | WNOHANG | WNOWAIT) < 0) {
			finish(state->phase == STARTING ? FAILED : EXITED, UNKNOWN);
			return;
		}
		if (child.si_pid == 0)
			return;
		record_exit(child.si_pid, child.si_code == CLD_EXITED ? child.si_status : 128 + child.si_status);
		waitpid(child.si_pid, NULL, 0);
	}
}

/* handle_request returns 0 if there are no more requests. */
static int handle_request(void)
{
	char request;
	one_file control = { 0 };
	struct msghdr message = {
		.msg_iov = &(struct iovec){ &request, 1 }, .msg_iovlen = 1,
		.msg_control = &control, .msg_controllen = sizeof control,
	};
	int child = state->phase == STARTING ? state->runtime_pid : state->pid;
	ssize_t n = recvmsg(state->client, &message, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);

	if (n < 0 && errno == EAGAIN)
		return 0;
	/* A client that exits with unread notifications resets the connection. Its last requests follow the error. */
	if (n < 0 && errno == ECONNRESET)
		return 1;
	if (n <= 0) {
		replace(&state->client, -1);
		return 0;
	}
	if (request == ABORT && state->phase < EXITED && child > 0) {
		kill(child, SIGKILL);
	} else if (request == CLOSE_STDIN) {
		dup3(dev_null, KEPT_STDIN, O_CLOEXEC);
	} else if (request == KEEP_CONSOLE && control.header.cmsg_type == SCM_RIGHTS) {
		int console;

		memcpy(&console, CMSG_DATA(&control.header), sizeof console);
		replace(&state->console, console);
	}
	return 1;
}

static void accept_client(void)
{
	int client = accept4(LISTENER, NULL, NULL, SOCK_CLOEXEC);

	if (client >= 0) {
		abandoned = 0;
		replace(&state->client, client);
		notify(state->console >= 0 ? state->console : KEPT_STDIN);
	}
}

static int has_unread_data(int file)
{
	int bytes = 0;

	/* The kernel passes the output of a terminal on in the background. poll waits for that, and FIONREAD does not. */
	poll(&(struct pollfd){ file, POLLIN, 0 }, 1, 0);
	return ioctl(file, FIONREAD, &bytes) == 0 && bytes > 0;
}

/* discard empties a pipe, so that a process that logs while it stops does not block. */
static void discard(int file)
{
	char data[4096];

	for (int i = 0; i < 256 && has_unread_data(file) && read(file, data, sizeof data) > 0; i++)
		;
}

/* is_needed reports whether there is a process, or output that would be lost with the monitor. */
static int is_needed(void)
{
	if (state->phase < EXITED)
		return 1;
	return state->client < 0 && (has_unread_data(KEPT_STDOUT) || has_unread_data(KEPT_STDERR) || has_unread_data(state->console));
}

static void serve(void)
{
	for (int file = 0; file <= STDERR_FILENO; file++)
		dup2(dev_null, file); /* or the readers would never see the end */
	for (reap(); is_needed(); reap()) {
		struct pollfd files[] = { { state->client, POLLIN, 0 }, { LISTENER, POLLIN, 0 }, { signals, POLLIN, 0 } };
		struct signalfd_siginfo signal;

		poll(files, sizeof files / sizeof *files, abandoned && state->client < 0 ? 10 : -1);
		/* Even if poll has seen none: the client may have sent its last ones just before the next one connected. */
		while (handle_request())
			;
		if (files[1].revents)
			accept_client();
		if (files[2].revents && read(signals, &signal, sizeof signal) > 0 && signal.ssi_signo == SIGTERM)
			abandoned = 1; /* for SIGCHLD, reap looks at the children in any case */
		if (abandoned && state->client < 0) {
			discard(KEPT_STDOUT);
			discard(KEPT_STDERR);
			discard(state->console);
		}
	}
}

static void start_runtime(char **args)
{
	sigset_t none;
	int pid = fork();

	if (pid < 0) {
		finish(FAILED, -errno);
		return;
	}
	/* In both processes, because either may be the first to run, or be killed. */
	state->runtime_pid = pid > 0 ? pid : getpid();
	if (pid > 0)
		return;
	for (int number = 1; number < NSIG; number++)
		signal(number, SIG_DFL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	execv(args[0], args);
	state->code = -errno;
	_exit(127);
}

/* prepare returns 0, or -1 with errno. */
static int prepare(const char *dir)
{
	sigset_t all, handled;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, NULL);
	signal(SIGCHLD, SIG_DFL); /* if it were ignored, the kernel would discard exit codes */
	sigemptyset(&handled);
	sigaddset(&handled, SIGCHLD);
	sigaddset(&handled, SIGTERM);
	for (int file = STATE; file <= KEPT_STDERR; file++)
		fcntl(file, F_SETFD, FD_CLOEXEC);
	if (chdir(dir) < 0 || (signals = signalfd(-1, &handled, SFD_CLOEXEC | SFD_NONBLOCK)) < 0 ||
	    (dev_null = open("/dev/null", O_RDWR | O_CLOEXEC)) < 0 ||
	    (state = mmap(NULL, sizeof *state, PROT_READ | PROT_WRITE, MAP_SHARED, STATE, 0)) == MAP_FAILED)
		return -1;
	state->client = FIRST_CLIENT;
	state->console = -1;
	return 0;
}

/* The first process exits at once, with 0 or an errno, so that skiff has no child to wait for. */
int main(int argc, char **argv)
{
	int pid;

	if (argc < 3)
		return EINVAL;
	if (prepare(argv[1]) < 0 || (pid = fork()) < 0)
		return errno;
	if (pid > 0)
		return 0;
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	pid = syscall(SYS_clone, CLONE_FILES | SIGCHLD, 0, 0, 0, 0);
	if (pid > 0) {
		waitpid(pid, NULL, 0);
	} else { /* without a standby if the clone has failed */
		prctl(PR_SET_CHILD_SUBREAPER, 1);
		start_runtime(argv + 2);
	}
	notify(-1); /* the active process may have been killed before it could */
	serve();
	return 0;
}
