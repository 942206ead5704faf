#!/usr/bin/env bash
# Installs what is missing on a Debian or Ubuntu machine that has a Rust toolchain and a C compiler.
#   install-deps.sh build    libclang, for RocksDB's bindings
#   install-deps.sh kubernetes  also what runs pods as processes: bubblewrap, ip, openssl, Python, redis-cli
#   install-deps.sh test     also redis-server, redis-cli, Python and cargo-nextest
#   install-deps.sh test-all also curl, openssl, dnsmasq, ip and tc, Python, Node.js 26, HAProxy, Sidekiq, Predis,
#                            Prometheus and the linters
#   install-deps.sh bench    also the peers of the benchmark: etcd
#   install-deps.sh build-dist  also redis-benchmark, which trains the profile
#   install-deps.sh install, dist, dist-test    what the make target of that name needs, apart from the build
#   install-deps.sh console  Chromium, for the console's test
# Does nothing, and needs no network and no root, where everything is there.
set -euo pipefail

what=${1:-build}
packages=()
# An ordinary user's PATH lacks ldconfig and tc.
PATH=$PATH:/usr/sbin:/sbin

need_command() { command -v "$1" >/dev/null 2>&1 || packages+=("$2"); }

need_redis() {
    need_command redis-server redis-server
    need_command redis-cli redis-tools
}

# Debian's and Ubuntu's are too old. The Makefile puts this directory on the PATH.
need_node() {
    node --eval 'process.exit(Number(parseInt(process.versions.node) < 26))' 2>/dev/null ||
        "$(dirname "$0")/conda-install" "$HOME/.cache/kiwi-raft/nodejs" 'nodejs>=26'
}

need_libclang() {
    ldconfig -p | grep 'libclang[-.0-9]*\.so' >/dev/null && return
    compgen -G '/usr/lib/llvm-*/lib/libclang[-.][s0-9]*' >/dev/null && return
    packages+=(libclang-dev)
}

need_command c++ g++
need_libclang
case $what in
    build) ;;
    build-dist) need_command redis-benchmark redis-tools ;;
    install | dist)
        need_command python3 python3
        need_command patchelf patchelf
        if [ "$what" = dist ]; then
            need_command dpkg-shlibdeps dpkg-dev
            [ -e /etc/ssl/certs/ca-certificates.crt ] || packages+=(ca-certificates)
        fi
        ;;
    dist-test)
        need_command redis-cli redis-tools
        need_command ip iproute2
        need_command man man-db
        need_command pkg-config pkg-config
        need_command skopeo skopeo
        need_command umoci umoci
        need_command systemd-analyze systemd
        python3 -c 'import venv, ensurepip' 2>/dev/null || packages+=(python3-venv)
        ;;
    console) need_command chromium chromium ;;
    test)
        need_redis
        need_command python3 python3
        ;;
    test-all | bench)
        need_redis
        need_command tc iproute2
        need_command curl curl
        need_command bzip2 bzip2
        need_command openssl openssl
        [ -x /usr/sbin/dnsmasq ] || packages+=(dnsmasq-base)
        python3 -c 'import venv, ensurepip' 2>/dev/null || packages+=(python3-venv)
        need_node
        [ -x /usr/sbin/haproxy ] || packages+=(haproxy)
        ruby -e 'gem "sidekiq"' 2>/dev/null || packages+=(ruby-sidekiq)
        ruby -e 'gem "redis"' 2>/dev/null || packages+=(ruby-redis)
        php -r 'require "Predis/Autoloader.php";' >/dev/null 2>&1 || packages+=(php-cli php-predis)
        need_command prometheus prometheus
        need_command rubocop rubocop
        need_command shellcheck shellcheck
        ;;
    kubernetes)
        need_command bwrap bubblewrap
        need_command ip iproute2
        need_command openssl openssl
        need_command python3 python3
        need_command redis-cli redis-tools
        ;;
    *)
        echo "install-deps.sh: unknown part '$what'" >&2
        exit 64
        ;;
esac
if [ "$what" = bench ]; then
    need_command etcd etcd-server
fi

command -v cargo >/dev/null 2>&1 || {
    echo "install-deps.sh: no cargo; install a Rust toolchain first (https://rustup.rs)" >&2
    exit 1
}
if [[ $what = test* ]] && ! cargo nextest --version >/dev/null 2>&1; then
    # The Makefile puts this directory on the PATH.
    prefix=$HOME/.cache/kiwi-raft/nextest
    "$(dirname "$0")/conda-install" "$prefix" cargo-nextest || {
        echo "Compiling cargo-nextest into $prefix" >&2
        CARGO_PROFILE_DEV_DEBUG=0 cargo install --locked --debug --root "$prefix" cargo-nextest@0.9.143
    }
fi
[ ${#packages[@]} -eq 0 ] && exit 0

sudo=()
if [ "$(id -u)" -ne 0 ]; then
    sudo=(sudo)
fi
echo "Installing with apt-get: ${packages[*]}" >&2
"${sudo[@]}" apt-get update -qq
"${sudo[@]}" env DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y -qq --no-install-recommends "${packages[@]}"
