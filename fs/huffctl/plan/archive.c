/*
 * Reads a tar archive into a source. No name of the archive reaches a system
 * call here. Of several members with one name, the last one counts.
 *
 * This relies on the C locale. In one with UTF-8, libarchive would normalise
 * names.
 */
#include <ctype.h>
#include <errno.h>
#include <linux/posix_acl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <archive.h>
#include <archive_entry.h>

#include "fs/huffctl/plan/admit.h"
#include "fs/huffctl/plan/source.h"
#include "store/base/check.h"

enum { END_MARK_BYTES = 1024 };

struct reader {
	struct source *source;
	struct archive *archive;
	int fd;
	/* The number of zero bytes that end the input so far. */
	uint64_t zeros;
	char buf[64 * 1024];
};

static la_ssize_t read_cb(struct archive *archive, void *ctx, const void **buf)
{
	struct reader *r = ctx;
	const ssize_t n = read(r->fd, r->buf, sizeof(r->buf));
	ssize_t end = n;

	if (n < 0) {
		archive_set_error(archive, errno, "%s", strerror(errno));
		return n;
	}
	while (end > 0 && r->buf[end - 1] == '\0') {
		end--;
	}
	if (end != 0) {
		r->zeros = 0;
	}
	r->zeros += (uint64_t)(n - end);
	*buf = r->buf;
	return n;
}

static int fail(struct reader *r, const char *why)
{
	return FAIL_WITH(
		-EINVAL, r->source->err, ERR_EXIT_FAILURE,
		"standard input is not a complete, uncompressed tar archive: %s",
		why != NULL ? why : "it is malformed");
}

/* Like tar(1), takes an absolute name as a relative one. */
static int to_path(struct reader *r, const char *member, char out[PATH_MAX])
{
	char *copy = check_strdup(member);
	char *rest = copy;
	int rv = 0;

	(void)snprintf(out, PATH_MAX, "%s", r->source->dir);
	while (rv == 0 && rest != NULL) {
		const char *name = strsep(&rest, "/");

		if (strcmp(name, "..") == 0) {
			rv = source_fail(r->source, member,
					 "a member's name may not contain ..");
		} else if (name[0] != '\0' && strcmp(name, ".") != 0) {
			rv = source_join(r->source, out, name);
		}
	}
	free(copy);
	return rv;
}

static int read_contents(struct reader *r, uint64_t size,
			 struct source_file *file)
{
	struct spool *spool = &r->source->spool;
	struct spool_range *value = &file->value;
	int rv = spool_reserve(spool, size, value);

	file->hole_bytes = size;
	while (rv == 0) {
		const void *buf;
		la_int64_t at;
		size_t len;
		int status =
			archive_read_data_block(r->archive, &buf, &len, &at);

		if (status == ARCHIVE_EOF) {
			return 0;
		}
		if (status != ARCHIVE_OK || (uint64_t)at > size ||
		    len > size - (uint64_t)at) {
			return fail(r, archive_error_string(r->archive));
		}
		rv = admit_write(r->source, len);
		if (rv != 0) {
			return rv;
		}
		file->hole_bytes -= MIN(len, file->hole_bytes);
		rv = spool_write(spool->fd, buf,
				 (struct spool_range){
					 value->offset + (uint64_t)at, len});
	}
	return spool_explain(rv, r->source->err);
}

/*
 * Decodes %XX in the name of an extended attribute. libarchive does that only
 * for its own format of attributes, not for GNU tar's. Owns: the caller frees
 * the result.
 */
static char *decode_name(const char *name)
{
	char *out = check_calloc(1, strlen(name) + 1);

	for (char *to = out; *name != '\0'; name++, to++) {
		*to = *name;
		if (name[0] == '%' && isxdigit((unsigned char)name[1]) &&
		    isxdigit((unsigned char)name[2]) &&
		    strncmp(name, "%00", 3) != 0) {
			*to = (char)strtol((char[]){name[1], name[2], '\0'},
					   NULL, 16);
			name += 2;
		}
	}
	return out;
}

static int read_xattrs(struct reader *r, struct archive_entry *entry,
		       struct source_file *file)
{
	char *decoded = NULL;
	const void *value;
	const char *name;
	size_t len;
	int rv = 0;

	(void)archive_entry_xattr_reset(entry);
	while (rv == 0 && archive_entry_xattr_next(entry, &name, &value,
						   &len) == ARCHIVE_OK) {
		/*
		 * bsdtar writes each attribute in both its own and GNU tar's
		 * format. libarchive returns the decoded name second, so skip
		 * that one.
		 */
		const bool is_repeated =
			decoded != NULL && strcmp(decoded, name) == 0;

		free(decoded);
		decoded = is_repeated ? NULL : decode_name(name);
		if (decoded != NULL) {
			rv = source_add_xattr(r->source, file, decoded, value,
					      len);
		}
	}
	free(decoded);
	return rv;
}

