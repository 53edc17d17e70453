// The PostgreSQL tables and functions that store blobs. A "content" is the bytes of one put or part, stored in
// chunks. A row of `blob_keys` is a blob, and lists its contents. Replaced contents are marked as garbage, and purged
// later. In functions, `p_` marks a parameter and `v_` a variable. A refusal is a JSON object with the field
// `refused`.
import type { BlockSchema } from '../../../../engines/postgres/block-tables.ts'
import { functions } from '../../../../engines/postgres/migration-sql.ts'
import {
  commitDurably,
  entrySettings,
  grantLikeKeys,
  nowMs,
  oftenVacuumed,
} from '../../../../engines/postgres/sql/block-terms.ts'

export const chunkBytes = 256 * 1024
const dayMs = 86_400_000

/** Keys and attributes are UTF-8 bytes, so neither the database's encoding nor its collation matters. */
const tables = `
-- The bytes of one put or part. The expiry is a day after its last chunk, null once it is in use, and 0 once it is garbage.
create table blob_contents (id text collate "C" primary key, expires_ms bigint) with (${oftenVacuumed});
create index blob_contents_by_expiry on blob_contents (expires_ms) where expires_ms is not null;

create table blob_chunks (
  content text collate "C", number int, crc bigint not null, data bytea not null, primary key (content, number)
) with (${oftenVacuumed});
alter table blob_chunks alter data set storage external;

-- The contents are a list of [id, size].
create table blob_keys (
  key bytea primary key, size bigint not null, etag text not null, modified_ms bigint not null, attributes bytea, contents jsonb
);
create table blob_uploads (key bytea, id bytea, started_ms bigint not null, attributes bytea not null, primary key (key, id));
create table blob_parts (
  upload bytea, number int, size bigint not null, etag text not null, modified_ms bigint not null, content text not null,
  primary key (upload, number)
);
create table blob_fences (name bytea primary key, token bigint not null, expires_ms bigint not null);
create index blob_fences_by_expiry on blob_fences (expires_ms);

${grantLikeKeys('blob_migrations, blob_contents, blob_chunks, blob_keys, blob_uploads, blob_parts, blob_fences')}
`

const contents = `
create function blob_chunk(p_id text, p_number int, p_crc bigint, p_data bytea) returns void language plpgsql ${entrySettings} as $$
begin
  ${commitDurably}
  insert into blob_contents as c values (p_id, ${nowMs} + ${dayMs})
    on conflict (id) do update set expires_ms = excluded.expires_ms where c.expires_ms > 0;
  if found then insert into blob_chunks values (p_id, p_number, p_crc, p_data) on conflict do nothing; end if;
end $$;

-- Stores the last chunk, and puts the content in use. Earlier chunks may have expired, or been lost in a failover.
create function blob_seal(p_id text, p_number int, p_crc bigint, p_data bytea) returns void language plpgsql as $$
begin
  perform blob_chunk(p_id, p_number, p_crc, p_data);
  update blob_contents set expires_ms = null where id = p_id and expires_ms > 0;
  if not found or (select count(*) from blob_chunks where content = p_id) <= p_number then
    raise exception 'earlier chunks of this blob are missing; write it again';
  end if;
end $$;

-- For a write that has failed. If it took effect after all, its content stays.
create function blob_discard(p_id text) returns void language sql ${entrySettings} as $$
  update blob_contents set expires_ms = 0 where id = p_id and expires_ms > 0
$$;

create function blob_release(p_contents jsonb) returns void language plpgsql as $$
begin
  update blob_contents set expires_ms = 0 where id = any(array(select value->>0 from jsonb_array_elements(p_contents)));
end $$;

-- Deletes some garbage. Returns false while more remains.
create function blob_purge() returns boolean language plpgsql ${entrySettings} as $$
declare
  v_now bigint := ${nowMs};
  v_left int := 64;
  v_count int;
  v_id text;
begin
  if not has_table_privilege('blob_chunks', 'delete') then return true; end if;
  for v_id in select id from blob_contents where expires_ms < v_now limit 64 for update skip locked loop
    delete from blob_chunks where content = v_id and number = any(array(select number from blob_chunks where content = v_id limit v_left));
    get diagnostics v_count = row_count;
    v_left := v_left - greatest(v_count, 1);
    if v_left <= 0 then return false; end if;
    delete from blob_contents where id = v_id;
  end loop;
  delete from blob_fences where name = any(array(select name from blob_fences where expires_ms < v_now limit 1000 for update skip locked));
  return true;
end $$;
`

