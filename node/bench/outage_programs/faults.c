// Injects faults into a node by LD_PRELOAD. The benchmark switches them on in the file that $FAULT_SWITCHES names.

#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

// The file has one byte for the connections to each port. Its first two bytes have other meanings.
enum { DISK = 0, HAD_EFFECT = 1, SWITCHES = 65536 };
enum { HANGS = 1, LOSES_REQUESTS = 2, LOSES_ANSWERS = 3 };

static volatile unsigned char *switches;

__attribute__((constructor)) static void map_switches(void) {
    int file = open(getenv("FAULT_SWITCHES"), O_RDWR);
    switches = mmap(NULL, SWITCHES, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (switches == MAP_FAILED) abort();
    close(file);
}

static int is_on(int index, int fault) {
    if (switches[index] != fault) return 0;
    switches[HAD_EFFECT] = 1;
    return 1;
}

static int connection_has(int file, int fault) {
    struct sockaddr_in peer;
    socklen_t size = sizeof peer;
    if (getpeername(file, (struct sockaddr *)&peer, &size) != 0 || peer.sin_family != AF_INET) return 0;
    return is_on(ntohs(peer.sin_port), fault);
}

static ssize_t total_size(const struct iovec *parts, size_t count) {
    return count == 0 ? 0 : parts->iov_len + total_size(parts + 1, count - 1);
}

ssize_t send(int file, const void *data, size_t size, int flags) {
    if (connection_has(file, LOSES_REQUESTS)) return size;
    return sendto(file, data, size, flags, NULL, 0);
}

ssize_t sendmsg(int file, const struct msghdr *message, int flags) {
    if (connection_has(file, LOSES_REQUESTS)) return total_size(message->msg_iov, message->msg_iovlen);
    return syscall(SYS_sendmsg, file, message, flags);
}

ssize_t writev(int file, const struct iovec *parts, int count) {
    if (connection_has(file, LOSES_REQUESTS)) return total_size(parts, count);
    return syscall(SYS_writev, file, parts, count);
}

ssize_t recv(int file, void *data, size_t size, int flags) {
    for (;;) {
        ssize_t received = recvfrom(file, data, size, flags, NULL, NULL);
        if (received <= 0 || !connection_has(file, LOSES_ANSWERS)) return received;
    }
}

// The log syncs without libc, so its writes hang instead.
ssize_t pwrite64(int file, const void *data, size_t size, off64_t offset) {
    while (is_on(DISK, HANGS)) pause();
    return syscall(SYS_pwrite64, file, data, size, offset);
}

int fsync(int file) {
    while (is_on(DISK, HANGS)) pause();
    return syscall(SYS_fsync, file);
}
