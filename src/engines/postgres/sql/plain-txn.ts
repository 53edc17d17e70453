import { commitDurably } from './block-terms.ts'

/** Whether the optional function exists, and this role may call it. */
export const hasPlainTxnQuery = (schema: string): string =>
  `select has_function_privilege(to_regproc('${schema}.apply_plain_txn'), 'execute') as found`

/**
 * `apply_batch` for a lone compare-and-swap, with fewer statements and no JSON to parse. A null value deletes its key.
 * It records the same reply, so `apply_batch` answers a retry. Older releases refuse new migrations, so this is a patch.
 */
export const plainTxn = (schema: string, channel: string): string => `
do $patch$ begin
  if to_regproc('${schema}.apply_plain_txn') is not null then return; end if;
  if not (select pg_has_role(relowner, 'usage') from pg_class where oid = '${schema}.keys'::regclass) then return; end if;
  create function ${schema}.apply_plain_txn(
    p_client uuid, p_sequence bigint, p_compared bytea[], p_modified bigint[], p_created bigint[], p_expected bytea[], p_keys bytea[], p_values bytea[]
  ) returns jsonb language plpgsql as $$
  declare
    v_held boolean := true;
    v_changed boolean;
    v_key bytea; v_value bytea;
    v_revision bigint; v_modified bigint; v_created bigint; v_version bigint;
    v_replies text; v_reply jsonb; v_void text;
  begin
    if current_setting('transaction_isolation') <> 'read committed' then
      raise invalid_transaction_state using message =
        'althing needs the isolation level read committed, but this transaction has ' || current_setting('transaction_isolation');
    end if;
    ${commitDurably}
    update ${schema}.meta set revision = revision + 1 returning revision into strict v_revision;
    for i in 1 .. cardinality(p_compared) loop
      v_key := p_compared[i];
      select mod_revision, create_revision, value into v_modified, v_created, v_value from ${schema}.keys where key = v_key;
      v_held := coalesce(p_modified[i] = coalesce(v_modified, 0), p_created[i] = coalesce(v_created, 0), p_expected[i] = v_value, false);
      exit when not v_held;
    end loop;
    if v_held then ${writes(schema)}
    end if;
    if v_changed then v_void := pg_notify('${channel}', v_revision::text);
    else update ${schema}.meta set revision = revision - 1 returning revision into v_revision;
    end if;
    v_reply := format('[{"revision":%s,"succeeded":%s,"replies":[%s]}]', v_revision, v_held::text, v_replies)::jsonb;
    update ${schema}.sessions set sequence = p_sequence, reply = v_reply, used_at = clock_timestamp() where client = p_client and sequence < p_sequence;
    -- A call that arrives after its retry fails here, on the primary key.
    if not found then insert into ${schema}.sessions values (p_client, p_sequence, v_reply, clock_timestamp()); end if;
    return v_reply;
  end $$;
end $patch$;`

const writes = (schema: string): string => `
      for i in 1 .. cardinality(p_keys) loop
        v_key := p_keys[i];
        v_value := p_values[i];
        if v_value is null then
          delete from ${schema}.keys where key = v_key returning 0, 0 into v_created, v_version;
          v_replies := concat_ws(',', v_replies, case when found then '{"deleted":1}' else '{"deleted":0}' end);
          continue when not found;
        else
          insert into ${schema}.keys as k values (v_key, v_value, v_revision, v_revision, 1, 0)
            on conflict (key) do update set value = v_value, mod_revision = v_revision, version = k.version + 1, lease = 0
            returning create_revision, version into v_created, v_version;
          v_replies := concat_ws(',', v_replies, '{}');
        end if;
        insert into ${schema}.history values (v_revision, v_key, v_created, v_version, 0, v_value);
        v_changed := true;
      end loop;`
