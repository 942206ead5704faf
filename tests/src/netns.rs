//! Network namespaces that give each node its own address, so that traffic can be dropped or rate-limited per
//! direction. Needs root and the `ip` and `tc` commands.

use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::process::run;

/// The datagrams per reachability probe. This must exceed any unrelated traffic to closed ports.
const PROBES: u64 = 20;
/// How long to wait for probe datagrams.
const PROBE_TIME: Duration = Duration::from_millis(300);

/// Namespaces on one bridge, deleted on drop.
pub struct Network {
    /// The unique prefix of this network's namespace and interface names.
    prefix: String,
    count: usize,
    subnet: String,
}

impl Network {
    /// Creates `count` namespaces. Fails if this machine does not allow them.
    pub fn new(count: usize) -> Result<Self, String> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let (process, made) = (std::process::id(), MADE.fetch_add(1, Ordering::Relaxed));
        let subnet = format!("10.{}.{}", 100 + process % 100, (process / 100 + made) % 250);
        let network = Self { prefix: format!("kr{process}{}", letter(made)), count, subnet };
        ip(&format!("netns add {}", network.name(0)))?;
        network.bridge().unwrap();
        for index in 0..count {
            network.add(index).unwrap();
        }
        Ok(network)
    }

    /// `count` namespaces, for a test that is marked `needs root`.
    pub fn require(count: usize) -> Self {
        Self::new(count).unwrap_or_else(|reason| panic!("this test needs network namespaces: {reason}"))
    }

    fn bridge(&self) -> Result<(), String> {
        let bridge = &self.prefix;
        ip(&format!("link add {bridge} type bridge"))?;
        ip(&format!("addr add {}.254/24 dev {bridge}", self.subnet))?;
        ip(&format!("link set {bridge} up")).map(|_| ())
    }

    fn add(&self, index: usize) -> Result<(), String> {
        let (name, outer) = (self.name(index), self.outer(index));
        if index > 0 {
            ip(&format!("netns add {name}"))?;
        }
        ip(&format!("link add {outer} type veth peer name eth0 netns {name}"))?;
        ip(&format!("link set {outer} master {} up", self.prefix))?;
        ip(&format!("-n {name} addr add {}/24 dev eth0", self.host(index)))?;
        ip(&format!("-n {name} link set eth0 up"))?;
        ip(&format!("-n {name} link set lo up")).map(|_| ())
    }

    /// The name of the bridge side of a namespace's veth pair.
    fn outer(&self, index: usize) -> String {
        format!("{}-{index}", self.prefix)
    }

    /// The address in a namespace.
    pub fn host(&self, index: usize) -> String {
        format!("{}.{}", self.subnet, index + 1)
    }

    /// The name of a namespace.
    pub fn name(&self, index: usize) -> String {
        format!("{}-{index}", self.prefix)
    }

    /// Silently drops all packets from `from` to `to`.
    pub fn lose(&self, from: usize, to: usize) {
        let nobody = "02:00:00:00:00:99";
        let there = self.host(to);
        ip(&format!("-n {} neigh replace {there} lladdr {nobody} dev eth0 nud permanent", self.name(from)))
            .unwrap();
    }

    /// Takes a namespace's link down, silently dropping all its traffic.
    pub fn unplug(&self, index: usize) {
        ip(&format!("link set {} down", self.outer(index))).unwrap();
    }

    /// Undoes [`Self::unplug`].
    pub fn plug(&self, index: usize) {
        ip(&format!("link set {} up", self.outer(index))).unwrap();
    }

    /// Undoes [`Self::lose`].
    pub fn mend(&self, from: usize, to: usize) {
        match ip(&format!("-n {} neigh del {} dev eth0", self.name(from), self.host(to))) {
            // Already healed.
            Err(error) if error.contains("No such file") => {}
            other => {
                other.unwrap();
            }
        }
    }

    /// Limits traffic from `from` to the address `to` to `kilobits` per second.
    pub fn slow(&self, from: usize, to: &str, kilobits: u32) -> Result<(), String> {
        let name = self.name(from);
        if !tc(&format!("-n {name} qdisc show dev eth0"))?.contains("htb 1:") {
            tc(&format!("-n {name} qdisc replace dev eth0 root handle 1: htb default 1"))?;
            tc(&format!("-n {name} class add dev eth0 parent 1: classid 1:1 htb rate 10gbit quantum 60000"))?;
            let slow = format!("rate {kilobits}kbit burst 3k cburst 3k quantum 2000");
            tc(&format!("-n {name} class add dev eth0 parent 1: classid 1:2 htb {slow}"))?;
            tc(&format!("-n {name} qdisc add dev eth0 parent 1:2 handle 2: bfifo limit 64kb"))?;
        }
        let matched = format!("protocol ip u32 match ip dst {to}/32 flowid 1:2");
        tc(&format!("-n {name} filter add dev eth0 parent 1: {matched}")).map(|_| ())
    }

    /// Undoes [`Self::slow`].
    pub fn hurry(&self, from: usize) -> Result<(), String> {
        tc(&format!("-n {} qdisc del dev eth0 root", self.name(from))).map(|_| ())
    }

    /// The number of packets delayed since [`Self::slow`].
    pub fn held_up(&self, from: usize) -> Result<u64, String> {
        let told = tc(&format!("-n {} -s class show dev eth0", self.name(from)))?;
        let class = told.split("class htb 1:2 ").nth(1).unwrap_or_default();
        let count = class.split("overlimits ").nth(1).and_then(|rest| rest.split(' ').next());
        count.and_then(|count| count.parse().ok()).ok_or_else(|| format!("no such class: {told}"))
    }

    /// Sends probe datagrams of the given size to a closed port.
    pub fn send(&self, from: usize, to: usize, bytes: usize) -> Result<(), String> {
        let send = format!("printf %0{bytes}d 0 > /dev/udp/{}/9", self.host(to));
        let script = format!("for i in {{1..{PROBES}}}; do {send}; done");
        // Sending to a closed port sometimes fails. Only the datagrams that arrive matter.
        let sent =
            Command::new("ip").args(["netns", "exec", &self.name(from), "bash", "-c", &script]).output();
        sent.map(|_| ()).map_err(|error| format!("ip: {error}"))
    }

    /// Whether datagrams from `from` reach `to`, according to the receiver's closed-port counter.
    pub fn reaches(&self, from: usize, to: usize) -> Result<bool, String> {
        let before = self.unclaimed(to)?;
        self.send(from, to, 1)?;
        let deadline = Instant::now() + PROBE_TIME;
        while Instant::now() < deadline {
            if self.unclaimed(to)? >= before + PROBES / 2 {
                return Ok(true);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(false)
    }

    /// The number of datagrams received for closed ports.
    fn unclaimed(&self, index: usize) -> Result<u64, String> {
        let told = ip(&format!("netns exec {} cat /proc/net/snmp", self.name(index)))?;
        let mut lines = told.lines().filter(|line| line.starts_with("Udp:"));
        let (names, values) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
        let count = names.split(' ').zip(values.split(' ')).find(|(name, _)| *name == "NoPorts");
        count.and_then(|(_, count)| count.parse().ok()).ok_or_else(|| format!("no such count: {told}"))
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Ignore errors, because setup may have failed partway.
        for index in 0..self.count {
            let _ = ip(&format!("link del {}", self.outer(index)));
            let _ = ip(&format!("netns del {}", self.name(index)));
        }
        let _ = ip(&format!("link del {}", self.prefix));
    }
}

fn letter(number: u32) -> char {
    char::from_u32(u32::from('a') + number % 26).unwrap_or('a')
}

fn ip(arguments: &str) -> Result<String, String> {
    run("ip", &Vec::from_iter(arguments.split(' ')))
}

fn tc(arguments: &str) -> Result<String, String> {
    run("tc", &Vec::from_iter(arguments.split(' ')))
}
