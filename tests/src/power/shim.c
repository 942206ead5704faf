/* Records every change and sync under $POWER_SHIM_DIR/data in $POWER_SHIM_DIR/power-journal; journal.rs reads it.
 * A call and its record are made under one lock, so the journal has the order of the calls. The file power-control,
 * which control.rs writes, delays syncs and stops the process after a chosen operation. */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

enum kind { CREATE, MKDIR, LINK, RENAME, REMOVE, WRITE, TRUNCATE, SYNC };
static const char *const NAMES[] = {"create", "mkdir", "link", "rename", "remove", "write", "truncate", "sync"};

static volatile struct {
    uint32_t sync_microseconds, hangs, ignores_syncs, countdown;
    char first[256], counted[256];
} *control;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static const char *root;
static int journal;

#define NEXT(name) ({ static __typeof__(&name) next; next ? next : (next = dlsym(RTLD_NEXT, #name)); })

__attribute__((constructor)) static void prepare(void)
{
    root = getenv("POWER_SHIM_DIR");
    int directory = openat(AT_FDCWD, root, O_RDONLY);
    int file = openat(directory, "power-control", O_RDWR);
    journal = openat(directory, "power-journal", O_WRONLY | O_APPEND | O_CLOEXEC);
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (journal < 0 || control == MAP_FAILED)
        abort();
    close(file);
    close(directory);
}

/* The path relative to the root, or NULL if it is not tracked. */
static const char *tracked(const char *path)
{
    if (!control || strncmp(path, root, strlen(root)))
        return NULL;
    path += strlen(root);
    return !*path ? path : strncmp(path, "/data", 5) ? NULL : path + 1;
}

static const char *tracked_file(int file, char path[PATH_MAX])
{
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, PATH_MAX - 1);
    path[length < 0 ? 0 : length] = 0;
    return tracked(path);
}

static uint64_t inode_at(int file, const char *path)
{
    struct stat status;
    return fstatat(file, path, &status, AT_EMPTY_PATH) ? 0 : status.st_ino;
}

static void count_down(enum kind kind, const char *path, uint64_t number)
{
    char text[PATH_MAX + 64];
    snprintf(text, sizeof text, "%s %s %llu", NAMES[kind], path, (unsigned long long)number);
    if (fnmatch((const char *)(control->first[0] ? control->first : control->counted), text, FNM_EXTMATCH))
        return;
    control->first[0] = 0;
    if (--control->countdown == 0)
        raise(SIGSTOP);
}

static void record(enum kind kind, const char *path, uint64_t inode, uint64_t number, const void *data, size_t count)
{
    if (kind == SYNC && control->ignores_syncs)
        return;
    uint64_t head[] = {kind, inode, number, strlen(path), count};
    struct iovec parts[] = {{head, sizeof head}, {(void *)path, head[3]}, {(void *)data, count}};
    if (writev(journal, parts, 3) != sizeof head + head[3] + count)
        abort();
    if (control->countdown)
        count_down(kind, path, number);
}

/* Returns the result of a call. If `name` is tracked and the call succeeds, records it first. */
#define RECORDED(name, call, recording)  \
    if (!(name))                         \
        return call;                     \
    pthread_mutex_lock(&lock);           \
    __typeof__(call) result = call;      \
    if (result >= 0)                     \
        recording;                       \
    pthread_mutex_unlock(&lock);         \
    return result

static void wait_for_disk(void)
{
    while (control->hangs)
        usleep(1000);
    if (control->sync_microseconds)
        usleep(control->sync_microseconds);
}

/* A sync covers only what was recorded before it began. The journal decides what survives, so none reaches the disk. */
int fsync(int file)
{
    char path[PATH_MAX];
    const char *name = tracked_file(file, path);
    if (!name)
        return NEXT(fsync)(file);
    off_t covered = lseek(journal, 0, SEEK_END);
    wait_for_disk();
    RECORDED(name, 0, record(SYNC, name, inode_at(file, ""), covered, NULL, 0));
}

