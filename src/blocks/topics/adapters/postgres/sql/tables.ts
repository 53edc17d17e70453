import { grantLikeKeys, oftenVacuumed } from '../../../../../engines/postgres/sql/block-terms.ts'

/** The tables that hold topics in PostgreSQL. */
export const tables = `
create table log_topics (name text collate "C" primary key, settings jsonb not null);

-- Each change of a partition locks its row until the commit, so offsets are dense and become visible in order.
create table log_partitions (
  id bigint generated always as identity primary key,
  -- Null once the topic is removed, until its batches are deleted.
  topic text collate "C", number int not null, unique (topic, number),
  start bigint not null default 0,
  -- Readers stop here: at the first open transaction, or else at the high watermark.
  stable bigint not null default 0,
  high bigint not null default 0,
  time_ms bigint not null default 0,
  bytes bigint not null default 0,
  producers int not null default 0,
  -- Producer -> [transaction, its first offset].
  open jsonb not null default '{}',
  -- How far the last compaction got, the bytes appended since, and when it began.
  clean bigint not null default 0, dirty_bytes bigint not null default 0, cleaned_ms bigint not null default 0
) with (fillfactor = 10);

-- One row for each append, holding the offsets from low up to high. The data has the format of model/batch.ts.
create table log_batches (
  part bigint, high bigint, low bigint not null, time_ms bigint not null,
  -- The first offset of its transaction, if it has one.
  opened bigint,
  data bytea not null, primary key (part, high)
) with (${oftenVacuumed}, toast_tuple_target = 8160);
alter table log_batches alter data set storage external;

-- Each producer's last append, and its last transaction with a marker. The id is hexadecimal.
create table log_producers (
  part bigint references log_partitions on delete cascade, id text collate "C",
  epoch bigint not null, sequence bigint not null, low bigint not null, ended bigint not null, used_ms bigint not null,
  primary key (part, id)
) with (fillfactor = 50);

-- Batches from users' transactions, which have no offsets yet.
create table log_staged (
  topic text collate "C", number int, seq bigint generated always as identity, count int not null, data bytea not null,
  primary key (topic, number, seq)
) with (${oftenVacuumed});

-- Events from users' open transactions. The commit deletes each row, so only its own transaction ever sees it.
create table log_staged_events (head bytea not null, version bigint not null, append jsonb not null) with (${oftenVacuumed});
alter table log_staged_events replica identity full;
create index log_staged_events_by_head on log_staged_events (head);

${grantLikeKeys('log_migrations, log_topics, log_partitions, log_batches, log_producers, log_staged, log_staged_events')}
`
