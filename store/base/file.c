/* File I/O; see file.h. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/fs.h>
#include <xxhash.h>

#include "store/base/check.h"
#include "store/base/file.h"

int file_error(struct err *err, const char *path, int rv)
{
	if (rv == -EBADMSG) {
		err_set(err, ERR_EXIT_CORRUPT, "%s: corrupt", path);
	} else {
		err_set(err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
	}
	return rv;
}

int file_read(int fd, void *buf, size_t n, uint64_t offset)
{
	uint8_t *at = buf;
	ssize_t got;

	while (n > 0) {
		got = pread(fd, at, n, (off_t)offset);
		if (got < 0 && errno == EINTR) {
			continue;
		}
		if (got <= 0) {
			return got == 0 ? -EBADMSG : -errno;
		}
		at += got;
		offset += (uint64_t)got;
		n -= (size_t)got;
	}
	return 0;
}

int file_read_text(const char *path, char *out, size_t size)
{
	struct stat st;
	int rv = 0;
	/* O_NONBLOCK: opening a FIFO would wait for a writer. */
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

	if (fd < 0) {
		return -errno;
	}
	if (fstat(fd, &st) != 0) {
		rv = -errno;
	} else if (!S_ISREG(st.st_mode) || (uint64_t)st.st_size >= size) {
		rv = -EBADMSG;
	} else {
		rv = file_read(fd, out, (size_t)st.st_size, 0);
		out[st.st_size] = '\0';
	}
	if (rv == 0 && strlen(out) != (size_t)st.st_size) {
		rv = -EBADMSG;
	}
	(void)close(fd); /* The file was only read. */
	return rv;
}

size_t file_add_checksum(char *text, size_t size, size_t len)
{
	CHECK(len + FILE_CHECKSUM_LEN < size);
	return len + (size_t)snprintf(text + len, size - len,
				      "checksum = %016" PRIx64 "\n",
				      (uint64_t)XXH3_64bits(text, len));
}

int file_read_checksummed(const char *path, char *out, size_t size)
{
	char stored[FILE_CHECKSUM_LEN + 1];
	int rv = file_read_text(path, out, size);
	size_t len;

	if (rv != 0) {
		return rv;
	}
	if (strlen(out) < FILE_CHECKSUM_LEN) {
		return -EBADMSG;
	}
	len = strlen(out) - FILE_CHECKSUM_LEN;
	memcpy(stored, out + len, sizeof(stored));
	(void)file_add_checksum(out, size, len);
	rv = strcmp(out + len, stored) == 0 ? 0 : -EBADMSG;
	out[len] = '\0';
	return rv;
}

int file_write_all(int fd, const void *buf, size_t n)
{
	for (size_t done = 0; done < n;) {
		const ssize_t len =
			write(fd, (const char *)buf + done, n - done);

		if (len < 0) {
			return -errno;
		}
		done += (size_t)len;
	}
	return 0;
}

int file_write_with(file_pwrite_fn call, int fd, const void *buf, size_t n,
		    uint64_t offset)
{
	const uint8_t *at = buf;
	ssize_t done;

	while (n > 0) {
		done = call(fd, at, n, (off_t)offset);
		if (done < 0 && errno == EINTR) {
			continue;
		}
		if (done <= 0) {
			return done == 0 ? -EIO : -errno;
		}
		at += done;
		offset += (uint64_t)done;
		n -= (size_t)done;
	}
	return 0;
}

int file_write(int fd, const void *buf, size_t n, uint64_t offset)
{
	return file_write_with(pwrite, fd, buf, n, offset);
}

int file_sync_parent(const char *path)
{
	char dir[PATH_MAX];
	char *slash;
	int rv;
	int fd;

	if (snprintf(dir, sizeof(dir), "%s", path) >= (int)sizeof(dir)) {
		return -ENAMETOOLONG;
	}
	slash = strrchr(dir, '/');
	if (slash == NULL) {
		(void)snprintf(dir, sizeof(dir), ".");
	} else {
		slash[slash == dir ? 1 : 0] = '\0';
	}
	fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0) {
		return -errno;
	}
	rv = fsync(fd) == 0 ? 0 : -errno;
	(void)close(fd); /* Nothing was written through it. */
	return rv;
}

void file_disable_cow(int fd)
{
	int flags = 0;

	if (ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
		flags |= FS_NOCOW_FL;
		(void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
	}
}

static int write_new(const char *path, const void *buf, size_t n, bool in_place)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	int rv;

	if (fd < 0) {
		return -errno;
	}
	if (in_place) {
		file_disable_cow(fd);
	}
	rv = file_write(fd, buf, n, 0);
	if (rv == 0 && fsync(fd) != 0) {
		rv = -errno;
	}
	if (close(fd) != 0 && rv == 0) {
		rv = -errno;
	}
	return rv;
}