int fdatasync(int file)
{
    return fsync(file);
}

static ssize_t write_unsynced(int file, const char *name, const void *bytes, size_t count, off_t at)
{
    RECORDED(name, at < 0 ? NEXT(write)(file, bytes, count) : NEXT(pwrite)(file, bytes, count, at),
             record(WRITE, name, inode_at(file, ""), at < 0 ? lseek(file, 0, SEEK_CUR) - result : at, bytes, result));
}

/* An O_DSYNC write is two operations, so that a cut can tear it. */
ssize_t pwrite(int file, const void *bytes, size_t count, off_t at)
{
    char path[PATH_MAX];
    const char *name = tracked_file(file, path);
    ssize_t written = write_unsynced(file, name, bytes, count, at);
    if (name && written >= 0 && fcntl(file, F_GETFL) & O_DSYNC)
        fsync(file);
    return written;
}

ssize_t write(int file, const void *bytes, size_t count)
{
    return pwrite(file, bytes, count, -1);
}

/* Copies inside the kernel cannot be recorded. Their callers fall back to `write`. */
ssize_t copy_file_range(int from, off64_t *from_at, int to, off64_t *to_at, size_t count, unsigned flags)
{
    errno = ENOSYS;
    return -1;
}

ssize_t sendfile64(int to, int from, off64_t *from_at, size_t count)
{
    errno = ENOSYS;
    return -1;
}

int ftruncate(int file, off_t length)
{
    char path[PATH_MAX];
    const char *name = tracked_file(file, path);
    RECORDED(name, NEXT(ftruncate)(file, length), record(TRUNCATE, name, inode_at(file, ""), length, NULL, 0));
}

int open(const char *path, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    int mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, int) : 0;
    va_end(arguments);
    const char *name = tracked(path);
    int is_new = name && flags & O_CREAT && access(path, F_OK);
    RECORDED(name && (is_new || flags & O_TRUNC), openat(AT_FDCWD, path, flags, mode),
             record(is_new ? CREATE : TRUNCATE, name, inode_at(result, ""), 0, NULL, 0));
}

int open64(const char *, int, ...) __attribute__((alias("open")));
ssize_t pwrite64(int, const void *, size_t, off64_t) __attribute__((alias("pwrite")));
int ftruncate64(int, off64_t) __attribute__((alias("ftruncate")));

int mkdir(const char *path, mode_t mode)
{
    const char *name = tracked(path);
    RECORDED(name, NEXT(mkdir)(path, mode), record(MKDIR, name, inode_at(AT_FDCWD, path), 0, NULL, 0));
}

int rename(const char *from, const char *to)
{
    const char *old = tracked(from), *name = tracked(to);
    RECORDED(old && name, NEXT(rename)(from, to), record(RENAME, name, 0, 0, old, strlen(old)));
}

int linkat(int from_directory, const char *from, int to_directory, const char *to, int flags)
{
    const char *name = tracked(to);
    RECORDED(name, NEXT(linkat)(from_directory, from, to_directory, to, flags),
             record(LINK, name, inode_at(AT_FDCWD, to), 0, NULL, 0));
}

int link(const char *from, const char *to)
{
    return linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}

int unlinkat(int directory, const char *path, int flags)
{
    char parent[PATH_MAX], joined[2 * PATH_MAX];
    const char *name = tracked(path);
    if (*path != '/' && tracked_file(directory, parent)) {
        snprintf(joined, sizeof joined, "%s/%s", parent, path);
        name = tracked(joined);
    }
    RECORDED(name, NEXT(unlinkat)(directory, path, flags), record(REMOVE, name, 0, 0, NULL, 0));
}

int unlink(const char *path)
{
    return unlinkat(AT_FDCWD, path, 0);
}

int rmdir(const char *path)
{
    return unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}
