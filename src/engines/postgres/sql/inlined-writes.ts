// The PL/pgSQL function `apply_txn`, which applies one store transaction `{compare, then, else}`. It handles the common
// cases inline, because calls of general functions are slow: PL/pgSQL sets up each expression again in every
// transaction. In its JSON, keys and values are hexadecimal:
//   a condition   [target, key, operator, operand], such as ["modRevision", "6b", "=", 7]
//   an operation  {op, from, end, value?, lease?, previous?} on the keys from `from` up to `end`, which is `from`
//                 plus "00" for a single key. `op` is put, delete or range. `previous` asks for the old values.
// It writes two tables, in which a `lease` of 0 means none:
//   keys     (key, value, create_revision, mod_revision, version, lease)
//   history  (revision, key, create_revision, version, lease, value), where zeros and a null value record a delete
import { hexOf } from '../command-json.ts'

/** The prefix of the queues' keys, in hexadecimal. Some of them are rows of the job tables, and not of `keys`. */
export const queueKeys = hexOf('/althing/queues/')

// The start of `apply_txn`, which sets `v_held` to whether all conditions hold. It tests equal revisions and values
// inline. At any other condition, or at a queue's key, the general `compares_hold` evaluates the whole list instead.
const compares = (schema: string): string => `
  for i in 0 .. jsonb_array_length(p_txn->'compare') - 1 loop
    v_item := p_txn->'compare'->i;
    if v_item @> '["modRevision", "="]' and not starts_with(v_item->>1, '${queueKeys}') then
      v_key := decode(v_item->>1, 'hex');
      select mod_revision into v_number from ${schema}.keys where key = v_key;
      v_held := coalesce(v_number, 0) = (v_item->3)::numeric;
      exit when not v_held;
    elsif v_item @> '["value", "="]' and not starts_with(v_item->>1, '${queueKeys}') then
      perform from ${schema}.keys where key = decode(v_item->>1, 'hex') and value = decode(v_item->>3, 'hex');
      v_held := found;
      exit when not v_held;
    else
      v_held := ${schema}.compares_hold(p_txn->'compare');
      exit;
    end if;
  end loop;`

/**
 * Creates `apply_txn`, after dropping its older signatures. `p_meta` has the store's revisions, and `p_budget` is the
 * most bytes of reply. It returns `{revision, succeeded, replies}` or `{refused, ...}`, in these steps:
 * 1. The conditions select a branch. It is "plain" if it only puts and deletes, without a lease or `previous`.
 * 2. Any other branch may be refused before it writes, for example for a missing lease.
 * 3. The loop applies each operation. Its five arms are: a plain put and a plain delete of one key, both inline; any
 *    other put; any other delete; and a range read, where `false` lets it see writes that are not yet flushed to disk.
 * 4. If a key changed, the revision rises by one, to `v_next`.
 */
export const applyTxn = (schema: string): string => `
drop function if exists apply_txn(jsonb, meta, bigint), apply_txn(jsonb, store_head, bigint);
create function ${schema}.apply_txn(p_txn jsonb, p_meta record, p_budget bigint) returns jsonb language plpgsql volatile as $$
declare
  v_held boolean := true;
  v_branch jsonb;
  v_next bigint := p_meta.revision + 1;
  v_changed boolean;
  v_is_plain boolean;
  v_item jsonb;
  v_key bytea;
  v_number bigint;
  v_reply jsonb;
  v_replies jsonb[] := '{}';
begin${compares(schema)}
  v_branch := p_txn->(case when v_held then 'then' else 'else' end);
  v_is_plain := not v_branch @? '$[*] ? (@.op == "range" || exists(@.lease) || exists(@.previous))';
  if not v_is_plain then
    v_reply := ${schema}.refusal_of_branch(v_branch, p_meta, p_budget);
    if v_reply ? 'refused' then return v_reply; end if;
    p_budget := (v_reply->>'budget')::bigint;
  end if;
  for i in 0 .. jsonb_array_length(v_branch) - 1 loop
    v_item := v_branch->i;
    if v_is_plain and v_item->>'op' = 'put' then
      with written as (
        insert into ${schema}.keys as k values (decode(v_item->>'from', 'hex'), decode(v_item->>'value', 'hex'), v_next, v_next, 1, 0)
        on conflict (key) do update set value = excluded.value, mod_revision = excluded.mod_revision, version = k.version + 1, lease = 0
        returning key, create_revision, version, value
      )
      insert into ${schema}.history select v_next, key, create_revision, version, 0, value from written;
      v_reply := '{}';
      v_changed := true;
    elsif v_is_plain and v_item->>'end' = (v_item->>'from') || '00' then
      with gone as (delete from ${schema}.keys where key = decode(v_item->>'from', 'hex') returning key)
      insert into ${schema}.history select v_next, key, 0, 0, 0, null from gone;
      v_reply := jsonb_build_object('deleted', found::int);
      v_changed := v_changed or found;
    elsif v_item->>'op' = 'put' then
      v_reply := ${schema}.put_key(v_item, v_next);
      v_changed := true;
    elsif v_item->>'op' = 'delete' then
      v_reply := ${schema}.delete_keys(v_item, v_next);
      v_changed := v_changed or (v_reply->>'deleted')::bigint > 0;
    else
      v_reply := ${schema}.page_reply(false, v_item, p_budget);
      p_budget := p_budget - (v_reply->>'bytes')::bigint;
    end if;
    v_replies := v_replies || v_reply;
  end loop;
  return jsonb_build_object('revision', case when v_changed then v_next else p_meta.revision end,
    'succeeded', v_held, 'replies', to_jsonb(v_replies));
end $$;
comment on function apply_txn is 'Plain writes are inline';`
