"""The OCI image. It has no base image and no shell, and building it needs neither root nor a container engine."""

import hashlib
import io
import json
import shutil
import time
from pathlib import Path

import notices
from archive import compressing, write_tar
from common import LICENSE, NAME, SUMMARY, Release, copy, write
from libraries import PRIVATE_DIR, is_on_every_system, loaded_by
from tree import DOC_DIR

USER_ID = 65532
DATA_DIR = f"var/lib/{NAME}"
_CA_BUNDLE = Path("/etc/ssl/certs/ca-certificates.crt")
_TYPE = "application/vnd.oci.image"


def build(release: Release, work: Path, output: Path) -> Path:
    root, layout = work / "root", work / "layout"
    _lay_out(release, root)
    plain, compressed = io.BytesIO(), io.BytesIO()
    write_tar(plain, root, release.timestamp, {DATA_DIR: USER_ID})
    with compressing(compressed) as stream:
        stream.write(plain.getvalue())

    def add(kind: str, content: bytes) -> dict[str, object]:
        write(layout / _blob(content), content)
        return {"mediaType": f"{_TYPE}.{kind}", "digest": _digest(content), "size": len(content)}

    layer, config = compressed.getvalue(), _json(_config(release, _digest(plain.getvalue())))
    manifest = {
        "schemaVersion": 2,
        "mediaType": f"{_TYPE}.manifest.v1+json",
        "config": add("config.v1+json", config),
        "layers": [add("layer.v1.tar+gzip", layer)],
    }
    tag = f"{NAME}:{release.version}"
    entry = add("manifest.v1+json", _json(manifest))
    entry["platform"] = {"os": "linux", "architecture": release.architecture}
    entry["annotations"] = {
        "io.containerd.image.name": f"docker.io/library/{tag}",
        "org.opencontainers.image.ref.name": release.version,
    }
    write(layout / "index.json", _json({"schemaVersion": 2, "manifests": [entry]}))
    write(layout / "oci-layout", _json({"imageLayoutVersion": "1.0.0"}))
    # `docker load` reads this file instead of the index.
    write(layout / "manifest.json", _json([{"Config": _blob(config), "RepoTags": [tag], "Layers": [_blob(layer)]}]))

    artifact = output / f"{NAME}-{release.version}-linux-{release.architecture}.oci.tar"
    with artifact.open("wb") as file:
        write_tar(file, layout, release.timestamp)
    return artifact


def _lay_out(release: Release, root: Path) -> None:
    usr, program = root / "usr", release.tree / "bin" / NAME
    copy(program, usr / "bin" / NAME, 0o755)
    if (release.tree / PRIVATE_DIR).exists():
        shutil.copytree(release.tree / PRIVATE_DIR, usr / PRIVATE_DIR)
    system = [library for library in loaded_by(program) if is_on_every_system(library)]
    # Before version 2.34, glibc loads these to resolve names.
    libc = next(library for library in system if library.name == "libc.so.6")
    system += [*libc.parent.glob("libnss_files.so.2"), *libc.parent.glob("libnss_dns.so.2")]
    system += libc.parent.glob("libresolv.so.2")
    for library in system:
        copy(library, root / library.relative_to("/"), 0o755)
    for name in ["LICENSE-APACHE", "LICENSE-MIT", "THIRD-PARTY-NOTICES"]:
        copy(release.tree / DOC_DIR / name, usr / DOC_DIR / name)
    write(usr / DOC_DIR / "SYSTEM-NOTICES", notices.of_libraries(system))

    copy(_CA_BUNDLE, root / _CA_BUNDLE.relative_to("/"))
    users = f"root:x:0:0::/:/sbin/nologin\n{NAME}:x:{USER_ID}:{USER_ID}::/{DATA_DIR}:/sbin/nologin\n"
    write(root / "etc/passwd", users)
    write(root / "etc/group", f"root:x:0:\n{NAME}:x:{USER_ID}:\n")
    write(root / "etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n")
    for directory, mode in [(DATA_DIR, 0o700), ("tmp", 0o1777), ("dev", 0o755), ("proc", 0o755), ("sys", 0o755)]:
        (root / directory).mkdir(parents=True)
        (root / directory).chmod(mode)


def _config(release: Release, layer_digest: str) -> dict[str, object]:
    labels = {"title": NAME, "description": SUMMARY, "version": release.version, "licenses": LICENSE}
    return {
        "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(release.timestamp)),
        "os": "linux",
        "architecture": release.architecture,
        "rootfs": {"type": "layers", "diff_ids": [layer_digest]},
        "config": {
            "User": f"{USER_ID}:{USER_ID}",
            "Entrypoint": [f"/usr/bin/{NAME}"],
            "Cmd": ["serve"],
            # No RAFT_PROXY_ variables: they would override a mounted configuration, and those of the demo's nodes.
            "Env": ["PATH=/usr/bin"],
            "WorkingDir": f"/{DATA_DIR}",
            "Volumes": {f"/{DATA_DIR}": {}},
            "ExposedPorts": {port: {} for port in ["6400/tcp", "9640/tcp", "16400/tcp", "16400/udp"]},
            "Labels": {f"org.opencontainers.image.{name}": value for name, value in labels.items()},
        },
    }


def _json(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def _blob(content: bytes) -> str:
    return f"blobs/{_digest(content).replace(':', '/')}"
