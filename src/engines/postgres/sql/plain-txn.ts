import { storeLimits } from '../../../core/contracts/store.ts'
import { commitDurably } from './block-terms.ts'
import { takeRevisions } from './flush-marks.ts'

/** The function's parameter types after the client's id and the batch's number. */
export const plainTxnTypes =
  'bytea[], bigint[], bigint[], bytea[], bytea[], bytea[], bigint[], bigint[], text'
/** The full signature, since some schemas have another function of this name. */
export const plainTxnFunction = `apply_plain_txn(uuid, bigint, ${plainTxnTypes})`

/**
 * Creates `apply_plain_txn`: a faster `apply_batch` for a lone transaction that writes single keys. It has fewer
 * statements and no JSON to parse. It records the same reply in `sessions`, so `apply_batch` can answer a retry.
 *
 * Condition i says that the key `p_compared[i]` has the mod revision `p_modified[i]`, the create revision
 * `p_created[i]` or the value `p_expected[i]`; the other two are null. Write i puts `p_values[i]` under `p_keys[i]`
 * on `p_leases[i]`, and a null value deletes the key. `p_else` is the other branch as JSON. The function reserves a
 * revision first, which takes the store's lock, and returns it if nothing changed.
 */
export const plainTxn = (schema: string, channel: string): string => `
  create function ${schema}.apply_plain_txn(
    p_client uuid, p_sequence bigint, p_compared bytea[], p_modified bigint[], p_created bigint[], p_expected bytea[], p_keys bytea[], p_values bytea[],
    p_leases bigint[], p_distinct_leases bigint[], p_else text
  ) returns jsonb language plpgsql set plan_cache_mode = force_generic_plan set enable_seqscan = off set jit = off as $$
  declare
    v_held boolean;
    v_changed boolean;
    v_revision bigint; v_missing bigint; v_place int;
    v_meta ${schema}.meta;
    v_replies text[]; v_reply jsonb; v_void text;
  begin
    if current_setting('transaction_isolation') <> 'read committed' then
      raise invalid_transaction_state using message =
        'althing needs the isolation level read committed, but this transaction has ' || current_setting('transaction_isolation');
    end if;
    ${commitDurably}
    ${takeRevisions(schema, '1')} returning revision into strict v_revision;${checks(schema)}
    if v_held and v_missing is null then ${writes(schema)}
      v_reply := format('[{"revision":%s,"succeeded":true,"replies":[%s]}]', v_revision - (not v_changed)::int, array_to_string(v_replies, ','))::jsonb;
    elsif v_held then
      v_reply := format('[{"refused":"lease-not-found","lease":%s}]', v_missing)::jsonb;
    elsif p_else is null then
      v_reply := format('[{"revision":%s,"succeeded":false,"replies":[]}]', v_revision - 1)::jsonb;
    else
      select * into v_meta from ${schema}.meta where id = 1;
      v_meta.revision := v_revision - 1;
      v_reply := jsonb_build_array(${schema}.apply_txn(p_else::jsonb, v_meta, ${storeLimits.rangeReplyBytesMax}) || '{"succeeded":false}');
      v_changed := (v_reply->0->>'revision')::bigint = v_revision;
    end if;
    if v_changed then v_void := ${schema}.notify_unless_late('${channel}', v_revision::text);
    else update ${schema}.meta set revision = revision - 1 where id = 1;
    end if;
    -- While used_at stays the same, the update writes to no index.
    update ${schema}.sessions set sequence = p_sequence, reply = v_reply,
      used_at = case when used_at > now() - interval '1 second' then used_at else now() end
      where client = p_client and sequence < p_sequence;
    -- A call that arrives after its retry fails here, on the primary key.
    if not found then insert into ${schema}.sessions values (p_client, p_sequence, v_reply, clock_timestamp()); end if;
    return v_reply;
  end $$;`

/** Checks the conditions and leases. The `limit` keeps the planner from choosing a join that reads a whole table. */
const checks = (schema: string): string => `
    select not exists (
      select from (select unnest(p_compared), unnest(p_modified), unnest(p_created), unnest(p_expected)) c(key, modified, created, expected)
      left join lateral (select mod_revision, create_revision, value from ${schema}.keys where key = c.key limit 1) k on true
      where not coalesce(c.modified = coalesce(k.mod_revision, 0), c.created = coalesce(k.create_revision, 0), c.expected = k.value, false)
    ) into v_held;
    foreach v_missing in array p_distinct_leases loop
      perform from ${schema}.store_leases where id = v_missing;
      exit when not found;
      v_missing := null;
    end loop;`

/** Applies the writes. A transaction writes each key once, so their order does not matter. */
const writes = (schema: string): string => `
      with written as (
        insert into ${schema}.keys as k select w.key, w.value, v_revision, v_revision, 1, w.lease
        from (select unnest(p_keys), unnest(p_values), unnest(p_leases)) w(key, value, lease) where w.value is not null
        on conflict (key) do update set value = excluded.value, mod_revision = v_revision, version = k.version + 1, lease = excluded.lease
        returning key, create_revision, version, lease, value
      )
      insert into ${schema}.history select v_revision, * from written;
      v_changed := found;
      v_replies := array_fill('{}'::text, array[cardinality(p_keys)]);
      foreach v_place in array array_positions(p_values, null) loop
        with gone as (delete from ${schema}.keys where key = p_keys[v_place] returning key)
        insert into ${schema}.history select v_revision, key, 0, 0, 0, null from gone;
        v_replies[v_place] := format('{"deleted":%s}', found::int);
        v_changed := v_changed or found;
      end loop;`
