//! Compiles Lua 5.1 with `src/deterministic.h`, through Lua's own hook `LUA_USER_H`.

use std::env;
use std::error::Error;
use std::process::Command;

const HEADER: &str = "-DLUA_USER_H=<deterministic.h>";

fn main() -> Result<(), Box<dyn Error>> {
    // `lua_src` takes compiler flags only from the environment, which safe code can set only for a child process.
    if env::args().len() == 1 {
        let flags = format!("{} {HEADER}", env::var("CFLAGS").unwrap_or_default());
        let mut paths = vec![env::current_dir()?.join("src")];
        paths.extend(env::var_os("CPATH").iter().flat_map(env::split_paths));
        let mut child = Command::new(env::current_exe()?);
        let status =
            child.arg("compile").env("CFLAGS", flags).env("CPATH", env::join_paths(paths)?).status()?;
        return if status.success() { Ok(()) } else { Err("Lua does not compile".into()) };
    }
    let lua = lua_src::Build::new().opt_level("2").debug(false).try_build(lua_src::Lua51)?;
    // Without the header Lua would compile too, and replicas would diverge.
    let archive = std::fs::read(lua.lib_dir().join("liblua5.1.a"))?;
    if !String::from_utf8_lossy(&archive).contains("lua_last_serial") {
        return Err("the C compiler has ignored CFLAGS".into());
    }
    for header in ["deterministic", "interning", "string_hash", "vm_meter"] {
        println!("cargo::rerun-if-changed=src/{header}.h");
    }
    println!("cargo::rustc-link-search=native={}", lua.lib_dir().display());
    // mlua needs these symbols, but follows this crate on the linker's command line.
    lua.libs().iter().for_each(|name| println!("cargo::rustc-link-lib=static:+whole-archive={name}"));
    Ok(())
}
