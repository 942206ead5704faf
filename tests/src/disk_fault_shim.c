/* Disk faults for some files of one process. Preloaded, it maps the file that DISK_FAULT_FILE names, which says what
 * happens to the files whose path contains a pattern, which block is unreadable, and whether table files are cold. */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { NONE, FULL, STALLED, SLOW, BAD_BLOCK };

static volatile struct {
    uint32_t fault;
    uint32_t microseconds;
    char pattern[248];
    uint64_t device, inode, offset;
    uint64_t cold_microseconds;
    /* The delayed reads, and the sum of the reads that were in flight when each began. */
    uint64_t cold_reads, cold_overlap;
} *control;

__attribute__((constructor)) static void prepare(void)
{
    const char *path = getenv("DISK_FAULT_FILE");
    int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (file < 0)
        return;
    void *mapped = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped != MAP_FAILED)
        control = mapped;
    close(file);
}

static int path_contains(int file, const char *pattern)
{
    char link[32], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (length < 0)
        return 0;
    path[length] = 0;
    return strstr(path, pattern) != NULL;
}

static int is_affected(int file)
{
    return control && control->fault != NONE && path_contains(file, (const char *)control->pattern);
}

/* Resolving a path costs as much as the read itself, so the answer is kept while the descriptor has the same inode. */
static int is_table(int file)
{
    enum { DESCRIPTORS = 4096 };
    static volatile ino_t tables[DESCRIPTORS];
    struct stat status;
    if (file < 0 || file >= DESCRIPTORS || fstat(file, &status) != 0)
        return path_contains(file, ".sst");
    if (tables[file] != status.st_ino && path_contains(file, ".sst"))
        tables[file] = status.st_ino;
    return tables[file] == status.st_ino;
}

/* Delays a read of a table file, unless it continues or repeats one of this thread's last reads. */
static void seek(int file, size_t count, off64_t at)
{
    enum { STREAMS = 16 };
    static __thread struct { int file; off64_t start, end; } streams[STREAMS];
    static __thread unsigned oldest;
    static uint64_t in_flight;
    if (!control || !control->cold_microseconds)
        return;
    unsigned found = 0;
    while (found < STREAMS && (streams[found].file != file || at < streams[found].start || at > streams[found].end))
        found++;
    if (found == STREAMS) {
        if (!is_table(file))
            return;
        __sync_fetch_and_add(&control->cold_reads, 1);
        __sync_fetch_and_add(&control->cold_overlap, __sync_add_and_fetch(&in_flight, 1));
        usleep(control->cold_microseconds);
        __sync_fetch_and_sub(&in_flight, 1);
        found = oldest++ % STREAMS;
    }
    streams[found].file = file;
    streams[found].start = at;
    streams[found].end = at + count;
}

/* Waits as the fault demands, and returns whether the call fails. */
static int fails(int file, int writes)
{
    if (!is_affected(file))
        return 0;
    while (control->fault == STALLED)
        usleep(5000);
    if (writes && control->fault == SLOW)
        usleep(control->microseconds);
    if (!writes || control->fault != FULL)
        return 0;
    errno = ENOSPC;
    return 1;
}

/* Returns whether a read covers the bad block. A negative offset stands for the position of the file. */
static int is_unreadable(int file, size_t count, off64_t at)
{
    struct stat status;
    if (!control || control->fault != BAD_BLOCK || fstat(file, &status) != 0)
        return 0;
    if (status.st_dev != control->device || status.st_ino != control->inode)
        return 0;
    uint64_t start = at < 0 ? lseek64(file, 0, SEEK_CUR) : at;
    if (control->offset < start || control->offset - start >= count)
        return 0;
    errno = EIO;
    return 1;
}

#define WRAP(result, name, failure, parameters, arguments) \
    result name parameters                                 \
    {                                                      \
        static result(*next) parameters;                   \
        if (!next)                                         \
            next = dlsym(RTLD_NEXT, #name);                \
        return (failure) ? -1 : next arguments;            \
    }
#define WRITE fails(file, 1)
#define READ seek(file, count, at), fails(file, 0) || is_unreadable(file, count, at)

WRAP(ssize_t, write, WRITE, (int file, const void *bytes, size_t count), (file, bytes, count))
WRAP(ssize_t, pwrite, WRITE, (int file, const void *bytes, size_t count, off_t at), (file, bytes, count, at))
WRAP(ssize_t, pwrite64, WRITE, (int file, const void *bytes, size_t count, off64_t at), (file, bytes, count, at))
WRAP(ssize_t, read, is_unreadable(file, count, -1), (int file, void *bytes, size_t count), (file, bytes, count))
WRAP(ssize_t, pread, READ, (int file, void *bytes, size_t count, off_t at), (file, bytes, count, at))
WRAP(ssize_t, pread64, READ, (int file, void *bytes, size_t count, off64_t at), (file, bytes, count, at))
WRAP(int, fsync, fails(file, 0), (int file), (file))
WRAP(int, fdatasync, fails(file, 0), (int file), (file))