static int replace(const char *path, const void *buf, size_t n, bool in_place)
{
	char tmp[PATH_MAX];
	int rv;

	if (snprintf(tmp, sizeof(tmp), "%s.tmp", path) >= (int)sizeof(tmp)) {
		return -ENAMETOOLONG;
	}
	rv = write_new(tmp, buf, n, in_place);
	if (rv == 0 && rename(tmp, path) != 0) {
		rv = -errno;
	}
	if (rv != 0) {
		(void)unlink(tmp);
	}
	return rv;
}

int file_replace_unsynced(const char *path, const void *buf, size_t n)
{
	return replace(path, buf, n, false);
}

int file_create_in_place(const char *path, const void *buf, size_t n)
{
	int rv = replace(path, buf, n, true);

	return rv == 0 ? file_sync_parent(path) : rv;
}

int file_replace(const char *path, const void *buf, size_t n)
{
	int rv = file_replace_unsynced(path, buf, n);

	return rv == 0 ? file_sync_parent(path) : rv;
}

/* Gives a new directory mode 0755, whatever the umask, and makes it durable. */
static int set_parent_mode(const char *dir)
{
	struct stat st;

	if (stat(dir, &st) != 0) {
		return -errno;
	}
	/* Keep set-group-ID. This may fail on a file system without modes. */
	(void)chmod(dir, (st.st_mode & S_ISGID) | 0755);
	return file_sync_parent(dir);
}

int file_make_directory(const char *path, mode_t mode, struct err *err)
{
	char part[PATH_MAX];
	char *slash = part;
	int rv;

	(void)snprintf(part, sizeof(part), "%s", path);
	/* Cut trailing slashes, or the directory would count as a parent. */
	for (size_t n = strlen(part); n > 1 && part[n - 1] == '/'; n--) {
		part[n - 1] = '\0';
	}
	while ((slash = strchr(slash + 1, '/')) != NULL) {
		*slash = '\0';
		if (mkdir(part, 0755) == 0) {
			rv = set_parent_mode(part);
			if (rv != 0) {
				return file_error(err, part, rv);
			}
		} else if (errno != EEXIST) {
			return file_error(err, part, -errno);
		}
		*slash = '/';
	}
	if (mkdir(path, mode) == 0) {
		rv = file_sync_parent(part);
		return rv == 0 ? 0 : file_error(err, path, rv);
	}
	return errno == EEXIST ? 0 : file_error(err, path, -errno);
}

DIR *file_opendir_at(int parent, const char *name)
{
	const int fd = openat(parent, name,
			      O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);

	if (fd >= 0 && dir == NULL) {
		(void)close(fd);
	}
	return dir;
}

struct removal {
	file_filter_fn selects;
	char path[PATH_MAX]; /* The current entry. Its size limits the depth. */
};

static int remove_entry(struct removal *r, int parent, const char *name);

static int empty_directory(struct removal *r, DIR *dir)
{
	const size_t len = strlen(r->path);
	const struct dirent *entry;
	int rv;

	for (errno = 0; (entry = readdir(dir)) != NULL; errno = 0) {
		const char *name = entry->d_name;

		if ((size_t)snprintf(r->path + len, PATH_MAX - len, "/%s",
				     name) >= PATH_MAX - len) {
			return -ENAMETOOLONG;
		}
		if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
		    (r->selects != NULL && !r->selects(r->path))) {
			continue;
		}
		rv = remove_entry(r, dirfd(dir), name);
		if (rv != 0) {
			return rv;
		}
	}
	return -errno;
}

static int remove_entry(struct removal *r, int parent, const char *name)
{
	int rv = unlinkat(parent, name, 0) == 0 ? 0 : -errno;
	DIR *dir;

	if (rv != -EISDIR) {
		return rv;
	}
	dir = file_opendir_at(parent, name);
	if (dir == NULL) {
		return -errno;
	}
	rv = empty_directory(r, dir);
	(void)closedir(dir);
	if (rv != 0 || unlinkat(parent, name, AT_REMOVEDIR) == 0) {
		return rv;
	}
	return r->selects != NULL && errno == ENOTEMPTY ? 0 : -errno;
}

int file_remove_at(int parent, const char *name, file_filter_fn selects)
{
	struct removal r = {.selects = selects};

	(void)snprintf(r.path, sizeof(r.path), "%s", name);
	return remove_entry(&r, parent, name);
}

int file_remove_tree(const char *path)
{
	return file_remove_at(AT_FDCWD, path, NULL);
}

struct file_id file_id_of(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? (struct file_id){st.st_dev, st.st_ino}
				    : (struct file_id){0};
}

bool file_is_replaced(const char *path, struct file_id id)
{
	const struct file_id now = file_id_of(path);

	return id.inode != 0 && now.inode != 0 &&
	       (now.device != id.device || now.inode != id.inode);
}
