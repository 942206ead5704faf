// The JSON that the node sends, and types that several modules share. Only the type checker reads this file.

declare const uPlot: typeof import('uplot');

type Tone = 'good' | 'warn' | 'bad' | 'neutral' | 'info';
type Child = Node | string | false | null | undefined | Child[];

/** Strings are escaped text. */
type Reply = string | null | { integer: string } | { error: string } | Reply[];
type Command = (string | number)[];
/** A button that shows a key's value. */
type KeyLink = (database: number, key: string) => HTMLElement;

/** What a dialog confirms. */
interface Action {
  title: string;
  content: Child;
  verb: string;
  isDangerous?: boolean;
  /** It may work without a majority. */
  isLocal?: boolean;
  /** Resolves to what was done, or to the next step. */
  run: (fields: FormData) => Promise<string | Action>;
}

/** A key as it is shown. */
interface ShownKey {
  database: number;
  key: string;
  /** 0 if the key does not exist, and null if its revision cannot be read. */
  revision: number | null;
  reload: () => Promise<unknown>;
}

/** How the value in a row of a page is read and written. */
interface Editable {
  get: (database: number, key: string, row: string[]) => Promise<string | null>;
  set: (key: string, row: string[], value: string) => Command;
  isJson?: boolean;
}

interface NodeStatus {
  id: number;
  cluster_id: string;
  role: string;
  term: number;
  leader: number | null;
  applied: number;
  snapshot: number;
  storage: { ok: boolean; detail: string; bytes: number };
  storage_kind: string;
  program: string;
  uptime_seconds: number;
}

interface Member {
  id: number;
  voter: boolean;
  raft: string;
  resp: string;
  /** Null if the member did not answer. */
  node: NodeStatus | null;
}

interface Health {
  quorum: boolean;
  members: { id: number; state: string; alarms: { name: string; detail: string }[] }[];
  links: { from: number; to: number; state: string; round_trip_us: number | null; fault: string | null }[];
}

interface Shard {
  id: string;
  cluster_id: string;
  slots: string;
  slot_count: number;
  nodes: string[];
  differences: string[];
  answers: {
    silent: number[];
    leader: { is_claimed: boolean; keys: number; bytes: number; current_move: { source: string; stage: string } | null } | null;
  } | null;
}

interface Cluster {
  time_ms: number;
  node: NodeStatus;
  members: Member[];
  health: Health;
  /**
   * By member id; empty while the cluster does not hold the clients' data. `bytes` is the logical size, and `equal_ms` when
   * the members in `compared` were last found equal.
   */
  contents: Record<number, { keys: number; bytes: number | null; equal_ms: number | null; compared: number[] }>;
  conditions: { name: string; severity: string; node: number | null; message: string; remedy: string }[];
  /** Empty unless sharding is enabled. */
  shards: Shard[];
  sites: { name: string; role: 'active' | 'standby' | 'fenced'; lag_seconds: number; nodes: { id: number }[] }[];
  /** `cluster.size`; 0 if the members have fixed ids. */
  size: number;
  rejoin: boolean;
  events_revision: string;
  /** Null if the history is off. */
  history_interval_seconds: number | null;
  storage: Record<string, string>;
  backup: Record<string, string>;
}

interface SlowLog {
  threshold_us: number;
  total: number;
  silent: number[];
  entries: { node: number; id: number; time_ms: number; duration_us: number; arguments: string[]; address: string; client: string }[];
}

/** `GET /ui/state` for a user who is signed in. */
interface View {
  user: { name: string; method: 'password' | 'certificate' | 'none' };
  /** The reason for each command that the user may not run. */
  denied: Record<string, string>;
  cluster: Cluster | null;
  slow_log: SlowLog | null;
  /** The bytes in the data directory. */
  disk: { data: number; log: number; snapshots: number; other: number } | null;
}

interface ClusterEvent {
  time_ms: number;
  event: string;
  member?: number;
  term?: number;
  voter?: boolean;
  state?: string;
  name?: string;
  detail?: string;
}

interface HistorySeries {
  labels: Record<string, string>;
  /** Unix seconds and value. */
  values: [number, number][];
}

/** All that a page is rendered from. */
interface Model {
  view: View;
  events: ClusterEvent[];
  /** Why the view is out of date, and when it was received; null while it is current. */
  stale: { reason: string; since: number } | null;
  /** The seconds that the charts cover. */
  range: number;
  /** The group of events that the timeline shows. */
  filter: string;
}
