import { locksStore } from './block-terms.ts'
import { asOwner, byIndex, cachedPlans, isLate } from './flush-marks.ts'

/** How long the server keeps a client's watched spans of keys, unless the client registers them again. */
export const spanTtlMs = 120_000
/** An index entry is limited in size, so longer bounds are widened to this many bytes. */
export const maxBoundBytes = 256
/** The payload of the notices that only clients without a channel of their own need. */
export const addressed = 'addressed'

/** A SQL condition: an older client, which opened the schema before it had flush marks, uses the common channel. */
export const hasCommonListener = (schema: string, channel: string, marginMs = 0): string =>
  `exists (select from ${schema}.watched_spans where channel = '${channel}' and until > now() + interval '${marginMs} milliseconds')`

/** A PL/pgSQL statement that notifies the watchers of a query's keys, and sets `found`. */
export const notifyWatchers = (schema: string, keys: string): string =>
  `perform pg_notify(w.channel, '${addressed}') from (${keys}) h,
      lateral (select channel from ${schema}.watched_spans where span @> substr(h.key, 1, ${maxBoundBytes}) and until > now() offset 0) w;`

/**
 * The table of which client watches which keys. Any `NOTIFY` wakes every listening backend of the database, so a
 * write that nobody watches sends none. Clients register their spans again after they reconnect, so the table needs
 * no WAL.
 */
export const watchedSpansTable = `
  create type key_span as range (subtype = bytea);
  create unlogged table watched_spans (channel text collate "C" not null, span key_span not null, until timestamptz not null);
  create index watched_spans_by_key on watched_spans using gist (span);
  create index watched_spans_by_channel on watched_spans (channel, span);`

/** Creates the functions that register a client's spans, and notify the clients whose spans a write has touched. */
export const watchedSpans = (schema: string): string => `
  -- Null for p_dropped drops all others.
  create function watch_spans(p_channel text, p_added key_span[], p_dropped key_span[]) returns void
  language plpgsql ${asOwner} ${byIndex} as $$
  begin
    if current_setting('transaction_read_only') = 'on' then return; end if;
    perform set_config('synchronous_commit', 'off', true);
    delete from watched_spans where channel = p_channel and (p_dropped is null or span = any(p_dropped));
    insert into watched_spans select p_channel, unnest(p_added), now() + interval '${spanTtlMs} milliseconds';
  end $$;

  -- Returns whether it has notified anyone. The caller must then commit before it waits for the flush.
  create function announce(p_from bigint, p_to bigint) returns boolean language plpgsql ${cachedPlans} as $$
  begin
    ${notifyWatchers(schema, `select key from ${schema}.history where revision > p_from and revision <= p_to order by revision offset 0`)}
    if not found then return false; end if;
    return set_config('synchronous_commit', 'off', true) is not null;
  end $$;

  -- NOTIFY holds a server-wide lock through the commit, so a user's transaction sends none.
  create function notify_unless_late(p_channel text, p_payload text) returns void language sql as $$
    select case when not ${isLate} and current_setting(${locksStore.replace('current_schema()', `'${schema.slice(1, -1)}'`)}, true) is distinct from 'on'
      then pg_notify(p_channel, p_payload) end
  $$;`
