"""Usage: archive.py DIRECTORY OUTPUT. Writes a .zip or a .tar.gz whose bytes depend only on the files and on SOURCE_DATE_EPOCH."""
import gzip
import os
import stat
import sys
import tarfile
import time
import zipfile
from pathlib import Path


def write_tar(directory: Path, output: Path, seconds: int) -> None:
    def normalized(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = "root"
        member.mode = 0o755 if member.mode & stat.S_IXUSR else 0o644
        member.mtime = seconds
        return member

    with gzip.GzipFile(output, "wb", compresslevel=6, mtime=seconds) as compressed, tarfile.open(fileobj=compressed, mode="w") as archive:
        archive.add(directory, directory.name, filter=normalized)  # in the order of the names


def write_zip(directory: Path, output: Path, seconds: int) -> None:
    with zipfile.ZipFile(output, "w") as archive:
        for file in sorted(filter(Path.is_file, directory.rglob("*"))):
            member = zipfile.ZipInfo(file.relative_to(directory.parent).as_posix(), max(time.gmtime(seconds)[:6], (1980, 1, 1, 0, 0, 0)))
            member.external_attr = (stat.S_IFREG | (0o755 if file.suffix == ".exe" else 0o644)) << 16
            archive.writestr(member, file.read_bytes(), zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    source, target = map(Path, sys.argv[1:])
    write = write_zip if target.suffix == ".zip" else write_tar
    write(source, target, int(os.environ["SOURCE_DATE_EPOCH"]))