/** The id of an advisory lock on a name in this schema. `kind` separates keys (1) from fences (2). */
const lockOf = (name: string, kind: number): string =>
  `hashtextextended(current_schema() || encode(${name}, 'hex'), ${kind})`

// The functions on keys. Each one that changes a blob returns a `ChangeReply`. `blob_set` replaces a row, or deletes
// it if the new one has no etag. `blob_fence` refuses a stale token, and with `p_raises` stores the token for a day.
const keys = `
-- Locks a key, whether or not it exists. Returns the refusal if a condition fails.
create function blob_hold(p_key bytea, p_if_match bytea, p_if_absent boolean) returns jsonb language plpgsql as $$
declare
  v_etag text;
begin
  ${commitDurably}
  perform pg_advisory_xact_lock(${lockOf('p_key', 1)});
  select etag into v_etag from blob_keys where key = p_key;
  if p_if_absent and found or p_if_match <> convert_to(coalesce(v_etag, ''), 'UTF8') then
    return jsonb_build_object('refused', 'condition', 'etag', v_etag);
  end if;
  return null;
end $$;

create function blob_set(b blob_keys) returns jsonb language plpgsql as $$
declare
  v_old jsonb;
begin
  delete from blob_keys where key = b.key returning contents into v_old;
  if found then perform blob_release(v_old); end if;
  if b.etag is not null then insert into blob_keys select b.*; end if;
  return jsonb_build_object('timeMs', b.modified_ms, 'hasGarbage', v_old is not null);
end $$;

create function blob_fence(p_name bytea, p_token bigint, p_raises boolean) returns jsonb language plpgsql ${entrySettings} as $$
declare
  v_token bigint;
begin
  ${commitDurably}
  if p_raises then perform pg_advisory_xact_lock(${lockOf('p_name', 2)});
  else perform pg_advisory_xact_lock_shared(${lockOf('p_name', 2)}); end if;
  select token into v_token from blob_fences where name = p_name and expires_ms >= ${nowMs};
  if p_token < v_token then return jsonb_build_object('refused', 'fence', 'token', v_token); end if;
  if not p_raises then return null; end if;
  insert into blob_fences values (p_name, p_token, ${nowMs} + ${dayMs})
    on conflict (name) do update set token = p_token, expires_ms = excluded.expires_ms;
  return '{}';
end $$;

create function blob_put(
  p_key bytea, p_if_match bytea, p_if_absent boolean, p_fence bytea, p_token bigint, p_attributes bytea,
  p_size bigint, p_etag text, p_id text, p_number int, p_crc bigint, p_data bytea
) returns jsonb language plpgsql ${entrySettings} as $$
declare
  v_refusal jsonb := coalesce(case when p_fence is not null then blob_fence(p_fence, p_token, false) end, blob_hold(p_key, p_if_match, p_if_absent));
begin
  if v_refusal is not null then return v_refusal; end if;
  perform blob_seal(p_id, p_number, p_crc, p_data);
  return blob_set((p_key, p_size, p_etag, ${nowMs}, p_attributes, jsonb_build_array(jsonb_build_array(p_id, p_size))));
end $$;

create function blob_delete(p_key bytea, p_if_match bytea, p_if_absent boolean) returns jsonb language plpgsql ${entrySettings} as $$
begin
  return coalesce(blob_hold(p_key, p_if_match, p_if_absent), blob_set((p_key, null, null, null, null, null)));
end $$;

-- A row without an etag is a common prefix. No key contains the byte ff.
create function blob_list(p_prefix bytea, p_delimiter bytea, p_after bytea, p_limit int) returns setof blob_keys language plpgsql stable ${entrySettings} as $$
declare
  v_from bytea := greatest(p_prefix, p_after);
  v_at int;
  b blob_keys;
begin
  while p_limit > 0 loop
    select key, size, etag, modified_ms, attributes, null into b from blob_keys
      where key >= v_from and key < p_prefix || decode('ff', 'hex') order by key limit 1;
    exit when not found;
    v_from := b.key || decode('00', 'hex');
    v_at := position(nullif(p_delimiter, '') in substr(b.key, length(p_prefix) + 1));
    if v_at > 0 then
      b.key := substr(b.key, 1, length(p_prefix) + v_at - 1 + length(p_delimiter));
      b.etag := null;
      v_from := b.key || decode('ff', 'hex');
    end if;
    continue when b.key <= p_after;
    return next b;
    p_limit := p_limit - 1;
  end loop;
end $$;
`

