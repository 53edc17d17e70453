import { entrySettings, grantLikeKeys } from './block-terms.ts'

/** A smaller range is cheap enough to count each time. */
const minKeys = 500
/** A kept count is rewritten once it is this many revisions behind. */
const maxLag = 32

/**
 * PostgreSQL counts by reading every row. So readers store the count of a large prefix with its revision, and later
 * add the creates and deletes from the history. Writers pay nothing. See
 * `docs/design/postgres.md#readers-keep-the-counts`.
 */
export const keyCountsTable = `
  create unlogged table key_counts (
    prefix bytea primary key, range_end bytea not null, revision bigint not null, total bigint not null, table_bytes bigint not null
  ) with (fillfactor = 50);
  ${grantLikeKeys('key_counts')}`

/**
 * `flushed_count` counts the keys of a range at the revision `p_at`. It starts from the stored count if that is
 * usable, and otherwise counts the rows. In the history, version 1 is a create and 0 a delete. `keep_count` stores a
 * count.
 */
export const keptCounts = `
  -- One reader writes for all. It waits for no standby, and a reader that may not write still gets its count.
  create function keep_count(p_kept key_counts, p_compacted bigint) returns void language plpgsql as $$
  begin
    if not pg_try_advisory_xact_lock(hashtextextended(current_schema() || p_kept.prefix::text, 0)) then return; end if;
    perform set_config('synchronous_commit', 'off', true);
    insert into key_counts select (p_kept).* on conflict (prefix) do update
      set range_end = excluded.range_end, revision = excluded.revision, total = excluded.total, table_bytes = excluded.table_bytes;
    delete from key_counts where prefix = any(array(select prefix from key_counts where revision < p_compacted for update skip locked));
  exception when insufficient_privilege or read_only_sql_transaction or transaction_rollback or lock_not_available or insufficient_resources then
    null;
  end $$;

  create function flushed_count(p_from bytea, p_end bytea, p_at bigint, p_compacted bigint) returns bigint
  language plpgsql stable ${entrySettings} as $$
  declare
    -- A prefix and its end differ only in their last bytes. The empty prefix is the whole store.
    v_is_kept boolean := (p_from = '' or substr(p_from, 0, length(p_from)) = substr(p_end, 0, length(p_end)))
      and has_table_privilege('key_counts', 'select') and not pg_is_in_recovery();
    v_kept key_counts;
    v_total bigint;
  begin
    if v_is_kept then
      -- Rows that were loaded by SQL are in no history, so a table that has doubled is counted again.
      select * into v_kept from key_counts where prefix = p_from and range_end = p_end
        and revision between greatest(p_compacted, p_at - total) and p_at and pg_relation_size('keys') < 2 * table_bytes;
    end if;
    if v_kept.total is not null then
      select v_kept.total + count(*) filter (where version = 1) - count(*) filter (where version = 0) into v_total from (
        select key, version from history where revision > v_kept.revision and revision <= p_at order by revision offset 0
      ) h where key >= p_from and key < p_end;
      if p_at - v_kept.revision < ${maxLag} and v_total = v_kept.total then return v_total; end if;
    else
      select count(*) into v_total from keys where key >= p_from and key < p_end;
      if p_at < newest_revision() then
        v_total := v_total + (select count(key) - count(*) filter (where exists_now) from changed_keys(p_at, p_from, p_end));
      end if;
      if not v_is_kept or v_total < ${minKeys} then return v_total; end if;
    end if;
    perform keep_count((p_from, p_end, p_at, v_total, coalesce(v_kept.table_bytes, pg_relation_size('keys'))), p_compacted);
    return v_total;
  end $$;`
