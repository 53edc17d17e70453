import { grantLikeKeys, oftenVacuumed } from '../../../../../engines/postgres/sql/block-terms.ts'

/** The values of `runs.state`. An ended run with unresolved effects has its code plus {@link unresolvedOffset}. */
export const stateCodes = {
  queued: 0,
  running: 1,
  failing: 2,
  parked: 3,
  compensating: 4,
  'compensating failing': 5,
  'compensating parked': 6,
  completed: 7,
  aborted: 8,
  failed: 9,
  terminated: 10,
} as const

export const unresolvedOffset = 4
export const lastOpenState = stateCodes['compensating parked']

/** The values of `run_signals.kind`. Those from `kept` on belong to one failed run, and are deleted with it. */
export const signalKinds = { queued: 1, named: 2, kept: 3, late: 4, cancel: 5 } as const

/** The tables that hold runs, or what was sent to them. */
export const dataTables = ['runs', 'run_steps', 'run_tags', 'run_signals', 'run_receipts'] as const

/** The bits of `run_watches.events`. */
export const runEvents = { end: 1, signal: 2, cancel: 4, save: 8, release: 16 } as const

// The tables of workflows in PostgreSQL:
//
//     runs          a row for each name and id. `stamp` is its version, and `head` its record as JSON. `run` is an
//                   internal id, which changes when an ended run opens again. `owner` is the lease of a process that
//                   runs it without a job, and `last_signal` counts its signals
//     run_steps     each step once it has settled. Until then it is in `runs.pending`
//     run_signals   the inbox, and the signals and cancellation that came after a run had failed
//     run_receipts  the ids of the requests that were made, and the replies to updates
//     run_sessions  each client's last batch of commits, so that a repeat changes nothing
//     run_watches   the clients to notify of the next change. They are hints, so a crash may empty the table
//
// The columns that each step changes come last. PostgreSQL then logs only the end of the row.
// `state` and `seq` are never null. Their indexes are partial so that only a query which names the column can use them.
// PostgreSQL would otherwise prefer them to the primary key while a table is small, and keep that plan as it grows.
// JSON is kept as text, since `jsonb` refuses some strings that JavaScript has.
export const tables = `
create table runs (
  name text collate "C" not null, id text collate "C" not null, run uuid not null, state smallint,
  started_ms bigint not null, expires_ms bigint, owner bigint, last_signal bigint not null,
  key text collate "C", parent_name text collate "C", parent_id text collate "C", tags text[],
  cancel text, input text not null, result text, head text not null, pending text, bytes int not null, stamp bigint not null,
  primary key (name, id)
) with (fillfactor = 90, ${oftenVacuumed});
create index runs_by_state on runs (name, state, started_ms) where state is not null;
create index runs_by_key on runs (key, started_ms) where key is not null;
create index runs_by_parent on runs (parent_name, parent_id, started_ms) where parent_id is not null;
create index runs_by_expiry on runs (expires_ms) where expires_ms is not null;
create index runs_by_owner on runs (owner) where owner is not null;

create table run_steps (run uuid, n int, step text not null, result text, primary key (run, n));

create table run_tags (
  tag text collate "C", started_ms bigint, name text collate "C", id text collate "C", primary key (tag, started_ms, name, id)
);

create table run_signals (
  name text collate "C", id text collate "C", kind smallint, signal_id text collate "C", seq bigint, body text not null,
  primary key (name, id, kind, signal_id)
) with (${oftenVacuumed});
create index run_signals_in_order on run_signals (name, id, kind, seq) where seq is not null;

create table run_receipts (
  is_reply boolean, id text collate "C", until_ms bigint not null, body text not null, primary key (is_reply, id)
);
create index run_receipts_by_expiry on run_receipts (until_ms);

create table run_sessions (client uuid primary key, used_ms bigint not null, sequence bigint not null, reply text not null)
  with (fillfactor = 50);

create unlogged table run_watches (
  topic bigint, channel text, ticket bigint, events smallint not null, until_ms bigint not null, primary key (topic, channel, ticket)
);
${grantLikeKeys('run_migrations, runs, run_steps, run_tags, run_signals, run_receipts, run_sessions, run_watches')}`