static void read_acl(struct archive_entry *entry, struct source_file *file)
{
	static const int tags[] = {
		[ACL_USER] = ARCHIVE_ENTRY_ACL_USER,
		[ACL_GROUP_OBJ] = ARCHIVE_ENTRY_ACL_GROUP_OBJ,
		[ACL_GROUP] = ARCHIVE_ENTRY_ACL_GROUP,
		[ACL_MASK] = ARCHIVE_ENTRY_ACL_MASK,
	};
	const int wanted = ARCHIVE_ENTRY_ACL_TYPE_ACCESS;
	const char *name;
	int permissions;
	int type;
	int tag;
	int id;

	(void)archive_entry_acl_reset(entry, wanted);
	while (archive_entry_acl_next(entry, wanted, &type, &permissions, &tag,
				      &id, &name) == ARCHIVE_OK) {
		for (unsigned i = 0; i < ARRAY_SIZE(tags); i++) {
			if (tags[i] == tag) {
				source_apply_acl(file, i,
						 (unsigned)permissions);
			}
		}
	}
}

static int read_file(struct reader *r, struct archive_entry *entry,
		     struct source_file *file)
{
	const struct stat *st = archive_entry_stat(entry);
	const char *target = archive_entry_symlink(entry);
	int rv;

	CHECK(st != NULL);
	if (st->st_uid != archive_entry_uid(entry) ||
	    st->st_gid != archive_entry_gid(entry)) {
		return fail(r, "an owner or a group is out of range");
	}
	file->attr = source_attributes_of(st);
	read_acl(entry, file);
	rv = read_xattrs(r, entry, file);
	if (rv == 0 && S_ISREG(st->st_mode)) {
		return read_contents(r, (uint64_t)st->st_size, file);
	}
	if (rv != 0 || !S_ISLNK(st->st_mode) || target == NULL) {
		return rv;
	}
	rv = spool_append(&r->source->spool, target, strlen(target),
			  &file->value);
	return rv == 0 ? 0 : spool_explain(rv, r->source->err);
}

static int add_link(struct reader *r, const char *path, const char *member)
{
	const struct source_name *name;
	char other[PATH_MAX];
	int rv = to_path(r, member, other);

	if (rv != 0) {
		return rv;
	}
	name = source_find(r->source, other);
	if (name == NULL || name->file == NULL ||
	    S_ISDIR(name->file->attr.mode)) {
		return source_fail(r->source, path,
				   "a hard link must lead to an earlier file "
				   "of the archive");
	}
	return source_add(r->source, path, name->file);
}

static int read_member(struct reader *r, struct archive_entry *entry)
{
	const char *member = archive_entry_pathname(entry);
	struct source_file *file;
	char path[PATH_MAX];
	int rv = member == NULL ? fail(r, NULL) : to_path(r, member, path);

	if (rv != 0) {
		return rv;
	}
	if (archive_entry_hardlink(entry) != NULL) {
		return add_link(r, path, archive_entry_hardlink(entry));
	}
	file = source_allocate(r->source, sizeof(*file));
	rv = source_add(r->source, path, file);
	if (rv == 0 && archive_entry_filetype(entry) == AE_IFREG) {
		rv = admit_file(r->source, path,
				(uint64_t)archive_entry_size(entry));
	}
	return rv != 0 ? rv : read_file(r, entry, file);
}

static int read_members(struct reader *r)
{
	struct archive *archive = r->archive;
	struct archive_entry *entry;
	int status;
	int rv = 0;

	while (rv == 0 && (status = archive_read_next_header(
				   archive, &entry)) != ARCHIVE_EOF) {
		/* With EILSEQ, libarchive has left a name unconverted. */
		const bool is_raw_name = status == ARCHIVE_WARN &&
					 archive_errno(archive) == EILSEQ;

		if (status != ARCHIVE_OK && !is_raw_name) {
			return fail(r, archive_error_string(archive));
		}
		rv = read_member(r, entry);
	}
	/*
	 * Require the end mark: libarchive also accepts an archive that is cut
	 * off between two members.
	 */
	if (rv == 0 && (r->zeros < END_MARK_BYTES ||
			archive_filter_bytes(archive, 0) -
					archive_read_header_position(archive) <
				END_MARK_BYTES)) {
		return fail(r, "its end is missing");
	}
	return rv;
}

int source_read_archive(struct source *source, int fd)
{
	/*
	 * Read on after an end mark, or the members of a concatenated archive
	 * would count as missing from the source.
	 */
	static const char options[] = "read_concatenated_archives";
	struct reader r = {
		.source = source, .archive = archive_read_new(), .fd = fd};
	int rv;

	CHECK(r.archive != NULL);
	if (archive_read_support_format_tar(r.archive) != ARCHIVE_OK ||
	    archive_read_set_options(r.archive, options) != ARCHIVE_OK ||
	    archive_read_open(r.archive, &r, NULL, read_cb, NULL) !=
		    ARCHIVE_OK) {
		rv = fail(&r, archive_error_string(r.archive));
	} else {
		rv = read_members(&r);
	}
	(void)archive_read_free(r.archive);
	return rv;
}
