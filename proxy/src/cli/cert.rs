//! `raft-proxy cert`: creates a private CA and certificates, for clusters without a public key infrastructure.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{ArgAction, ArgMatches, Command, value_parser};
use tls::issue::{Authority, Issued};

use super::failure::Failure;
use super::flags::{operand, option};
use super::private;

/// The CA's common name.
const NAME: &str = "raft-proxy";
/// The stem of the CA's file names.
pub(super) const AUTHORITY: &str = "ca";
/// The default name of the client certificate.
const CLIENT: &str = "client";

/// The command and its arguments.
pub(super) fn command() -> Command {
    let dir = operand("dir", "DIR", "The output directory; an existing CA in it signs the new certificates");
    let node =
        "A node's host names and addresses, and its id unless cluster.size assigns it; may be repeated";
    let client = "A client's name; may be repeated. By default, `client` is created if it is missing";
    Command::new("cert")
        .about("Create TLS certificates: a CA, one for each node, and one for clients")
        .arg(dir.value_parser(value_parser!(PathBuf)))
        .arg(option("node", "[ID=]HOST[,HOST]", node).action(ArgAction::Append))
        .arg(option("client", "NAME", client).action(ArgAction::Append))
}

/// Creates the requested certificates, and prints how to use them.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    private::keep();
    let dir = args.get_one::<PathBuf>("dir").map(PathBuf::as_path).unwrap_or(Path::new("."));
    let given = |name: &str| args.get_many::<String>(name).into_iter().flatten().cloned().collect::<Vec<_>>();
    let nodes: Vec<_> = given("node").iter().map(|text| node(text)).collect::<Result<_, _>>()?;
    let mut clients = given("client");
    if clients.is_empty() && !dir.join(format!("{CLIENT}.pem")).exists() {
        clients.push(CLIENT.to_owned());
    }
    private::make_directory(dir)?;
    let authority = authority(dir)?;
    let issue = |name: &str, hosts: &[String], id| {
        let issued = authority
            .issue(name, hosts, id)
            .map_err(Failure::because(format!("no certificate for {name}")))?;
        write(dir, name, &issued)
    };
    let stem = |(id, hosts): &(Option<u64>, Vec<String>)| {
        format!("node-{}", id.map_or_else(|| hosts[0].clone(), |id| id.to_string()))
    };
    for node @ (id, hosts) in &nodes {
        issue(&stem(node), hosts, *id)?;
    }
    for name in &clients {
        issue(name, &[], None)?;
    }
    let (dir, client) = (dir.display(), clients.first().map_or(CLIENT, String::as_str));
    println!("Certificates are in {dir}. For the node with the id or first host N, in its cluster.conf:\n");
    println!("[tls]\nmode = \"require\"");
    println!(
        "cert_file = \"{dir}/node-N.pem\"\nkey_file = \"{dir}/node-N-key.pem\"\nca_file = \"{dir}/{AUTHORITY}.pem\"\n"
    );
    println!("[tls_raft]\nmode = \"require\"\n");
    println!("# Browsers and probes have no client certificate.");
    println!("[tls_http]\nmode = \"require\"\nclient_auth = \"off\"\n");
    let host = nodes.first().map_or("HOST", |(_, hosts)| &hosts[0]);
    println!(
        "redis-cli -h {host} -p 6400 --tls --cacert {dir}/{AUTHORITY}.pem --cert {dir}/{client}.pem --key {dir}/{client}-key.pem"
    );
    println!("Keep {AUTHORITY}-key.pem away from the nodes: anyone who has it can issue certificates.");
    Ok(())
}

/// Loads the CA in `dir`, or creates one.
pub(super) fn authority(dir: &Path) -> Result<Authority, Failure> {
    let failed = |error| Failure::because(format!("{AUTHORITY}.pem"))(error);
    let read = |name: String| fs::read_to_string(dir.join(name));
    match (read(format!("{AUTHORITY}.pem")), read(format!("{AUTHORITY}-key.pem"))) {
        (Ok(certificate), Ok(key)) => Authority::again(NAME, Issued { certificate, key }).map_err(failed),
        (Ok(_), Err(error)) => Err(Failure::because(format!("{AUTHORITY}-key.pem"))(error)),
        _ => {
            let authority = Authority::new(NAME).map_err(failed)?;
            write(dir, AUTHORITY, authority.issued())?;
            Ok(authority)
        }
    }
}

/// Writes a certificate and its key as owner-only files. Fails if either exists.
pub(super) fn write(dir: &Path, name: &str, issued: &Issued) -> Result<(), Failure> {
    let (certificate, key) = (dir.join(format!("{name}.pem")), dir.join(format!("{name}-key.pem")));
    if let Some(there) = [&certificate, &key].into_iter().find(|path| path.exists()) {
        return Err(Failure::Usage(format!("{} already exists", there.display())));
    }
    private::write(&key, &issued.key)?;
    private::write(&certificate, &issued.certificate)
}

fn node(text: &str) -> Result<(Option<u64>, Vec<String>), Failure> {
    let wanted =
        || Failure::Usage(format!("--node {text}: give ID=HOST or HOST, as in 1=10.0.0.1,node1.example"));
    let (id, hosts) = match text.split_once('=') {
        Some((id, hosts)) => (Some(id.parse().ok().filter(|id| *id > 0).ok_or_else(wanted)?), hosts),
        // The host becomes a part of a file name.
        None if text.contains('/') || text.parse::<u64>().is_ok() => return Err(wanted()),
        None => (None, text),
    };
    let hosts: Vec<String> = hosts.split(',').filter(|host| !host.is_empty()).map(str::to_owned).collect();
    if hosts.is_empty() { Err(wanted()) } else { Ok((id, hosts)) }
}