const holdUpload = `${commitDurably}
  perform from blob_uploads where key = p_key and id = p_upload for update;
  if not found then return '{"refused": "upload"}'; end if;`

const uploads = `
create function blob_begin(p_key bytea, p_upload bytea, p_attributes bytea) returns jsonb language plpgsql ${entrySettings} as $$
declare
  v_now bigint := ${nowMs};
begin
  ${commitDurably}
  insert into blob_uploads values (p_key, p_upload, v_now, p_attributes);
  return jsonb_build_object('timeMs', v_now);
end $$;

create function blob_put_part(
  p_key bytea, p_upload bytea, p_part int, p_size bigint, p_etag text, p_id text, p_number int, p_crc bigint, p_data bytea
) returns jsonb language plpgsql ${entrySettings} as $$
declare
  v_now bigint := ${nowMs};
  v_old text;
begin
  ${holdUpload}
  perform blob_seal(p_id, p_number, p_crc, p_data);
  delete from blob_parts where upload = p_upload and number = p_part returning content into v_old;
  update blob_contents set expires_ms = 0 where id = v_old;
  insert into blob_parts values (p_upload, p_part, p_size, p_etag, v_now, p_id);
  return jsonb_build_object('timeMs', v_now, 'hasGarbage', v_old is not null);
end $$;

create function blob_abort(p_key bytea, p_upload bytea) returns jsonb language plpgsql ${entrySettings} as $$
begin
  ${holdUpload}
  with gone as (delete from blob_parts where upload = p_upload returning content)
  update blob_contents set expires_ms = 0 where id = any(array(select content from gone));
  delete from blob_uploads where key = p_key and id = p_upload;
  return '{"hasGarbage": true}';
end $$;

-- The parts' contents become the blob's, without a copy.
create function blob_complete(
  p_key bytea, p_if_match bytea, p_if_absent boolean, p_upload bytea, p_size bigint, p_etag text, p_parts int[], p_contents jsonb
) returns jsonb language plpgsql ${entrySettings} as $$
declare
  v_reply jsonb;
begin
  ${holdUpload}
  if p_contents is distinct from (
    select jsonb_agg(jsonb_build_array(content, size) order by number) from blob_parts where upload = p_upload and number = any(p_parts)
  ) then return '{"refused": "parts"}'; end if;
  v_reply := blob_hold(p_key, p_if_match, p_if_absent);
  if v_reply is not null then return v_reply; end if;
  v_reply := blob_set((p_key, p_size, p_etag, ${nowMs}, (select attributes from blob_uploads where key = p_key and id = p_upload), p_contents));
  delete from blob_parts where upload = p_upload and number = any(p_parts);
  return v_reply || blob_abort(p_key, p_upload);
end $$;
`

/** These migrations are numbered apart from the store's, so releases without blobs can still open the schema. */
export const blobSchema: BlockSchema = {
  table: 'blob_migrations',
  contents: 'blobs and file contents',
  alternative: "blobs: 's3://…'",
  migrations: ({ schema }) => [
    { name: 'blobs, their chunks and the functions that change them', sql: tables },
    functions(schema, 'blob_put', [contents, keys, uploads]),
  ],
}
