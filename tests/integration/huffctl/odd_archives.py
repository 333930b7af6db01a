"""Imports archives whose headers libarchive alone would misread.

Usage: odd_archives.py CASE DIR      CASE: the name of a function below
"""

import grp
import io
import os
import pwd
import stat
import subprocess
import sys
import tarfile

TAG = "\U000e0041"  # iconv drops it without an error.
ACL = "user::rwx,user:1234:rwx,group::rwx,mask::rwx,other::rwx"


def member(name, **fields):
    info = tarfile.TarInfo(name)
    for key, value in fields.items():
        setattr(info, key, value)
    return info


def archive(*members, **options):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w", **options) as tar:
        for info in members:
            tar.addfile(info, io.BytesIO(b"x" * info.size))
    return data.getvalue()


def run_import(data):
    return subprocess.run([os.environ["HUFFCTL"], "import", "-", os.getcwd()],
                          input=data, capture_output=True)


def imports(data):
    result = run_import(data)
    assert result.returncode == 0, result


def refuses(data, reason):
    result = run_import(data)
    assert result.returncode == 1 and reason in result.stderr, result
    assert not os.listdir()


def owner_of(name):
    st = os.lstat(name)
    return st.st_uid, st.st_gid


def known_owners():
    user, group = pwd.getpwuid(1), grp.getgrgid(2)
    for layout in tarfile.GNU_FORMAT, tarfile.PAX_FORMAT:
        imports(archive(member(f"a{layout}", uid=4001, gid=4002, uname=user.pw_name,
                               gname=group.gr_name), format=layout))
        assert owner_of(f"a{layout}") == (1, 2)


def unknown_owners():
    imports(archive(member("a", uname="root", gname="root"),
                    member("b", uid=4001, gid=4002),
                    member("c", uid=4003, gid=4004, uname="root" + TAG, gname="no such group")))
    assert [owner_of(name) for name in "abc"] == [(0, 0), (4001, 4002), (4003, 4004)]


def names():
    imports(archive(member("a", size=1), member("a" + TAG, size=2),
                    member("hard", type=tarfile.LNKTYPE, linkname="a" + TAG),
                    member("soft", type=tarfile.SYMTYPE, linkname="a" + TAG)))
    assert sorted(os.listdir()) == ["a", "a" + TAG, "hard", "soft"]
    assert os.path.getsize("hard") == os.path.getsize("soft") == 2


def zero_in_name():
    refuses(archive(member("a", size=1), member("b", pax_headers={"path": "a\0b"})), b"zero byte")


def special_bits():
    acl = {"SCHILY.acl.access": ACL}
    imports(archive(member("d", type=tarfile.DIRTYPE, mode=0o1777, pax_headers=acl),
                    member("f", mode=0o6777, pax_headers=acl)))
    assert [stat.S_IMODE(os.stat(name).st_mode) for name in "df"] == [0o1777, 0o6777]


def other_acls():
    """Only an access ACL overrides the permissions in the header."""
    default = {"SCHILY.acl.default": ACL}
    nfs4 = {"SCHILY.acl.ace": "owner@:rw-p--aARWcCos:-------:allow"}
    access = {"SCHILY.acl.access": "user::rw-,group::r--,other::---"}
    imports(archive(member("d", type=tarfile.DIRTYPE, mode=0o2775, pax_headers=default),
                    member("f", mode=0o644, pax_headers=nfs4),
                    member("g", mode=0o666, pax_headers=access)))
    assert [stat.S_IMODE(os.stat(name).st_mode) for name in "dfg"] == [0o2775, 0o644, 0o640]


def long_attribute():
    """Whether libarchive takes this name depends on its version."""
    name = "user." + "a" * 200
    data = archive(member("\xe9", pax_headers={"SCHILY.xattr." + name: "value"}))
    if run_import(data).returncode == 0:
        assert os.getxattr("\xe9", name) == b"value"
    else:
        refuses(data, b"not a complete")


def global_attributes():
    for key, value in ("uid", "4001"), ("gname", "root"), ("mtime", "1"), ("SCHILY.xattr.user.a", "1"):
        refuses(archive(member("a"), pax_headers={key: value}), b"global pax header")


def global_comment():
    imports(archive(member("a"), pax_headers={"comment": "as from git archive"}))
    assert os.listdir() == ["a"]


def without_members():
    commit = archive(pax_headers={"comment": "as from git archive"})
    label = archive(member("label", type=b"V"), format=tarfile.GNU_FORMAT)
    refuses(commit[:3 * tarfile.BLOCKSIZE], b"its end is missing")
    name = archive(member("a" + TAG))[:2 * tarfile.BLOCKSIZE]
    refuses(name + archive(), b"not a complete")
    imports(commit)
    imports(label)
    assert not os.listdir()
    imports(archive(member("a")) + commit + label + archive(member("b")))
    assert sorted(os.listdir()) == ["a", "b"]


def concatenated():
    imports(archive(member("a", size=70000)) + bytes(20 << 20) + archive(member("b")))
    assert sorted(os.listdir()) == ["a", "b"]


def malformed():
    data = archive(member("a", pax_headers={"comment": "1"}))
    for record in b"99 comment=1\n", b"00 comment=1\n", b"13 comment 1\n", b"11 comment=1\n":
        refuses(data.replace(b"13 comment=1\n", record), b"not a complete")
    refuses(archive(member("a", pax_headers={"comment": "1" * (2 << 20)})), b"not a complete")


if __name__ == "__main__":
    os.mkdir(sys.argv[2])
    os.chdir(sys.argv[2])
    globals()[sys.argv[1]]()
